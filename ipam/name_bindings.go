package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// task matches the name that swarm gives the container of a task: SERVICE.SLOT.ID, or
// SERVICE.NODE.ID for one task per node. The ID is new every time.
var task = regexp.MustCompile(`^(.+\.(?:[0-9]+|[0-9a-z]{25}))\.[0-9a-z]{25}$`)

// keepsExplicit reports whether an explicitly requested address is to be held after its release: the stopped container
// could not start if another container had the address. The leader of a swarm keeps track of its tasks' addresses
// itself.
func (i *IPAM) keepsExplicit(p *pool, r addressRequest) bool {
	if r.kind != allocator.Explicit || p.Global() || p.DHCP() != "" {
		return false
	}
	id, held := i.holder(p.Pool)
	return !held || !swarm.IsNetwork(id)
}

// stableName returns the part of a container's name that its successor will have too, or "" if the
// name is invalid.
func stableName(name string) string {
	name = strings.TrimPrefix(name, "/")
	if m := task.FindStringSubmatch(name); m != nil {
		name = m[1]
	}
	if allocator.CheckName(name) != nil {
		return ""
	}
	return name
}

// noteNames notes whether the engine names the container that an address is for. If it does not,
// and the pool has settings for a name, noteNames logs that once.
func (i *IPAM) noteNames(p *pool, r addressRequest) {
	if r.container != "" {
		i.engineSendsNames.Store(true)
	}
	if r.container != "" || r.kind != allocator.Auto || p.Global() {
		return
	}
	p.mu.Lock()
	byName := len(p.Reservations()) > 0
	for name := range p.Options.PerContainer {
		byName = byName || name != ""
	}
	p.mu.Unlock()
	if byName {
		i.warnNoNames.Do(func() {
			i.log.Warn("this engine does not say which container an address is for (Docker 29 and later do): " +
				"reservations and options for a name have no effect unless the container requests the reserved address, " +
				"with ipv4_address: or --ip, which need a network with --subnet")
		})
	}
}

// bindingNameLocked returns the name to which a request's address is bound; p.mu is held. It is qualified if the
// container's name keeps an address in the range of another network that shares the pool.
func (p *pool) bindingNameLocked(r addressRequest) string {
	_, reserved := p.Reservation(r.name)
	if r.name == "" || reserved || !r.id.Sub.IsValid() {
		return r.name
	}
	qualified := allocator.Qualified(r.name, r.id.Sub.Addr())
	if p.Named(qualified).Name != "" || p.Apart(r.id.Sub, p.Named(r.name).Address) {
		return qualified
	}
	return r.name
}

// applyName applies the binding or reservation of the container's name to a request. It may set the address, and clears
// the name if the address is not to be bound to it.
func (i *IPAM) applyName(ctx context.Context, p *pool, r *addressRequest) (reserved bool, err error) {
	keeps := i.keepsExplicit(p, *r) // keepsExplicit calls the driver, so it must run before p.mu is locked
	p.mu.Lock()
	lost := p.Expire(i.now())
	defer func() { i.forgetNames(ctx, p, lost) }()
	defer p.mu.Unlock()
	r.name = p.bindingNameLocked(*r)
	r.previous = p.Named(r.name)
	if r.want.IsValid() {
		if owner := p.ReservedFor(r.want); owner != "" && r.name != "" && r.name != owner {
			return false, p.reservedError(r.want, owner)
		}
		if r.previous.Name != "" && r.previous.Address != r.want && p.Taken(r.previous.Address) {
			r.name = "" // another container with the same name is running
		}
		if keeps && r.name == "" && p.Options.Keep != 0 && p.ReservedFor(r.want) == "" {
			r.name = allocator.Number(r.want)
		}
		return false, nil
	}
	if r.name == "" {
		return false, nil
	}
	a, reserved, second := p.AddressFor(r.name)
	if s := r.search(); p.leases != nil && !reserved && (a.Less(s.First) || s.Last.Less(a)) {
		a, second = netip.Addr{}, false // the bound address was leased, but now the fallback range is used
	}
	switch {
	case second:
		log := i.log.WithField("pool", p.Prefix.String())
		log.Warnf("address %s is kept for %s, but another container of that name has it: this one gets another address", a, r.name)
		r.name = ""
	case !reserved && p.Apart(r.id.Sub, a):
		r.name = "" // the name got an address in another network's range with --ip
	case a.IsValid() && !reserved && p.blocks != nil && !p.blocks.Owns(a):
		log := i.log.WithField("pool", p.Prefix.String())
		log.Warnf("address %s was kept for %s, but belongs to another host now: the name gets another address", a, r.name)
	case a.IsValid() && !reserved && r.isRemote(a):
		log := i.log.WithField("pool", p.Prefix.String())
		log.Warnf("address %s is kept for %s, but a container on another host has it: this one gets another address", a, r.name)
		r.name = ""
	case a.IsValid():
		r.want, r.kind = a, allocator.Named
		return reserved, nil
	case p.Options.Keep == 0:
		r.name = ""
	}
	return false, nil
}

// keptFor returns the address that is bound to or reserved for a request's name, if any. p may be nil.
func (p *pool) keptFor(r addressRequest) netip.Addr {
	if p == nil || r.name == "" {
		return netip.Addr{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	a, _, _ := p.AddressFor(p.bindingNameLocked(r))
	return a
}

// isBound reports whether an address is bound to a name. p may be nil.
func (p *pool) isBound(a netip.Addr) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.At(a).Name != ""
}

// unbind ends the binding of a free address. It works even after the request's context has ended.
func (i *IPAM) unbind(ctx context.Context, id space.ID, a netip.Addr) {
	p := i.pool(id.Pool)
	if p == nil {
		return
	}
	lost, free := p.unbindIfFree(a)
	if !free { // another request has taken the address meanwhile
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	i.forgetNames(ctx, p, lost)
}

// unbindIfFree ends the binding of an address in memory, unless the address is taken.
func (p *pool) unbindIfFree(a netip.Addr) (lost []allocator.Binding, free bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Taken(a) {
		return nil, false
	}
	return p.Unbind(a), true
}

func (p *pool) reservedError(a netip.Addr, owner string) error {
	return fmt.Errorf("address %s of pool %s is reserved for %s; "+
		errtext.ChooseAnother+", or run `weft address forget %s`", a, p.Prefix, owner, owner)
}

// bind binds a name to an address, which is taken, and ends its quarantine. If the write fails, the binding is lost at
// the next restart. In a shared space, the claim has the binding, and its event may have arrived already; the name's
// previous address is released.
func (i *IPAM) bind(ctx context.Context, p *pool, a netip.Addr, r addressRequest) {
	p.mu.Lock()
	lost, news := p.Bind(r.name, a, p.claims.Mine(a))
	if p.Shared() && p.Binds(r.name, a) && r.previous.Name == r.name && r.previous.Address != a {
		if p.At(r.previous.Address).Name == r.name {
			p.Unbind(r.previous.Address)
		}
		lost = append(lost, r.previous)
	}
	p.mu.Unlock()
	i.forgetNames(ctx, p, lost)
	if news {
		i.saveName(ctx, p, r.name)
	}
}

// saveName writes the binding of a name.
func (i *IPAM) saveName(ctx context.Context, p *pool, name string) {
	if p.Shared() {
		return
	}
	err := i.putName(ctx, p, name)
	if err != nil {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Warnf("recording the address of %s failed; a restart of the plugin forgets it", name)
	}
}

// putName writes the binding of a name, and repeats that if it has changed meanwhile. With concurrent writers, the last
// one to finish checks last, so the newest state ends up on disk.
func (i *IPAM) putName(ctx context.Context, p *pool, name string) error {
	for {
		p.mu.Lock()
		was := p.Named(name)
		gone := was.Name == "" || p.closed
		p.mu.Unlock()
		if gone {
			return nil
		}
		rev, err := i.store.PutName(ctx, p.Pool, was)
		p.mu.Lock()
		gone = p.Named(name).Name == "" || p.closed
		same := !gone && p.Wrote(was, rev)
		p.mu.Unlock()
		if gone && err == nil {
			err = i.store.DeleteName(ctx, p.Pool, name)
		}
		if err != nil || same {
			return err
		}
	}
}

// forgetNames deletes the records of bindings. If a deletion fails, the next start discards the record, provided that
// somebody else has the address.
func (i *IPAM) forgetNames(ctx context.Context, p *pool, lost []allocator.Binding) {
	for _, b := range lost {
		if err := i.dropName(ctx, p, b); err != nil {
			i.log.WithField("pool", p.Prefix.String()).WithError(err).Debug("deleting the record of a name failed")
			continue
		}
		p.mu.Lock()
		again := p.Named(b.Name).Name != ""
		p.mu.Unlock()
		if again { // another request has bound the name again meanwhile
			i.saveName(ctx, p, b.Name)
		}
	}
}

// dropName deletes the record of a binding.
func (i *IPAM) dropName(ctx context.Context, p *pool, b allocator.Binding) error {
	if p.Shared() {
		ctx, cancel := i.withClusterTimeout(ctx, p.Pool)
		defer cancel()
		return i.shared.RemoveName(ctx, p.Pool, b)
	}
	return i.store.DeleteName(ctx, p.Pool, b.Name)
}

// loadName adds a binding to a pool. holder is the name in the record of its address.
func (i *IPAM) loadName(ctx context.Context, p *pool, b allocator.Binding, holder string) error {
	taken := p.Taken(b.Address)
	if taken && holder != b.Name || p.ReservedFor(b.Address) != "" || p.At(b.Address).Name != "" {
		return i.store.DeleteName(ctx, p.Pool, b.Name) // the address belongs to another name now
	}
	switch {
	case taken:
		b.Released = time.Time{}
	case b.Released.IsZero(): // the process died while it released the address
		b.Released = i.now()
	}
	p.AdoptBinding(b.Address, b)
	return nil
}
