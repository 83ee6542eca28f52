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
	"github.com/weftnet/weft/ipam/poolstatus"
)

// Status returns the state of the prefetch pool, without waiting for the server. The address pool must not be locked.
func (p *Pool) Status() *poolstatus.Server {
	if !p.snapshot().watched {
		p.note(func(st *state) { st.watched = true })
	}
	free, _, _ := p.unused()
	r, st := p.snapshot(), &poolstatus.Server{URL: p.url, Spare: len(free), Static: p.idleStatic()}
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
func (c *Client) Unreleased() (list []string) {
	for _, p := range c.all() {
		if st := p.snapshot(); st.phase == leaving && st.syncErr != nil {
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
//
// An unlisted address keeps its labels until it is taken and bound again, or its container stops: one wrong list must
// not cut off running containers.
func (p *Pool) compareLocked(ctx context.Context) error {
	response, err := p.callServerLocked(ctx, ipamapi.List, ipamapi.Request{})
	if err != nil {
		return err
	}
	listed, unknown, old := map[netip.Addr]bool{}, []netip.Addr{}, p.snapshot()
	for _, a := range response.Addresses {
		if _, ok := old.Grants[a]; !ok && !listed[a] && usable(old.Subnet, a) && len(unknown) < 1024 {
			unknown = append(unknown, a)
		}
		listed[a] = true
	}
	p.note(func(st *state) {
		st.unknown = unknown
		st.watched = false
		st.handover = response.Handover
	})
	for a, g := range old.Grants {
		lost := !listed[a] && !g.Back
		if lost && !g.Lost || g.Refused != "" { // a bind that the server refused is retried
			if err := p.saveGrant(ctx, a, func(g *grant) { g.Lost, g.Due = g.Lost || lost, true }); err != nil {
				return err
			}
		}
	}
	for _, a := range p.missing(listed) {
		err := p.allocateLocked(ctx, a)
		if p.snapshot().Taking != nil { // if the server refuses, the address stays missing
			return err
		}
	}
	now := p.client.Now()
	p.note(func(st *state) {
		st.compared = now
		st.full = nil
	})
	return nil
}

// missing returns the addresses to allocate at the server: those that must stay on this host, but that the
// Pool lacks. It includes lost addresses that are listed again, because only an allocation returns their MAC address.
func (p *Pool) missing(listed map[netip.Addr]bool) (list []netip.Addr) {
	r := p.snapshot()
	p.inPool(func(al *allocator.Allocator, _ int) {
		list = al.Reserved()
		for a, g := range r.Grants {
			if p.neededLocked(al, a) || g.Lost && listed[a] {
				list = append(list, a)
			}
		}
	})
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(list), r.owns)
}

// ReleaseOrphans compares the Pool with the server's list, and frees the orphans that no container has: all, or only
// the given one.
func (p *Pool) ReleaseOrphans(ctx context.Context, only netip.Addr) (freed []netip.Addr, err error) {
	err = p.request(ctx, func(ctx context.Context) (err error) {
		if p.snapshot().Taking != nil {
			err = p.allocateLocked(ctx, netip.Addr{})
		}
		if err == nil {
			err = p.compareLocked(ctx)
		}
		st := p.Status()
		for _, a := range slices.Concat(st.Unknown, st.Unlisted) {
			if err == nil && (a == only || !only.IsValid()) && !p.Taken(a) {
				if err = p.releaseAddressLocked(ctx, a); err == nil {
					freed = append(freed, a)
				}
			}
		}
		remaining := slices.DeleteFunc(st.Unknown, func(a netip.Addr) bool { return slices.Contains(freed, a) })
		p.note(func(st *state) { st.unknown = remaining })
		return err
	})
	return freed, err
}
