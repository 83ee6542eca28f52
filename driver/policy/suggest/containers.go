package suggest

import (
	"cmp"
	"net/netip"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
)

// containers finds the present container for a recorded end. A list has the groups at the time of the connection, but a
// new policy applies to the containers of now, which may have been recreated with groups since.
type containers struct {
	byEndpoint map[string]matrix.Member
	byName     map[nameOnHost]matrix.Member
	byAddr     map[addrOnHost]matrix.Member
	// names has the names in all lists. A host may know those of its own containers only.
	names map[addrOnHost]string
}

type nameOnHost struct{ name, host string }

type addrOnHost struct {
	addr netip.Addr
	host string
}

// newContainers indexes the containers that this host knows. The first list is this host's.
func newContainers(members []matrix.Member, lists []connections.Network) containers {
	k := containers{map[string]matrix.Member{}, map[nameOnHost]matrix.Member{}, map[addrOnHost]matrix.Member{}, map[addrOnHost]string{}}
	for _, m := range members {
		if m.IsHost {
			continue
		}
		host := cmp.Or(m.Host, lists[0].Host)
		if m.Endpoint != "" {
			k.byEndpoint[m.Endpoint] = m
		}
		for _, name := range m.Names {
			k.byName[nameOnHost{name, host}] = m
		}
		for _, a := range m.Addrs {
			k.byAddr[addrOnHost{a, host}] = m
		}
	}
	for _, list := range lists {
		for _, c := range list.Connections {
			for _, e := range []connections.End{c.From, c.To} {
				if e.Kind == connections.Container && e.Name != "" {
					k.names[addrOnHost{e.Address, cmp.Or(e.Host, list.Host)}] = e.Name
				}
			}
		}
	}
	return k
}

// update returns an end of a host's list with its own host, its name, and the groups that it has now.
func (k containers) update(e connections.End, recordingHost string) connections.End {
	e.Host = cmp.Or(e.Host, recordingHost)
	if e.Kind != connections.Container {
		return e
	}
	if m := k.byEndpoint[e.Endpoint]; e.Name == "" && len(m.Names) > 0 {
		e.Name = m.Names[0]
	}
	e.Name = cmp.Or(e.Name, k.names[addrOnHost{e.Address, e.Host}])
	if m, found := k.byName[nameOnHost{e.Name, e.Host}]; found {
		e.Groups = m.Groups
		return e
	}
	// Another container may have the address by now. Its groups are still narrower than the * for one without any.
	m, found := k.byAddr[addrOnHost{e.Address, e.Host}]
	if found && len(e.Groups) == 0 && (e.Name == "" || len(m.Names) == 0) {
		e.Groups = m.Groups
	}
	return e
}
