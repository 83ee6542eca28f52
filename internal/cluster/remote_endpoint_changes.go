package cluster

import (
	"bytes"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// Changes holds the current values of the entries of a [View] that may have changed. A zero value means that the entry
// was removed.
type Changes struct {
	Forwards  map[datapath.MAC]netip.Addr
	Neighbors map[netip.Addr]datapath.MAC
	MACs      map[netip.Addr]datapath.MAC // MAC addresses of containers on all hosts; removed entries are omitted
	Groups    map[netip.Addr][]string     // policy groups by address; removed entries are omitted
}

// maxChanges is how many MAC addresses may change before a full update is as cheap as an incremental one.
const maxChanges = 64

// index tracks a network's endpoints for incremental updates. It exists only while no two endpoints conflict, and none
// belongs to a service or publishes a port. Adding or removing an endpoint then changes only its own entries.
type index struct {
	vteps map[datapath.MAC]netip.Addr // the tunnel address of each endpoint's host
	macs  map[netip.Addr]datapath.MAC
	// groups holds the policy groups of the endpoints that have any.
	groups map[netip.Addr][]string
	// changedMACs and changedAddrs hold the keys that changed since the last call of Changes.
	changedMACs  map[datapath.MAC]bool
	changedAddrs map[netip.Addr]bool
}

// Changes returns what changed in a network's View since the last call. If ok is false, anything may have changed, and
// the caller must read the whole View after this call.
func (t *Table) Changes(vni uint32) (c Changes, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x := t.indexes[vni]
	if x == nil {
		if x = t.newIndex(vni); x != nil {
			t.indexes[vni] = x
		}
		return Changes{}, false
	}
	own := t.own[vni].Advertisement.VTEP
	c = Changes{
		Forwards: map[datapath.MAC]netip.Addr{}, Neighbors: map[netip.Addr]datapath.MAC{},
		MACs: map[netip.Addr]datapath.MAC{}, Groups: map[netip.Addr][]string{},
	}
	for mac := range x.changedMACs {
		c.Forwards[mac] = netip.Addr{}
		if vtep := x.vteps[mac]; vtep != own {
			c.Forwards[mac] = vtep
		}
	}
	for a := range x.changedAddrs {
		mac, there := x.macs[a]
		c.Neighbors[a] = datapath.MAC{}
		if there {
			c.MACs[a] = mac
		}
		if groups := x.groups[a]; groups != nil {
			c.Groups[a] = groups
		}
		if x.vteps[mac] != own {
			c.Neighbors[a] = mac
		}
	}
	clear(x.changedMACs)
	clear(x.changedAddrs)
	return c, true
}

// newIndex returns the index of a network, or nil if it cannot have one; mu is held.
func (t *Table) newIndex(vni uint32) *index {
	if !t.has(vni) || t.former[vni] != nil {
		return nil
	}
	own := t.own[vni].Advertisement
	x := &index{
		vteps: map[datapath.MAC]netip.Addr{}, macs: map[netip.Addr]datapath.MAC{}, groups: map[netip.Addr][]string{},
		changedMACs: map[datapath.MAC]bool{}, changedAddrs: map[netip.Addr]bool{},
	}
	if !x.add(own.VTEP, own.Endpoints) {
		return nil
	}
	for _, h := range t.hosts {
		p, ok := h.advertisements[vni]
		if !ok || p.Gone {
			continue
		}
		if p.VTEP == own.VTEP || p.VTEP.Is4() != own.VTEP.Is4() || own.Fits(p) != nil || !x.add(p.VTEP, p.Endpoints) {
			return nil
		}
	}
	clear(x.changedMACs)
	clear(x.changedAddrs)
	return x
}

// add adds endpoints of a host. It returns false if the index can no longer be used.
func (x *index) add(vtep netip.Addr, list []Endpoint) bool {
	for _, e := range list {
		if _, taken := x.vteps[e.MAC]; taken || e.Service.IsValid() || e.Shared.IsValid() || e.Own.IsValid() || len(e.Ports) > 0 {
			return false
		}
		x.vteps[e.MAC], x.changedMACs[e.MAC] = vtep, true
		for _, a := range e.Addrs {
			if _, taken := x.macs[a]; taken {
				return false
			}
			x.macs[a], x.changedAddrs[a] = e.MAC, true
			if len(e.Groups) > 0 {
				x.groups[a] = e.Groups
			}
		}
	}
	return true
}

func (x *index) remove(list []Endpoint) {
	for _, e := range list {
		delete(x.vteps, e.MAC)
		x.changedMACs[e.MAC] = true
		for _, a := range e.Addrs {
			delete(x.macs, a)
			delete(x.groups, a)
			x.changedAddrs[a] = true
		}
	}
}

// replaced updates the index and the caches after the advertisement p replaced old; d is the difference of their
// endpoints. h is their host, or nil for this host; mu is held.
func (t *Table) replaced(old, p Advertisement, d difference, h *host) {
	x := t.indexes[p.VNI]
	if x == nil || t.former[p.VNI] != nil || !old.sameSettings(p) {
		t.touchHolders(p.VNI, h)
		return
	}
	ok := d.known
	if ok {
		x.remove(d.gone)
		ok = x.add(p.VTEP, d.fresh) && len(x.changedMACs) <= maxChanges
	}
	if !ok {
		t.touchHolders(p.VNI, h)
		return
	}
	if by := t.holders[p.VNI]; by != nil && h != nil {
		for _, e := range d.gone {
			for _, a := range e.Addrs {
				delete(by, a)
			}
		}
		for _, e := range d.fresh {
			for _, a := range e.Addrs {
				if h.unreachable.IsZero() {
					by[a] = h.name
				}
			}
		}
	}
	t.signal(p.VNI)
}

// touchHolders marks a network as changed. If the change is from another host h, it also drops the cached address
// holders; mu is held.
func (t *Table) touchHolders(vni uint32, h *host) {
	if h != nil {
		t.touchOther(vni)
		return
	}
	t.touch(vni)
}

// difference holds the endpoints that were removed from a list (gone) and added to it (fresh). A changed endpoint is
// in both. known is false if a list is not sorted or repeats a MAC address.
type difference struct {
	gone, fresh []Endpoint
	known       bool
}

func differenceOf(old, now []Endpoint) (d difference) {
	var ok bool
	for len(old)+len(now) > 0 {
		order := -1
		if len(old) == 0 {
			order = 1
		} else if len(now) > 0 {
			order = bytes.Compare(old[0].MAC[:], now[0].MAC[:])
		}
		if order != 0 || !old[0].same(now[0]) {
			if order <= 0 {
				d.gone = append(d.gone, old[0])
			}
			if order >= 0 {
				d.fresh = append(d.fresh, now[0])
			}
		}
		if order <= 0 {
			if old, ok = next(old); !ok {
				return difference{}
			}
		}
		if order >= 0 {
			if now, ok = next(now); !ok {
				return difference{}
			}
		}
	}
	d.known = true
	return d
}

// next returns the list without its first endpoint, and whether the first two are in strictly ascending order.
func next(list []Endpoint) (rest []Endpoint, ok bool) {
	rest = list[1:]
	return rest, len(rest) == 0 || bytes.Compare(list[0].MAC[:], rest[0].MAC[:]) < 0
}
