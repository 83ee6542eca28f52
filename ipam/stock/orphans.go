package stock

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/ipam/book"
)

// Status is the state of a stock in weft status.
type Status struct {
	URL     string `json:"url"`
	Spare   int    `json:"spare"` // addresses that are neither used, kept for a name nor in quarantine
	Trouble string `json:"trouble,omitempty"`
	// Unknown has the addresses that the server lists for this host, which has no record of them.
	Unknown []netip.Addr `json:"unknown,omitempty"`
	// Unlisted has the addresses of this host that the server does not list.
	Unlisted []netip.Addr `json:"unlisted,omitempty"`
}

// Status does not wait for the server. The pool must not be locked.
func (s *Stock) Status() *Status {
	s.watched.Store(true)
	free, _, _ := s.unused()
	r, st := s.record(), &Status{URL: s.url, Spare: len(free)}
	if found := s.unknown.Load(); found != nil {
		st.Unknown = slices.DeleteFunc(slices.Clone(*found), r.owns)
	}
	var troubles []string
	if err := s.trouble.Load(); err != nil && *err != nil {
		troubles = append(troubles, (*err).Error())
	}
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), netip.Addr.Compare) {
		if g := r.Grants[a]; g.Lost {
			st.Unlisted = append(st.Unlisted, a)
		} else if g.Refused != "" && g.Use.Endpoint != "" {
			troubles = append(troubles, fmt.Sprintf("address %s: %s", a, g.Refused))
		}
	}
	st.Trouble = strings.Join(troubles[:min(len(troubles), 8)], "; ")
	return st
}

// Unreleased describes the networks whose release has failed so far.
func (h *Host) Unreleased() (list []string) {
	for _, s := range h.all() {
		if err := s.trouble.Load(); s.left.Load() && err != nil && *err != nil {
			what := "a network that could not be created"
			if subnet := s.record().Subnet; subnet.IsValid() {
				what = "subnet " + subnet.String()
			}
			list = append(list, fmt.Sprintf("%s is not released yet: %v", what, *err))
		}
	}
	return list
}

// compare finds the orphans on both sides, and takes the addresses that are missing. asking is held.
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
	for a, g := range old.Grants {
		lost := !listed[a] && !g.Back
		if lost && !g.Lost || g.Refused != "" { // a refused bind gets another try
			if err := s.update(ctx, a, func(g *grant) { g.Lost, g.Due = g.Lost || lost, true }); err != nil {
				return err
			}
		}
	}
	for _, a := range s.missing(listed) {
		if err := s.take(ctx, a); s.record().Taking != nil { // after a refusal, it stays missing
			return err
		}
	}
	s.compared, s.full = s.host.Now(), nil
	return nil
}

// missing returns the addresses to take: those that a container has or a name has reserved, but the stock lacks, and
// lost ones that are listed again, because only a take tells their MAC address.
func (s *Stock) missing(listed map[netip.Addr]bool) (list []netip.Addr) {
	r := s.record()
	s.inPool(func(b *book.Book, _ int) {
		list = b.Reserved()
		for a, g := range r.Grants {
			if b.Taken(a) || g.Lost && listed[a] {
				list = append(list, a)
			}
		}
	})
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(list), r.owns)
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
