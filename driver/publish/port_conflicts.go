package publish

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/plugin"
)

// overlap reports whether two mappings name a common port of the host.
func overlap(a, b record.Mapping) bool {
	covers := func(x, y netip.Addr) bool { return !x.IsValid() || x == y || x.IsUnspecified() && x.Is4() == y.Is4() }
	return a.Proto == b.Proto && a.HostPort != 0 && b.HostPort != 0 && a.HostEnd == 0 && b.HostEnd == 0 &&
		a.HostPort <= b.HostPort+b.More && b.HostPort <= a.HostPort+a.More && (covers(a.HostIP, b.HostIP) || covers(b.HostIP, a.HostIP))
}

// CheckSavedPorts returns an error if a mapping requests a host port that is saved for the container named owner.
func CheckSavedPorts(requested, saved []record.Mapping, owner string) error {
	for _, m := range requested {
		if i := slices.IndexFunc(saved, func(o record.Mapping) bool { return overlap(m, o) }); i >= 0 {
			return fmt.Errorf("publish %s: the host port is remembered for %s; "+
				errtext.ChooseAnother+", or run weft unpublish %[2]s %s first", m, owner, saved[i])
		}
	}
	return nil
}

// CheckOwn returns an error if the mappings request a host port twice, or request a host port that already leads to
// another port of their container.
func CheckOwn(requested []record.Mapping, open []record.PublishedPort) error {
	for i, m := range requested {
		for _, o := range requested[:i] {
			if o != m && overlap(m, o) {
				return fmt.Errorf("publish %s: %s asks for the same host port; "+errtext.ChooseAnother+" for one of them", m, o)
			}
		}
		for _, p := range open {
			if o := mappingOf(p); overlap(m, o) && m.HostPort-m.Port != o.HostPort-o.Port {
				return fmt.Errorf("publish %s: the container has this host port already, as %s; "+errtext.ChooseAnother, m, o)
			}
		}
	}
	return nil
}

// mappingOf returns the mapping that requests exactly the given published port.
func mappingOf(p record.PublishedPort) record.Mapping {
	return record.Mapping{Proto: p.Proto, HostIP: p.Host.Addr(), HostPort: p.Host.Port(), Port: p.Container.Port(), More: p.More}
}

// Requests reports whether one of the map's bindings may have published a port, on any network.
func (m Map) Requests(p record.PublishedPort) bool {
	return !p.Added && slices.ContainsFunc(m.Bindings, func(b plugin.PortBinding) bool {
		offset := int(p.Container.Port()) - int(b.Port)
		if datapath.Proto(b.Proto) != p.Proto || offset < 0 || offset > int(b.More) {
			return false
		}
		first := int(p.Host.Port()) - offset
		return !p.Host.IsValid() || b.HostPort == 0 || int(b.HostPort) <= first && first <= int(b.HostPortEnd)
	})
}
