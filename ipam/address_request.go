package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/space"
)

// errPoolGone means that the pool was released after the request had found it.
var errPoolGone = etcdclaims.ErrPoolGone

// errLostRace means that another request has just taken the address that was bound to or reserved for a name.
var errLostRace = errors.New("the address was given to somebody else meanwhile")

// addressRequest is a parsed RequestAddress call.
type addressRequest struct {
	id       space.ID
	want     netip.Addr // the requested address; if zero, weft chooses one
	kind     allocator.Kind
	name     string            // container name to keep the address for; "" for none
	previous allocator.Binding // the name's binding before this request
	kept     netip.Addr        // the address that was bound to or reserved for the name when the request began
	// former is the address that the name had in a removed network, if that address is free. boundToOthers has the
	// former addresses of other names, which are chosen only if no other address is free.
	former        netip.Addr
	boundToOthers map[netip.Addr]bool
	pinned        map[netip.Addr]pins.Pin // the addresses that are never chosen
	// avoid is an address that a device on the LAN was found to use.
	avoid     netip.Addr
	conflicts []netip.Addr // all addresses found in use on the LAN, if the pool has an address server
	container string       // the container's full name, for the history; "" if unknown
	// remote returns the other host that has an address. It is nil if no other hosts are known.
	remote func(netip.Addr) (host string, ok bool)
	// auxiliary has the --aux-address values of this host's network; it is set in shared spaces only. Such an address may
	// have no claim, because the claim is deleted with the network of the host that wrote it.
	auxiliary map[netip.Addr]bool
	// blocks says which addresses this host owns; nil means all.
	blocks interface {
		Owns(netip.Addr) bool
		After(netip.Addr) netip.Addr
		Assigns(netip.Addr, allocator.Kind) bool
	}
	preferred []netipx.IPRange // the blocks that are used up first
	// static reports whether an address is held for --ip, and so is never chosen. It is nil without an address server.
	static func(netip.Addr) bool
	// relist is called when no address is free, before a name loses its binding. It reads the claims of other hosts
	// again, or obtains blocks from them. It is nil if there are no other hosts.
	relist func(context.Context, *pool) error
	// peersMayHaveFree reports, after relist, whether other hosts may still have free addresses. No name loses its address
	// then. It is nil unless the pool is divided into blocks.
	peersMayHaveFree func() bool
}

// remoteHolder returns the other host that has an address.
func (r addressRequest) remoteHolder(a netip.Addr) (host string, ok bool) {
	if r.remote == nil {
		return "", false
	}
	return r.remote(a)
}

// isRemote reports whether this host must skip an address: another host or a LAN device uses or owns it, or it is an
// auxiliary address.
func (r addressRequest) isRemote(a netip.Addr) bool {
	_, ok := r.remoteHolder(a)
	return ok || r.auxiliary[a] || slices.Contains(r.conflicts, a) || r.blocks != nil && !r.blocks.Owns(a)
}

func (r addressRequest) isPinned(a netip.Addr) bool {
	_, ok := r.pinned[a]
	return ok
}

// search returns the addresses that may be chosen for the request.
func (r addressRequest) search() allocator.Search {
	first, last := r.id.Auto()
	s := allocator.Search{First: first, Last: last, Skip: r.isRemote, Lowest: r.kind == allocator.Gateway, Again: r.kind == allocator.Auto && r.name == ""}
	if len(r.boundToOthers) > 0 {
		s.Skip = func(a netip.Addr) bool { return r.boundToOthers[a] || r.isRemote(a) }
	}
	if skip := s.Skip; r.static != nil {
		s.Skip = func(a netip.Addr) bool { return skip(a) || r.static(a) }
	}
	if skip := s.Skip; len(r.pinned) > 0 {
		s.Skip = func(a netip.Addr) bool { return skip(a) || r.isPinned(a) }
	}
	if r.blocks != nil {
		s.Jump = r.blocks.After
		s.Preferred = r.preferred
	}
	return s
}

// requestAddress assigns an address and probes it. If somebody else uses an address that was chosen automatically, it
// tries the next one. It returns the address and its pool.
func (i *IPAM) requestAddress(ctx context.Context, r addressRequest) (netip.Prefix, *pool, error) {
	p := i.pool(r.id.Pool)
	if p.anycastGateway(r) {
		return p.Prefix, p, nil
	}
	if r.want.IsValid() && !assignable(r.id.Pool, r.want) {
		first, last := r.id.Usable()
		return netip.Prefix{}, nil, fmt.Errorf("address %s: not usable in pool %s; choose one from %s to %s", r.want, r.id.Prefix, first, last)
	}
	ctx, cancel := i.withClusterTimeout(ctx, r.id.Pool)
	defer cancel()
	wasBound := p.isBound(r.want)
	r.kept = p.keptFor(r)
	change := p.expectAddress(r)
	var moving string // the name, once its bound address is found in use
	var err error
	for range maxConflicts {
		var a netip.Prefix
		var reserved bool
		if a, p, reserved, err = i.grant(ctx, p, r); err != nil || r.kind == allocator.Gateway || r.id.Global() {
			return a, p, err
		}
		if err = i.checkConflict(ctx, p, r, a.Addr()); err == nil {
			i.rebind(ctx, p, moving, a.Addr())
			i.unbindStaticElsewhere(ctx, p, r, a.Addr())
			i.reportChange(p, change, a.Addr())
			return a, p, i.holdStatic(ctx, p, r)
		}
		if shared := i.checkSharedIdentity(p, r, a.Addr(), err); shared != nil {
			return netip.Prefix{}, nil, errors.Join(shared, i.undoAssign(ctx, r.id, a.Addr()))
		}
		// Somebody else uses the address: release it and try the next one.
		moving = cmp.Or(moving, p.nameAt(r, a.Addr()))
		if ctx.Err() == nil { // after a canceled probe, it is unknown whether the address is in use
			i.noteConflict(r, a.Addr(), err)
			change.noteConflict(a.Addr(), err)
		}
		if rerr := i.undoAssign(ctx, r.id, a.Addr()); rerr != nil {
			return netip.Prefix{}, nil, fmt.Errorf("%w (releasing it failed too: %w)", err, rerr)
		}
		if r.want.IsValid() && !wasBound {
			i.unbind(ctx, r.id, r.want)
		}
		if r.want.IsValid() || reserved || ctx.Err() != nil {
			return netip.Prefix{}, nil, err
		}
		r.avoid = a.Addr()
		if r.id.Served() { // with few prefetched addresses, quarantine alone would let the same address be chosen again at once
			r.conflicts = append(r.conflicts, r.avoid)
		}
		switch { // a client that has declined its lease keeps its name, and is offered another address
		case r.id.DHCP() == "":
			r.name = ""
		case r.forSlot():
			r.useNextName()
		}
	}
	return netip.Prefix{}, nil, fmt.Errorf("no free address: %d in a row are used by others, the last one: %w", maxConflicts, err)
}

// grant assigns an address, returns its pool, and reports whether the address is reserved for the name. p is the pool
// that the caller found, or nil. grant looks the pool up again only if p cannot serve the request.
func (i *IPAM) grant(ctx context.Context, p *pool, r addressRequest) (_ netip.Prefix, _ *pool, reserved bool, err error) {
	if err := i.ensureLoaded(ctx, r.id.Pool); err != nil {
		return netip.Prefix{}, nil, false, fmt.Errorf("address in pool %s of space %s: %w", r.id.Prefix, r.id.SpaceTitle(), err)
	}
	if r.kind != allocator.Gateway && !r.id.Global() {
		r.remote = i.driver.Elsewhere(r.id.Tenant(), r.id.Prefix)
		r.pinned = i.pins.In(r.id.Pool)
	}
	for range 3 {
		if !p.open() || p.lacks(r.id) {
			if p, err = i.findOrRestore(ctx, r.id); err != nil {
				return netip.Prefix{}, nil, false, err
			}
		}
		r := r
		i.noteNames(p, r)
		if r.container == "" && r.want.IsValid() {
			r.container = p.reserves(r.want) // use the reservation's name, so that the history agrees with the status
		}
		i.standIn(&r, p.standInName(r))
		i.releaseIfEnded(ctx, p, r)
		a, reserved, err := i.allocateWithSavedBindings(ctx, p, r)
		if err == nil {
			return p.With(a), p, reserved, nil
		}
		if !errors.Is(err, errPoolGone) && !errors.Is(err, etcdclaims.ErrOtherGateway) && !errors.Is(err, errLostRace) {
			return netip.Prefix{}, nil, false, err
		}
	}
	return netip.Prefix{}, nil, false, fmt.Errorf("address in pool %s: %w", r.id.Prefix, errPoolGone)
}

// pick assigns the gateway, the requested address or the next free one, and binds it to the container's name.
func (i *IPAM) pick(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	if r.kind != allocator.Gateway {
		if reserved, err = i.applyName(ctx, p, &r); err != nil {
			return a, false, err
		}
	}
	again := false
	switch a = r.want; {
	case r.kind == allocator.Gateway:
		a, again, err = i.assignGateway(ctx, p, r)
	case a.IsValid():
		again, err = i.assignExplicit(ctx, p, r)
	default:
		a, err = i.assignNext(ctx, p, r)
	}
	switch {
	case r.kind == allocator.Named && errors.As(err, new(takenError)):
		err = errLostRace
	case err == nil && !again:
		i.bind(ctx, p, a, r)
	}
	return a, reserved, err
}

// assignNext assigns the next free address.
func (i *IPAM) assignNext(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	searched := false
	for {
		m, err := i.markNext(p, r)
		switch {
		case err != nil:
			return netip.Addr{}, err
		case m.assigned:
			return m.addr, nil
		case m.needsRelist:
			if err := r.relist(ctx, p); err != nil {
				return netip.Addr{}, fmt.Errorf("look for a free address in pool %s: %w", p.Prefix, err)
			}
			r.relist = nil
			continue
		case m.needsSavedBindings:
			r.boundToOthers = nil
			continue
		case m.full != nil:
			if again, err := i.makeRoom(ctx, p, r, &searched); err != nil {
				return netip.Addr{}, err
			} else if !again {
				return netip.Addr{}, m.full
			}
			continue
		}
		if generatedname.Match(r.container) { // it only borrows the address of another name
			i.saveBindings(ctx, p, m.lost, m.keep)
		}
		i.forgetNames(ctx, p, m.lost)

		err = i.writeAddress(ctx, p, m.addr, r, m.write, false)
		if errors.Is(err, store.ErrExists) {
			continue // another host claimed the address first, so it stays marked as taken
		}
		if err != nil && !errors.Is(err, store.ErrUncertain) {
			p.mu.Lock()
			m.undoAdvance()
			p.mu.Unlock()
		}
		return m.addr, err
	}
}

// nextMark is the result of [IPAM.markNext].
type nextMark struct {
	addr        netip.Addr
	write       *busy
	lost        []allocator.Binding // the bindings that ended to free addr
	keep        time.Duration       // the pool's option keep
	undoAdvance func()              // moves the allocator's cursor back; p.mu must be held

	// If nothing was marked, one of these says why.
	assigned           bool // the request has addr already
	needsRelist        bool // no address seems free, but the claim cache may be outdated
	needsSavedBindings bool // no address is free, unless those of other names' saved bindings count
	full               error
}

// markNext chooses the next free address, and marks it as taken and busy.
func (i *IPAM) markNext(p *pool, r addressRequest) (nextMark, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Use(r.id.Sub)
	if p.closed {
		return nextMark{}, errPoolGone
	}
	a, has, ok := p.nextLocked(r, i.now())
	if has {
		p.Confirm(a)
		return nextMark{addr: a, assigned: true}, nil
	}
	if !ok && r.relist != nil {
		return nextMark{needsRelist: true}, nil
	}
	var lost []allocator.Binding
	if !ok {
		a, lost, ok = p.OldestGenerated(r.search())
	}
	switch {
	case ok:
	case r.peersMayHaveFree != nil && r.peersMayHaveFree():
		a, lost, ok = p.oldestReusableLocked(r)
	case r.boundToOthers != nil:
		return nextMark{needsSavedBindings: true}, nil
	default:
		a, lost, ok = p.Oldest(r.search())
	}
	if !ok {
		return nextMark{full: p.fullErrorLocked(r)}, nil
	}
	m := nextMark{addr: a, lost: lost, keep: p.Options.Keep, undoAdvance: func() {}}
	if r.kind == allocator.Auto {
		m.undoAdvance = p.Advance(a)
	}
	p.Take(a)
	m.write = p.beginWriteLocked(a)
	return m, nil
}

// oldestReusableLocked is like [allocator.Allocator.Oldest], but frees no address that a container expects back; p.mu
// is held. A swarm's task may take that of another slot: the swarm moves tasks when a node fails, and promises them no
// address of a pool.
func (p *pool) oldestReusableLocked(r addressRequest) (a netip.Addr, lost []allocator.Binding, ok bool) {
	s := r.search()
	skip := s.Skip
	s.Skip = func(a netip.Addr) bool {
		name := allocator.Unqualified(p.At(a).Name)
		betweenSlots := task.MatchString(r.container) && slotName.MatchString(name)
		return skip(a) || name != "" && !betweenSlots
	}
	return p.Oldest(s)
}

// heldRemotelyLocked reports whether an address is taken by another host; p.mu is held.
func (p *pool) heldRemotelyLocked(a netip.Addr) bool { _, ok := p.claims.Other(a); return ok }

// writeAddress writes the record of an address that is marked as taken and busy (b), and ends its busy
// state. doubtful means that an earlier write may have left a record.
func (i *IPAM) writeAddress(ctx context.Context, p *pool, a netip.Addr, r addressRequest, b *busy, doubtful bool) error {
	var past store.Batch
	if !p.Global() { // hosts of a swarm record the history of their own addresses
		past = i.history.Begin(p.historyKey(a), string(r.kind), r.container, i.now())
	}
	rev, err := i.authority(p.Pool).put(ctx, p, a, r, past)
	if err != nil {
		i.history.Refused(p.historyKey(a), doubtful || errors.Is(err, store.ErrUncertain) || p.DHCP() != "")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(b.done)
	switch {
	case err != nil && p.leases.At(a) != nil: // the cleanup loop releases the lease
		b.queued = true
		i.queueCleanup(cleanup{pool: p, addr: a, busy: b})
	case err == nil, errors.Is(err, store.ErrExists):
		if r.kind == allocator.Auto && err == nil {
			p.Chose(a)
		}
		if r.kind == allocator.Gateway && err == nil {
			p.SetGateway(a, rev)
		} else if err == nil {
			p.Assign(a, clock.Now())
		}
		p.claims.Wrote(a, r.kind, rev, err)
		p.endWriteLocked(a, b)
	case errors.Is(err, store.ErrUncertain), doubtful:
		b.queued = true
		i.queueCleanup(cleanup{pool: p, addr: a, busy: b})
	default:
		if !p.heldRemotelyLocked(a) {
			p.Free(a)
		}
		p.endWriteLocked(a, b)
	}
	return err
}
