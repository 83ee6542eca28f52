package stock

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/ipamapi"
)

// Status is the state of a stock in weft status.
type Status struct {
	URL     string `json:"url"`
	Spare   int    `json:"spare"` // addresses that new containers can have while the server is away
	Trouble string `json:"trouble,omitempty"`
	// Unknown has the addresses that the server lists for this host, which has no record of them.
	Unknown []netip.Addr `json:"unknown,omitempty"`
	// Unlisted has the addresses of this host that the server does not list.
	Unlisted []netip.Addr `json:"unlisted,omitempty"`
}

// Status does not wait for the server. The pool must not be locked.
func (s *Stock) Status() *Status {
	s.watched.Store(true)
	free, kept, _ := s.unused()
	r, st := s.record(), &Status{URL: s.url, Spare: len(free) + len(kept)}
	if found := s.unknown.Load(); found != nil {
		st.Unknown = slices.DeleteFunc(slices.Clone(*found), r.owns)
	}
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), netip.Addr.Compare) {
		if g := r.Grants[a]; g.Lost {
			st.Unlisted = append(st.Unlisted, a)
		} else if g.Refused != "" && g.Use.Endpoint != "" {
			st.Trouble = fmt.Sprintf("address %s: %s", a, g.Refused)
		}
	}
	if err := s.trouble.Load(); err != nil && *err != nil {
		st.Trouble = (*err).Error()
	}
	return st
}

// compare finds the orphans on both sides. It takes again what containers have and the server has lost. asking is held.
func (s *Stock) compare(ctx context.Context) error {
	answer, err := s.ask(ctx, ipamapi.List, ipamapi.Request{})
	if err != nil {
		return err
	}
	listed, unknown, old := map[netip.Addr]bool{}, []netip.Addr{}, s.record()
	for _, a := range answer.Addresses {
		if _, ok := old.Grants[a]; !ok && !listed[a] && usable(old.Subnet, a) && len(unknown) < 1024 {
			unknown = append(unknown, a)
		}
		listed[a] = true
	}
	s.unknown.Store(&unknown)
	var again []netip.Addr
	for a, g := range old.Grants {
		// Only a take says whether a lost address that is listed again has the same MAC address.
		if s.Taken(a) && (!listed[a] || !old.owns(a)) || g.Lost && listed[a] {
			again = append(again, a)
		}
		if lost := !listed[a] && !g.Back; err == nil && (lost && !g.Lost || g.Refused != "") {
			err = s.update(ctx, a, func(g *grant) { g.Lost, g.Due = g.Lost || lost, true })
		}
	}
	for _, a := range again {
		if err == nil {
			if err = s.take(ctx, a); s.record().Taking == nil {
				err = nil // it stays an orphan
			}
		}
	}
	if err == nil {
		s.compared, s.full = s.host.Now(), nil
	}
	return err
}

// ReleaseOrphans compares the stock with the server's list, and frees the orphans that no container has: all, or
// only the given one.
func (s *Stock) ReleaseOrphans(ctx context.Context, only netip.Addr) (freed []netip.Addr, err error) {
	err = s.request(ctx, func(ctx context.Context) (err error) {
		if s.record().Taking != nil {
			err = s.take(ctx, netip.Addr{})
		}
		if err == nil {
			err = s.compare(ctx)
		}
		st := s.Status()
		for _, a := range slices.Concat(st.Unknown, st.Unlisted) {
			if err == nil && (a == only || !only.IsValid()) && !s.Taken(a) {
				if err = s.giveBack(ctx, a); err == nil {
					freed = append(freed, a)
				}
			}
		}
		s.unknown.Store(new(slices.DeleteFunc(st.Unknown, func(a netip.Addr) bool { return slices.Contains(freed, a) })))
		return err
	})
	return freed, err
}
