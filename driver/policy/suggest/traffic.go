package suggest

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/terminal"
)

// Traffic is what one or more hosts have recorded on a network.
type Traffic struct {
	network matrix.Network
	present policy.Policy         // the network's policy on this host
	lists   []connections.Network // this host's comes first
	seen    []seen
}

// seen is a recorded connection whose ends have their host, and the groups that they have now.
type seen struct {
	connections.Connection
	list    int  // the index of its list
	limited bool // whether its client has opened more connections than weft records, as a scanner does
}

// NewTraffic combines this host's list of a network with those of other hosts. It leaves out weft's own probes.
func NewTraffic(n matrix.Network, local connections.Network, others ...connections.Network) Traffic {
	t := Traffic{network: n, lists: append([]connections.Network{local}, others...)}
	t.present, _ = policy.Parse(n.Policy) // The plugin has already parsed the policy.
	known := newContainers(n.Members, t.lists)
	var limited []connections.End
	for _, list := range t.lists {
		for _, client := range list.LimitedClients {
			limited = append(limited, known.update(client, list.Host))
		}
	}
	probes := probePaths(t.lists)
	for i, list := range t.lists {
		for _, c := range list.Connections {
			if c.Probe || c.From.Endpoint == "" && probes[pathOf(c)] {
				continue
			}
			c.From = known.update(c.From, list.Host)
			c.To = known.update(c.To, list.Host)
			isClient := func(e connections.End) bool { return isSameClient(e, c.From) }
			t.seen = append(t.seen, seen{Connection: c, list: i, limited: slices.ContainsFunc(limited, isClient)})
		}
	}
	return t
}

// path is what the lists of two hosts have in common for one connection.
type path struct {
	from, to netip.Addr
	service  string
}

func pathOf(c connections.Connection) path { return path{c.From.Address, c.To.Address, c.Service()} }

// probePaths returns the paths on which only weft's own probes have been seen. The server's host cannot tell them from
// other packets, but the client's can.
func probePaths(lists []connections.Network) map[path]bool {
	probes, used := map[path]bool{}, map[path]bool{}
	for _, list := range lists {
		for _, c := range list.Connections {
			if c.Probe {
				probes[pathOf(c)] = true
			} else if c.From.Endpoint != "" || c.From.Kind == connections.Host && c.From.Host == "" {
				used[pathOf(c)] = true
			}
		}
	}
	maps.DeleteFunc(probes, func(p path, _ bool) bool { return used[p] })
	return probes
}

// isSameClient reports whether two ends are one client. A container has an address of each IP family.
func isSameClient(a, b connections.End) bool {
	if a.Kind == connections.Container && b.Kind == connections.Container && a.Name != "" && b.Name != "" {
		return a.Name == b.Name && a.Host == b.Host
	}
	return a.Address == b.Address || a.Endpoint != "" && a.Endpoint == b.Endpoint
}

// judge returns a function that gives a policy's verdict on a connection, on the host that has recorded it.
func (t Traffic) judge(p policy.Policy) func(seen) policy.Decision {
	judges := make([]connections.Judge, len(t.lists))
	for i, list := range t.lists {
		judges[i] = connections.NewJudge(p, list.Context)
	}
	return func(c seen) policy.Decision { return judges[c.list].Decide(c.Connection) }
}

// refusedBy returns those of the connections that a policy refuses.
func (t Traffic) refusedBy(p policy.Policy, list []seen) []seen {
	decide := t.judge(p)
	return slices.DeleteFunc(slices.Clone(list), func(c seen) bool { return decide(c).Allowed })
}

func (c seen) proto() datapath.Proto {
	if datapath.Proto(c.Protocol) == policy.ICMPv6 {
		return policy.ICMP
	}
	return datapath.Proto(c.Protocol)
}

// portProtocols has the protocols that have ports.
var portProtocols = []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP}

// toPortZero reports whether a connection is to port 0, which no server has and no rule can name.
func (c seen) toPortZero() bool { return slices.Contains(portProtocols, c.proto()) && c.Port == 0 }

// unanswered reports whether it is known that no server has accepted a connection.
func (c seen) unanswered() bool { return c.toPortZero() || c.proto() == datapath.TCP && !c.Established }

// title returns an end's name as one word, and its host if that is another one.
func (t Traffic) title(e connections.End) string {
	title := terminal.Word(e.Title())
	if e.Kind == connections.Outside || e.Kind == connections.Unknown || e.Host == t.lists[0].Host {
		return title
	}
	return title + " on " + cmp.Or(terminal.Word(e.Host), "another host")
}
