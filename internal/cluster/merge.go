package cluster

import (
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Report is an advertisement as one host sends it to another, with the time for which its origin has been unreachable.
type Report struct {
	Advertisement Advertisement `json:"part"`
	Unreachable   time.Duration `json:"silent,omitempty"`
	// Guessed means that the sender has had no contact with the host since it started, so Unreachable is only the age
	// of its process. Other hosts may know better.
	Guessed bool `json:"guessed,omitempty"`
	// Unheard means that this host never had direct contact with the origin. It is saved, but not sent.
	Unheard bool `json:"unheard,omitempty"`
	// Saved is when the report was written to disk. It is not sent to other hosts.
	Saved time.Time `json:"saved,omitzero"`
	// A Base other than 0 makes the report a delta against that version. Advertisement then has only the new and
	// changed endpoints, Ended lists the removed ones, and Digest covers all endpoints of the result. See
	// [Own.ReportSince].
	Base   uint64         `json:"-"`
	Ended  []datapath.MAC `json:"-"`
	Digest uint64         `json:"-"`
	// SamePolicy means that a delta keeps the policy of its Base.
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

// Merge stores an advertisement if it is newer than the known one, and reports whether it did. The report's Unreachable
// counts only if this host cannot reach the origin either; the most recent contact of any host counts. If the
// advertisement is this host's own, from state that a restart lost, Merge supersedes it with a later version.
func (t *Table) Merge(k Report) (fresh bool, err error) { return t.merge(k, false) }

// Restore merges a report that this host saved. It validates it like any other, because a stored report may break a
// rule that is checked now. A host that was unreachable when the report was saved counts as unreachable ever since. For
// any other host, the time is unknown. If the date was set back since, the advertisement counts as the oldest possible
// one, so that traffic to its containers goes on.
func (t *Table) Restore(k Report) error {
	switch {
	case k.Unreachable == 0:
		k.Guessed = true
	case !k.Saved.IsZero():
		k.Unreachable += max(t.Now().Sub(k.Saved), 0)
	}
	until := Latest(t.Now())
	k.Advertisement = clampTimestamps(k.Advertisement, until)
	if k.Advertisement.Version > until {
		k.Advertisement.Version = 1
	}
	_, err := t.merge(k, !k.Unheard)
	return err
}

func (t *Table) merge(k Report, heard bool) (fresh bool, err error) {
	unreachable := k.Unreachable
	t.mu.Lock()
	defer t.mu.Unlock()
	if k.Base != 0 && t.hasVersion(k.Advertisement) {
		return false, nil
	}
	p, err := t.applyDelta(k)
	if err != nil {
		return false, err
	}
	p.Name = Sanitize(p.Name)
	now := t.Now()
	until := Latest(now)
	if p.Host == t.Self {
		until = max(until, t.issued) // this host may have issued later values itself, while its clock was wrong
	}
	if err := p.Check(until); err != nil {
		return false, err
	}
	if p.Host == t.Self {
		t.supersede(p)
		return false, nil
	}
	if !t.has(p.VNI) {
		return false, nil
	}
	p = t.limitPolicy(p)
	h := t.hosts[p.Host]
	since := now.Add(-max(unreachable, 0))
	if _, removed := t.removedHosts[p.Host]; removed && h == nil {
		return false, nil
	}
	if h == nil {
		h = newHost()
		h.name, h.unreachable, h.guessed, h.heard = p.Name, since, k.Guessed, heard
	}
	h.age(since, k.Guessed)
	if t.hosts[p.Host] == nil && t.isOverdue(h) { // a known host counts until Expire removes it
		return false, nil
	}
	// A stored version above the limit was accepted while the clock was wrong, and does not count as newer.
	old, known := h.advertisements[p.VNI]
	if known && old.Version <= until && (old.Version > p.Version || old.Version == p.Version && !old.lostPolicy(p)) {
		return false, nil
	}
	if err := t.checkLimits(h, p); err != nil {
		return false, err
	}
	for _, e := range p.Endpoints {
		if e.Timestamp+skewMargin < until {
			t.floor = max(t.floor, e.Timestamp)
		}
	}
	if p.Policy.Set+skewMargin < until {
		t.floor = max(t.floor, p.Policy.Set)
	}
	t.hosts[p.Host] = h
	if h.name != p.Name {
		h.name = p.Name
		t.touchAll(h)
	}
	h.advertisements[p.VNI] = p
	delete(h.digests, p.VNI)
	if k.Base != 0 {
		h.digests[p.VNI] = k.Digest
	}
	t.replaced(old, p, differenceOf(old.Endpoints, p.Endpoints), h)
	return true, nil
}
