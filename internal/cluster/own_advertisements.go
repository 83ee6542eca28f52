package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// Own is this host's advertisement of a network.
type Own struct {
	Advertisement Advertisement
	Since         uint64    // the version with which this host joined or left the network
	at            time.Time // when this host joined or left the network
	digest        uint64    // the digest of the advertised endpoints
}

// Set advertises this host's state of a network. It fills in Host and Version. The caller must not change the
// endpoints afterwards.
func (t *Table) Set(p Advertisement) {
	p.Host = t.Self
	p.Endpoints = sorted(p.Endpoints)
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.former[p.VNI]; f != nil {
		p = f.fill(p)
	}
	p = clampTimestamps(p, Latest(t.Now()))
	if old, ok := t.own[p.VNI]; ok && old.Advertisement.same(p) {
		return
	}
	t.put(p)
}

// Replace replaces the endpoint old by now in this host's advertisement. A zero Endpoint stands for none.
func (t *Table) Replace(vni uint32, old, now Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.has(vni) {
		return
	}
	p, f := t.own[vni].Advertisement, t.former[vni]
	if f != nil {
		p.Endpoints = f.recorded
	}
	// A new container may already have the address and MAC of the old endpoint, so match the timestamp too.
	with := func(timestamp uint64) int {
		return slices.IndexFunc(p.Endpoints, func(e Endpoint) bool {
			return e.MAC == old.MAC && e.Timestamp == timestamp && slices.Equal(e.Addrs, old.Addrs)
		})
	}
	i := with(old.Timestamp)
	if i < 0 {
		i = with(1) // clampTimestamps may have replaced the timestamp by 1
	}
	list := make([]Endpoint, 0, len(p.Endpoints)+1)
	list = append(list, p.Endpoints...)
	if i >= 0 {
		list = slices.Delete(list, i, i+1)
	}
	if now.MAC != (datapath.MAC{}) {
		i, _ := slices.BinarySearchFunc(list, now, byMAC)
		list = slices.Insert(list, i, now)
	}
	p.Endpoints = list
	if f != nil {
		p = f.fill(p)
	}
	p = clampTimestamps(p, Latest(t.Now()))
	if !t.own[vni].Advertisement.same(p) {
		t.put(p)
	}
}

// put stores p as this host's advertisement with a new version, and wakes the transport; mu is held.
func (t *Table) put(p Advertisement) {
	p.Version = t.nextTimestamp()
	o, ok := t.own[p.VNI]
	if !ok || o.Advertisement.Gone != p.Gone {
		o.Since, o.at = p.Version, t.Now()
	}
	old := o.Advertisement
	o.Advertisement = p
	d := differenceOf(old.Endpoints, p.Endpoints)
	o.digest += digest(d.fresh) - digest(d.gone)
	if !d.known {
		o.digest = digest(p.Endpoints)
	}
	t.own[p.VNI] = o
	if p.Gone { // this host has left the network, so drop the other hosts' advertisements
		for _, h := range t.hosts {
			delete(h.advertisements, p.VNI)
			delete(h.digests, p.VNI)
		}
		delete(t.holders, p.VNI)
		delete(t.former, p.VNI)
	}
	t.replaced(old, p, d, nil)
	supervise.Wake(t.mine)
}

// Own returns the advertisements of this host, and its withdrawals of the last grace time.
func (t *Table) Own() []Advertisement {
	var list []Advertisement
	for _, o := range t.Owned() {
		list = append(list, o.Advertisement)
	}
	return list
}

// Owned is like [Table.Own], but adds the version with which this host joined or left each network.
func (t *Table) Owned() []Own {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.own), func(a, b Own) int { return cmp.Compare(a.Advertisement.VNI, b.Advertisement.VNI) })
}

// supersede handles an advertisement of this host that another host has sent back. If it is newer than the current one,
// or differs at the same version, supersede publishes a later version; mu is held.
func (t *Table) supersede(p Advertisement) {
	o, ok := t.own[p.VNI]
	old := o.Advertisement
	if p.Version == old.Version && p.lostPolicy(old) {
		p.Policy = old.Policy
	}
	switch {
	case ok && old.Version > p.Version && t.recall(o, p):
	case ok && old.Version > p.Version, ok && old.Version == p.Version && old.same(p):
	case ok:
		t.raise(p)
		t.put(old)
	case !p.Gone && t.withdrawn() < maxWithdrawn:
		t.raise(p)
		t.put(Advertisement{Host: t.Self, Name: p.Name, VNI: p.VNI, Gone: true})
	}
}

// withdrawn counts the withdrawals of this host; mu is held.
func (t *Table) withdrawn() (n int) {
	for _, o := range t.own {
		if o.Advertisement.Gone {
			n++
		}
	}
	return n
}
