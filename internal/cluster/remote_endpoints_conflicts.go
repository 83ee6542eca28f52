package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// maxConflicts bounds the reported conflicts of one network.
const maxConflicts = 32

// View is this host's picture of a network, computed from the advertisements of all hosts.
type View struct {
	// VTEPs are the tunnel addresses of the other hosts of the network. Broadcasts go to
	// all of them.
	VTEPs []netip.Addr
	// Forwards are the MAC addresses of containers on other hosts, and the tunnel addresses
	// that lead to them.
	Forwards map[datapath.MAC]netip.Addr
	// Neighbors are the addresses of containers on other hosts.
	Neighbors map[netip.Addr]datapath.MAC
	// MACs maps the IP address of each container, on any host including this one, to its MAC address.
	MACs map[netip.Addr]datapath.MAC
	// Services are the service addresses of the network, with the IPv4 addresses of the containers that
	// get new connections.
	Services map[netip.Addr][]netip.Addr
	// Served holds the IPv4 addresses of the containers behind a service address that keep their open connections. The
	// value is true if the service has client affinity.
	Served map[netip.Addr]bool
	// Published maps each port that containers on other hosts publish on all hosts to those containers' addresses and
	// ports.
	Published map[HostPort][]netip.AddrPort
	// Named maps each container name, also as NAME.HOST, to its addresses on all hosts. Names is the reverse.
	Named map[string][]netip.Addr
	Names map[netip.Addr][]string
	// Groups holds the policy groups of the containers on all hosts, by address.
	Groups    map[netip.Addr][]string
	Conflicts []Conflict
}

// candidate is an endpoint that competes for an address or a MAC.
type candidate struct {
	advertisement *Advertisement
	name          string
	endpoint      *Endpoint
	unreachable   bool
	unheard       bool
	guessed       bool // the host has not been in contact since this process started, but may be running
	lost          bool // see Table.SetLost
}

// beats reports whether c wins over o: the later timestamp wins. A host known only through other hosts never wins over
// a host with direct contact.
func (c candidate) beats(o candidate) bool {
	if c.unheard != o.unheard {
		return o.unheard
	}
	// A host that changed its ID advertises the same endpoints under both IDs, so on a tie the reachable one wins.
	if c.endpoint.Timestamp == o.endpoint.Timestamp && c.unreachable != o.unreachable {
		return o.unreachable
	}
	return cmp.Or(cmp.Compare(c.endpoint.Timestamp, o.endpoint.Timestamp), cmp.Compare(c.advertisement.Host, o.advertisement.Host)) > 0
}

// View returns the view of a network. The caller must not modify the result, which is cached until the next change.
func (t *Table) View(vni uint32) View {
	t.mu.Lock()
	defer t.mu.Unlock()
	v, ok := t.views[vni]
	if !ok {
		v = t.view(vni)
	}
	if t.has(vni) {
		t.views[vni] = v
	}
	return v
}

// view computes the view of a network; mu is held.
func (t *Table) view(vni uint32) View {
	v := View{
		Forwards: map[datapath.MAC]netip.Addr{}, Neighbors: map[netip.Addr]datapath.MAC{},
		MACs: map[netip.Addr]datapath.MAC{}, Services: map[netip.Addr][]netip.Addr{}, Served: map[netip.Addr]bool{},
	}
	if !t.has(vni) {
		return v
	}
	own := t.own[vni].Advertisement
	byMAC, byAddr := map[datapath.MAC]candidate{}, map[netip.Addr]candidate{}
	add := func(p *Advertisement, h host) {
		for i := range p.Endpoints {
			c := candidate{
				advertisement: p, name: h.name, endpoint: &p.Endpoints[i],
				unreachable: !h.unreachable.IsZero(), unheard: !h.heard, guessed: h.guessed,
				lost: h.lost[backendKey{vni, p.Endpoints[i].ipv4()}],
			}
			compete(&v, byMAC, c.endpoint.MAC, c)
			for _, a := range c.endpoint.Addrs {
				compete(&v, byAddr, a, c)
			}
		}
	}
	add(&own, host{name: own.Name, heard: true})
	for _, id := range slices.Sorted(maps.Keys(t.hosts)) {
		h := t.hosts[id]
		p, ok := h.advertisements[vni]
		if !ok || p.Gone || p.VTEP == own.VTEP { // a host with this host's VTEP is this host under a previous ID
			continue
		}
		// The kernel would reject forwarding entries to a tunnel address of the other IP family.
		if p.encryption() == own.encryption() && p.VTEP.IsValid() && own.VTEP.IsValid() && p.VTEP.Is4() != own.VTEP.Is4() {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     id,
				Reason: fmt.Sprintf("host %s has the tunnel address %s, and this host %s: a tunnel needs two of one family", h.name, p.VTEP, own.VTEP),
				Remedy: "set UNDERLAY to addresses of one family on all hosts",
			})
			continue
		}
		if err := own.Fits(p); err != nil {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     id,
				Reason: fmt.Sprintf("host %s has VNI %d with another %s", h.name, vni, err),
				Remedy: mismatchRemedy(own, p),
			})
			if !own.joins(p) {
				continue
			}
		}
		if mine, theirs, ok := own.overlap(p); ok && h.unreachable.IsZero() {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID: id,
				Reason: fmt.Sprintf("host %s chooses addresses of VNI %d from %s, as this host does from %s: what one has given out is skipped by the other",
					h.name, vni, theirs, mine),
				Remedy: "create the network with an --ip-range of its own on each host",
			})
		}
		if differs := own.Apart(p); differs != "" && h.unreachable.IsZero() {
			v.Conflicts = append(v.Conflicts, Conflict{
				ID:     id,
				Reason: fmt.Sprintf("host %s has VNI %d %s: both may assign one address", h.name, vni, differs),
				Remedy: "remove the network on one of the two hosts, and create it with the --ipam-driver and --ipam-opt of the other",
			})
		}
		if c := policyConflict(own, p, h.name); c.Reason != "" && h.unreachable.IsZero() {
			v.Conflicts = append(v.Conflicts, c)
		}
		if !slices.Contains(v.VTEPs, p.VTEP) {
			v.VTEPs = append(v.VTEPs, p.VTEP)
		}
		add(&p, *h)
	}
	for mac, c := range byMAC {
		if c.advertisement.Host != t.Self {
			v.Forwards[mac] = c.advertisement.VTEP
		}
	}
	for a, c := range byAddr {
		v.MACs[a] = c.endpoint.MAC
		if c.advertisement.Host != t.Self {
			v.Neighbors[a] = c.endpoint.MAC
		}
	}
	v.serve(byAddr)
	v.dropLost(byAddr)
	v.Published = published(t.Self, own.Subnets, byAddr)
	v.Named, v.Names = named(byAddr)
	v.Groups = groupsOf(byAddr)
	slices.SortFunc(v.VTEPs, netip.Addr.Compare)
	slices.SortFunc(v.Conflicts, func(a, b Conflict) int { return cmp.Compare(a.Reason, b.Reason) })
	v.Conflicts = slices.Compact(v.Conflicts)
	if n := len(v.Conflicts) - maxConflicts; n > 0 {
		v.Conflicts = append(v.Conflicts[:maxConflicts], Conflict{Reason: fmt.Sprintf("and %d more of VNI %d", n, vni)})
	}
	return v
}

// compete adds a candidate for key; the later timestamp wins. If both hosts are reachable, it records a conflict: two
// containers were given one address.
func compete[K interface {
	comparable
	fmt.Stringer
}](v *View, best map[K]candidate, key K, c candidate) {
	old, ok := best[key]
	if !ok {
		best[key] = c
		return
	}
	win, lose := old, c
	if c.beats(old) {
		win, lose = c, old
	}
	best[key] = win
	if win.advertisement.Host != lose.advertisement.Host && win.advertisement.VTEP != lose.advertisement.VTEP && !win.unreachable && !lose.unreachable {
		v.Conflicts = append(v.Conflicts, Conflict{
			ID:     key.String(),
			Reason: fmt.Sprintf("%s is claimed by host %s and by host %s, and leads to the later claim, that of %s", key, old.name, c.name, win.name),
			Remedy: fmt.Sprintf("connect the container on host %s again, with another address", lose.name),
		})
	}
}

// LeastFollowed is the lowest MTU, in bytes, that hosts adopt from another host. An underlay for IPv6 carries 1280, of
// which VXLAN takes 70 and a VPN 80. A lower MTU is a conflict: one host must not slow down all others.
const LeastFollowed = 1280 - 80 - 70

// LeastMTU returns the lowest MTU of at least [LeastFollowed] that a host with direct contact advertises for a network,
// and that host's name. It returns 0 if there is none.
func (t *Table) LeastMTU(vni uint32) (mtu int, name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.own[vni].Advertisement
	for _, h := range t.hosts {
		p, ok := h.advertisements[vni]
		if !ok || p.Gone || !h.heard || p.MTU < LeastFollowed || !own.joins(p) {
			continue
		}
		if mtu == 0 || p.MTU < mtu {
			mtu, name = p.MTU, h.name
		}
	}
	return mtu, name
}

// Holder returns the name of the reachable remote host on which a container has the address a.
func (t *Table) Holder(vni uint32, a netip.Addr) (name string, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders[vni] == nil {
		t.holders[vni] = t.index(vni)
	}
	name, ok = t.holders[vni][a]
	return name, ok
}

// index returns the reachable host of each address; mu is held.
func (t *Table) index(vni uint32) map[netip.Addr]string {
	by := map[netip.Addr]string{}
	for _, h := range t.hosts {
		if !h.unreachable.IsZero() {
			continue
		}
		for _, e := range h.advertisements[vni].Endpoints {
			for _, a := range e.Addrs {
				by[a] = h.name
			}
		}
	}
	if f := t.former[vni]; f != nil {
		for _, a := range f.addrs() {
			if _, ok := by[a]; !ok && !slices.ContainsFunc(f.recorded, func(e Endpoint) bool { return slices.Contains(e.Addrs, a) }) {
				by[a] = t.own[vni].Advertisement.Name
			}
		}
	}
	return by
}

// touchOther marks a network as changed by another host, and drops its cached address holders; mu is held.
func (t *Table) touchOther(vni uint32) {
	delete(t.holders, vni)
	t.touch(vni)
}
