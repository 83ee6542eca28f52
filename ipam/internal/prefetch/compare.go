package prefetch

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Status is the state of a prefetch pool in weft status.
type Status struct {
	URL     string `json:"url"`
	Spare   int    `json:"spare"` // addresses that are neither used, bound to a name nor in quarantine
	Warning string `json:"trouble,omitempty"`
	// Unknown has the addresses that the server lists for this host, which has no record of them.
	Unknown []netip.Addr `json:"unknown,omitempty"`
	// Unlisted has the addresses of this host that the server does not list.
	Unlisted []netip.Addr `json:"unlisted,omitempty"`
	// Static has the addresses that are held for --ip, and that no container has now.
	Static []netip.Addr `json:"static,omitempty"`
}

// Status returns the state of the prefetch pool, without waiting for the server. The address pool must not be locked.
func (s *Pool) Status() *Status {
	if !s.snapshot().watched {
		s.note(func(st *state) { st.watched = true })
	}
	free, _, _ := s.unused()
	r, st := s.snapshot(), &Status{URL: s.url, Spare: len(free), Static: s.idleStatic()}
	st.Unknown = slices.DeleteFunc(slices.Clone(r.unknown), r.owns)
	var problems []string
	if r.syncErr != nil {
		problems = append(problems, r.syncErr.Error())
	}
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), netip.Addr.Compare) {
		g := r.Grants[a]
		if g.Lost {
			st.Unlisted = append(st.Unlisted, a)
		} else if g.Refused != "" && g.Use.Endpoint != "" {
			problems = append(problems, fmt.Sprintf("address %s: %s", a, g.Refused))
		}
	}
	st.Warning = strings.Join(problems[:min(len(problems), 8)], "; ")
	return st
}

// Unreleased describes the networks whose release has failed so far.
func (h *Client) Unreleased() (list []string) {
	for _, s := range h.all() {
		if st := s.snapshot(); st.phase == leaving && st.syncErr != nil {
			what := "a network that could not be created"
			if st.Subnet.IsValid() {
				what = "subnet " + st.Subnet.String()
			}
			list = append(list, fmt.Sprintf("%s is not released yet: %v", what, st.syncErr))
		}
	}
	return list
}

// compareLocked fetches the server's list of this host's addresses, finds the addresses that only the server or only this
// host knows (orphans), and allocates the addresses that are missing; callLock is held.
func (s *Pool) compareLocked(ctx context.Context) error {
	response, err := s.callServerLocked(ctx, ipamapi.List, ipamapi.Request{})
	if err != nil {
		return err
	}
	listed, unknown, old := map[netip.Addr]bool{}, []netip.Addr{}, s.snapshot()
	for _, a := range response.Addresses {
		if _, ok := old.Grants[a]; !ok && !listed[a] && usable(old.Subnet, a) && len(unknown) < 1024 {
			unknown = append(unknown, a)
		}
		listed[a] = true
	}
	s.note(func(st *state) {
		st.unknown = unknown
		st.watched = false
		st.handover = response.Handover
	})
	for a, g := range old.Grants {
		lost := !listed[a] && !g.Back
		if lost && !g.Lost || g.Refused != "" { // a bind that the server refused is retried
			if err := s.saveGrant(ctx, a, func(g *grant) { g.Lost, g.Due = g.Lost || lost, true }); err != nil {
				return err
			}
		}
	}
	for _, a := range s.missing(listed) {
		err := s.allocateLocked(ctx, a)
		if s.snapshot().Taking != nil { // if the server refuses, the address stays missing
			return err
		}
	}
	now := s.client.Now()
	s.note(func(st *state) {
		st.compared = now
		st.full = nil
	})
	return nil
}

// missing returns the addresses to allocate at the server: those that must stay on this host, but that the
// Stock lacks. It includes lost addresses that are listed again, because only an allocation returns their MAC address.
func (s *Pool) missing(listed map[netip.Addr]bool) (list []netip.Addr) {
	r := s.snapshot()
	s.inPool(func(b *allocator.Allocator, _ int) {
		list = b.Reserved()
		for a, g := range r.Grants {
			if s.neededLocked(b, a) || g.Lost && listed[a] {
				list = append(list, a)
			}
		}
	})
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(list), r.owns)
}

// ReleaseOrphans compares the Stock with the server's list, and frees the orphans that no container has: all, or only
// the given one.
func (s *Pool) ReleaseOrphans(ctx context.Context, only netip.Addr) (freed []netip.Addr, err error) {
	err = s.request(ctx, func(ctx context.Context) (err error) {
		if s.snapshot().Taking != nil {
			err = s.allocateLocked(ctx, netip.Addr{})
		}
		if err == nil {
			err = s.compareLocked(ctx)
		}
		st := s.Status()
		for _, a := range slices.Concat(st.Unknown, st.Unlisted) {
			if err == nil && (a == only || !only.IsValid()) && !s.Taken(a) {
				if err = s.releaseAddressLocked(ctx, a); err == nil {
					freed = append(freed, a)
				}
			}
		}
		remaining := slices.DeleteFunc(st.Unknown, func(a netip.Addr) bool { return slices.Contains(freed, a) })
		s.note(func(st *state) { st.unknown = remaining })
		return err
	})
	return freed, err
}
