package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/resolver"
)

// Directory knows the containers of networks. Its methods do not block.
type Directory interface {
	// ContainerAt reports whether a container of this host has an address. id is "" until the engine lists it.
	ContainerAt(n record.Network, a netip.Addr) (id string, ok bool)
	// NetworkName returns the network's name in the engine, or "" while the engine lists no container on it. It also
	// reports whether the container with the given ID is attached.
	NetworkName(n record.Network, container string) (name string, attached bool)
	// AddressesOf returns the addresses of the containers with a name or alias, given in lower case.
	AddressesOf(n record.Network, name string) []netip.Addr
	// NameOf returns the name of the container with an address, or "".
	NameOf(n record.Network, a netip.Addr) string
}

// zone is a network with dns=true.
type zone struct {
	Directory
	rec    record.Network
	bridge datapath.Bridge
}

// networkName returns the network's name in lower case, or "".
func (z zone) networkName() string {
	name, _ := z.NetworkName(z.rec, "")
	return strings.ToLower(name)
}

// forwards reports whether a container's queries for other names go to the host's resolvers. They must not take a path
// that the container does not have. The network's policy may have changed since its resolver started.
func (s *Server) forwards(network string, from netip.Addr) bool {
	return slices.ContainsFunc(s.all(), func(z zone) bool {
		o := z.rec.Options
		hasEgress := o.Egress == record.EgressDriver || o.Egress == record.EgressEngine
		return z.rec.ID == network && hasEgress && !o.Policy.ClosesDNS(s.c.Groups(network, from))
	})
}

// qualified returns the addresses of CONTAINER.NETWORK or CONTAINER.NETWORK.internal.
func (z zone) qualified(name string) []netip.Addr {
	networkName := z.networkName()
	for _, suffix := range []string{"." + networkName, "." + networkName + ".internal"} {
		if container, ok := strings.CutSuffix(name, suffix); ok && networkName != "" {
			return z.AddressesOf(z.rec, container)
		}
	}
	return nil
}

// find looks a name up in zones: first among the containers, then in the network option "names". An entry of that
// option has no addresses while its container is stopped, but is still found, so that the query is not forwarded
// upstream.
func find(zones []zone, name string, host bool) (list []netip.Addr, ok bool) {
	for _, z := range zones {
		if !host {
			list = z.AddressesOf(z.rec, name)
		}
		if len(list) == 0 {
			list = z.qualified(name)
		}
		if len(list) > 0 {
			return list, true
		}
	}
	if host && !resolver.IsPrivate(name) {
		return nil, false
	}
	best := -1
	for _, z := range zones {
		entry, match := z.rec.Options.Names.Match(name)
		// The longest matching pattern wins, and an exact entry is longer than any wildcard's suffix. Among patterns of
		// equal length, the one whose container is running wins.
		if n := len(strings.TrimPrefix(entry.Pattern, "*")); match && (n > best || n == best && len(list) == 0) {
			list, best = z.AddressesOf(z.rec, entry.Container), n
		}
	}
	return list, best >= 0
}

// reverse returns the name of an address. ok is false if it belongs to none of the zones.
func reverse(zones []zone, a netip.Addr) (name string, ok bool) {
	for _, z := range zones {
		if _, ok := z.rec.Subnet(a); ok {
			if name = z.NameOf(z.rec, a); name != "" {
				name = strings.TrimSuffix(strings.ToLower(name)+"."+z.networkName(), ".")
			}
			return name, true
		}
	}
	return "", false
}

// zonesOf returns the networks with dns=true of the container that has address a on the network first, starting with
// first. As with Docker's own DNS, a container resolves the names on all its networks.
func (s *Server) zonesOf(first zone, a netip.Addr) (list []zone) {
	id, ok := first.ContainerAt(first.rec, a)
	if !ok {
		return nil
	}
	if first.rec.Options.DNS {
		list = append(list, first)
	}
	for _, z := range s.all() {
		var attached bool
		switch {
		case z.rec.ID == first.rec.ID:
		case id == "": // Only the engine's socket supplies the ID.
			attached = s.c.Attached(first.rec.ID, a, z.rec.ID)
		default:
			_, attached = z.NetworkName(z.rec, id)
		}
		if attached {
			list = append(list, z)
		}
	}
	return list
}

// Find looks up the name of a container, for the client that has the address from on network n. That network need not
// have dns=true itself. ok is false if none of the client's networks has the name.
func (s *Server) Find(n record.Network, name string, from netip.Addr) (list []netip.Addr, ok bool) {
	return find(s.zonesOf(zone{Directory: s.c.Directory(n), rec: n}, from), name, false)
}

// Reverse is like Find, but looks up the name of an address. It returns "" if there is none.
func (s *Server) Reverse(n record.Network, a, from netip.Addr) string {
	name, _ := reverse(s.zonesOf(zone{Directory: s.c.Directory(n), rec: n}, from), a)
	return name
}

// forContainers returns the resolver for a network's containers on this host.
func (s *Server) forContainers(z zone) resolver.Config {
	return resolver.Config{
		Link:     z.bridge.Name,
		Forwards: func(from netip.Addr) bool { return s.forwards(z.rec.ID, from) },
		Permits: func(a netip.Addr) bool {
			_, ok := z.ContainerAt(z.rec, a)
			return ok
		},
		Find: func(name string, from netip.Addr) ([]netip.Addr, bool) { return find(s.zonesOf(z, from), name, false) },
		Name: func(a, from netip.Addr) (string, bool) { return reverse(s.zonesOf(z, from), a) },
		// A forwarded query may come back through the host's resolver to weft's server for the host, which knows the
		// names of all networks. Such an answer must not reach the container.
		Blocked: func(name string, a netip.Addr) bool {
			list, _ := find(s.all(), name, true)
			return slices.Contains(list, a)
		},
	}
}

// forHost returns the resolver for the host. It never forwards, so it cannot form a loop with the host's own resolver.
// It checks the source address, because only the host can send from a loopback address. It does not check the link,
// because systemd-resolved sends through a dedicated link.
func (s *Server) forHost() resolver.Config {
	return resolver.Config{
		Complete: true,
		Permits:  func(a netip.Addr) bool { return a == s.c.Host.Addr() || a == netip.AddrFrom4([4]byte{127, 0, 0, 1}) },
		Find:     s.findForHost,
		Name:     func(a, _ netip.Addr) (string, bool) { return reverse(s.all(), a) },
	}
}

// findForHost looks up a name for the host: that of a container, or the probe of `weft dns`.
func (s *Server) findForHost(name string, _ netip.Addr) ([]netip.Addr, bool) {
	if resolver.IsProbeName(name) {
		return []netip.Addr{s.c.Host.Addr()}, true
	}
	return find(s.all(), name, true)
}
