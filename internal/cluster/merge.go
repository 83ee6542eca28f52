package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Report is what one host tells another of an advertisement: what it says, and for how long
// its host has been unreachable.
type Report struct {
	Advertisement Advertisement `json:"part"`
	Unreachable   time.Duration `json:"silent,omitempty"`
	// Guessed marks that Unreachable is only the age of a process that never heard the
	// host: others may know better.
	Guessed bool `json:"guessed,omitempty"`
	// Unheard is not passed on: it is about the reporting host.
	Unheard bool `json:"unheard,omitempty"`
	// Saved is when this was written to disk. It is not passed on.
	Saved time.Time `json:"saved,omitzero"`
	// Base, unless it is 0, is the version that Advertisement changes. That then has only the endpoints
	// that are new or different, Ended those that are gone, and Digest is of all that are there then. See
	// [Own.ReportSince].
	Base   uint64         `json:"-"`
	Ended  []datapath.MAC `json:"-"`
	Digest uint64         `json:"-"`
	// SamePolicy, with a Base, stands for the policy of that version.
	SamePolicy bool `json:"-"`
}

// Reports returns all advertisements, this host's own first.
func (t *Table) Reports() []Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Report
	for _, vni := range slices.Sorted(maps.Keys(t.own)) {
		list = append(list, Report{Advertisement: t.own[vni].Advertisement})
	}
	for _, id := range slices.Sorted(maps.Keys(t.hosts)) {
		h := t.hosts[id]
		for _, p := range byVNI(h.advertisements) {
			list = append(list, Report{Advertisement: p, Unreachable: h.unreachableFor(t.Now()), Guessed: h.guessed, Unheard: !h.heard})
		}
	}
	return list
}

func (h *host) unreachableFor(now time.Time) time.Duration {
	if h.unreachable.IsZero() {
		return 0
	}
	return max(now.Sub(h.unreachable), 1)
}

// OfUnreachable returns the advertisements of unreachable hosts for these networks.
func (t *Table) OfUnreachable(vnis []uint32) []Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Report
	for _, h := range t.hosts {
		if h.unreachable.IsZero() {
			continue
		}
		for _, vni := range vnis {
			if p, ok := h.advertisements[vni]; ok {
				list = append(list, Report{Advertisement: p, Unreachable: h.unreachableFor(t.Now()), Guessed: h.guessed})
			}
		}
	}
	return list
}

// Heard marks a host as reachable.
func (t *Table) Heard(id, name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.Self {
		return
	}
	h := t.hosts[id]
	if h == nil {
		if len(t.hosts) >= MostHosts {
			return
		}
		h = newHost()
		t.hosts[id] = h
	}
	if !h.heard {
		h.heard = true
		t.touchAll(h) // its timestamps count from now on
	}
	if name = Plain(name); h.name != name {
		h.name = name
		t.touchAll(h)
	}
	if !h.unreachable.IsZero() {
		h.unreachable, h.guessed = time.Time{}, false
		t.touchAll(h)
	}
}

// Unreachable marks a host as unreachable.
func (t *Table) Unreachable(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hosts[id]; h != nil && h.unreachable.IsZero() {
		h.unreachable = t.Now()
		t.touchAll(h) // who is unreachable does not contest what it loses
	}
}

// Merge accepts an advertisement that is newer than the known one, and reports whether it
// did. How long its host has been unreachable counts only if this host does not hear it
// either; the host that heard it last is right. An advertisement of this host itself, from
// before a restart that lost it, makes the next version later.
func (t *Table) Merge(k Report) (fresh bool, err error) { return t.merge(k, false) }

// Restore merges a report that this host saved. It is checked like others: a file may hold
// what an older release accepted. A host that was unreachable then still is, as far as
// anybody here can know; one that was reachable may have become unreachable at any time.
func (t *Table) Restore(k Report) error {
	switch {
	case k.Unreachable == 0:
		k.Guessed = true
	case !k.Saved.IsZero():
		k.Unreachable += max(t.Now().Sub(k.Saved), 0)
	}
	_, err := t.merge(k, !k.Unheard)
	return err
}

func (t *Table) merge(k Report, heard bool) (fresh bool, err error) {
	unreachable := k.Unreachable
	t.mu.Lock()
	defer t.mu.Unlock()
	if k.Base != 0 && t.hasSince(k.Advertisement) {
		return false, nil
	}
	p, err := t.whole(k)
	if err != nil {
		return false, err
	}
	p.Name = Plain(p.Name)
	now := t.Now()
	until := Latest(now)
	if p.Host == t.Self {
		until = max(until, t.issued) // nobody made that up
	}
	if err := p.Check(until); err != nil {
		return false, err
	}
	if p.Host == t.Self {
		t.outdo(p)
		return false, nil
	}
	if !t.has(p.VNI) {
		return false, nil
	}
	p = t.roomForPolicy(p)
	h := t.hosts[p.Host]
	since := now.Add(-max(unreachable, 0))
	if _, forgotten := t.forgotten[p.Host]; forgotten && h == nil {
		return false, nil
	}
	if h == nil {
		h = newHost()
		h.name, h.unreachable, h.guessed, h.heard = p.Name, since, k.Guessed, heard
	}
	h.age(since, k.Guessed)
	if !h.unreachable.IsZero() && now.Sub(h.unreachable) >= t.Grace {
		return false, nil
	}
	// An old version above the limit was accepted by a wrong clock, and is not newer. A
	// host of an older release passes advertisements on without their ranges, spaces, keys, ways, names and policy.
	if old, ok := h.advertisements[p.VNI]; ok && old.Version >= p.Version && old.Version <= until &&
		(old.Version > p.Version || len(old.Ranges) >= len(p.Ranges) && len(old.Spaces) >= len(p.Spaces) && (old.Cipher != (Cipher{}) || p.Cipher == (Cipher{})) && (!old.Ways.Empty() || p.Ways.Empty()) && (old.hasNames() || !p.hasNames()) && !old.lostPolicy(p)) {
		return false, nil
	}
	if err := t.room(h, p); err != nil {
		return false, err
	}
	for _, e := range p.Endpoints {
		if e.Timestamp+room < until {
			t.floor = max(t.floor, e.Timestamp)
		}
	}
	if p.Policy.Set+room < until {
		t.floor = max(t.floor, p.Policy.Set)
	}
	t.hosts[p.Host] = h
	if h.name != p.Name {
		h.name = p.Name
		t.touchAll(h)
	}
	old := h.advertisements[p.VNI]
	h.advertisements[p.VNI] = p
	if delete(h.digests, p.VNI); k.Base != 0 {
		h.digests[p.VNI] = k.Digest
	}
	t.replaced(old, p, differenceOf(old.Endpoints, p.Endpoints), h)
	return true, nil
}

// onTheWay is how long a message may travel. Without it, hosts that tell each other of a
// dead one would make it a little younger each time.
const onTheWay = 10 * time.Second

// age updates since when a host is unreachable from another host's report. The host that
// heard it last is right; a process that only just started knows nothing of the time
// before.
func (h *host) age(since time.Time, guessed bool) {
	switch {
	case h.unreachable.IsZero() || guessed:
	case h.guessed || since.Sub(h.unreachable) > onTheWay:
		h.unreachable, h.guessed = since, false
	}
}
