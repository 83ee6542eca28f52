package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// leaseRequest is a request for an address of a pool with DHCP.
type leaseRequest struct {
	addressRequest
	pool   *pool
	rules  dhcprules.Request
	record leases.Record // the client; the record has no lease
	// static has the static ranges. They are read only once, because a request for such an address has no client.
	static []netipx.IPRange
	// ownMAC is the MAC address that the container gets without --mac-address, if the client asks with another.
	ownMAC [6]byte
	// lastLeased is the address that a server granted to the client last.
	lastLeased    netip.Addr
	maybeDeclined bool // see [leases.Lease.MaybeDeclined]
	firstRun      bool // see [dhcprules.Stop]

	// failure is the server's last refusal or silence. Until this request has asked, it is the silence that others have met.
	failure error
	asked   bool
	// serverOptional means that the container gets its own address even if no server answers.
	serverOptional bool

	held *leases.Lease // the offered lease, once it is marked and recorded; nil before
	busy *busy         // the busy mark of the lease's address; nil once this request has handed it over
	// setAside has the reserved or declined addresses that were leased to get another offer.
	setAside []netip.Addr
}

// lease assigns an address of a pool with DHCP. Package dhcprules decides, and this carries its steps out. No lock is
// held during an exchange with the server.
func (i *IPAM) lease(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	exchanges, cancel := withResponseMargin(ctx)
	defer cancel()
	q, err := i.beginLeaseRequest(ctx, p, r)
	if err != nil {
		return netip.Addr{}, err
	}
	defer i.endLeaseRequest(ctx, q)
	var done []dhcprules.Step
	for {
		lan := i.readLAN(ctx, q)
		lan.ShortOfTime = shortOfTime(exchanges)
		step := dhcprules.Next(q.rules, lan.Records, done)
		var a netip.Addr
		switch step.Action {
		case dhcprules.Fail:
			err = i.explainFailure(exchanges, q, lan)
		case dhcprules.Deny:
			err = lan.denials[step.Address]
		case dhcprules.Release:
			i.clearWay(exchanges, cmp.Or(q.rules.Fixed(), q.rules.Previous), lan.idleAmong(step.Leases))
		case dhcprules.Restore:
			i.restoreIdle(exchanges, p, step.Address)
		case dhcprules.Forget:
			p.leases.ForgetIdle(ctx, step.Address)
		case dhcprules.Ask:
			q.serverOptional = dhcprules.CanStartWithoutServer(q.rules, lan.Records, done) || i.standInAtServer(q, lan, dhcprules.Silent) != ""
			a, step.Answer, err = i.ask(exchanges, q, step.Address)
		case dhcprules.UseStatic:
			a, err = i.useStatic(ctx, q, lan.idleAmong(step.Leases))
		case dhcprules.UseIdle:
			a, err = i.useIdle(ctx, q, step.Address)
		case dhcprules.UseReserved:
			a, err = i.useReserved(ctx, q, step.Address)
		case dhcprules.UseFallback:
			a, err = i.useFallback(ctx, q, lan.Fallback)
		case dhcprules.Postpone:
			a, err = i.assignPending(ctx, q, q.advise(lan))
		case dhcprules.UseUnleased:
			a, err = i.useUnleased(ctx, q, step.Address)
		case dhcprules.UsePlaceholder:
			i.noteMissingIPv6Lease(q)
			err = errUsePlaceholder
		}
		if err != nil || a.IsValid() {
			return a, err
		}
		if name := i.standInAtServer(q, lan, step.Answer); name != "" {
			i.standIn(&r, name)
			return i.lease(ctx, p, r)
		}
		done = append(done, step)
	}
}

// endLeaseRequest frees the request's client, unless that has a lease now.
func (i *IPAM) endLeaseRequest(ctx context.Context, q *leaseRequest) {
	i.releaseSetAside(ctx, q)
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	if q.held != nil {
		q.held.Asking = false
	}
	q.pool.leases.MarkInactive(q.rules.Client)
}

// answerIn returns what the error of a request says about the server, or NotAsked if it says nothing.
func answerIn(err error) dhcprules.Answer {
	switch {
	case errors.Is(err, dhcp.ErrRefused):
		return dhcprules.Refused
	case errors.Is(err, dhcp.ErrNoOffer):
		return dhcprules.BadOffer
	case errors.Is(err, dhcp.ErrSilent):
		return dhcprules.Silent
	case errors.Is(err, dhcp.ErrLinkNotReady):
		return dhcprules.NoCarrier
	}
	return dhcprules.NotAsked
}

// noteLeased records that a client has an address now, and that no other name has. fixed means that the user has typed
// the address.
func (i *IPAM) noteLeased(ctx context.Context, p *pool, r addressRequest, key string, a netip.Addr, fixed bool) {
	if fixed {
		i.noteDisplaced(ctx, p, a, r.name)
	}
	i.forgetDisplaced(ctx, r.name, p.Prefix)
	p.leases.ForgetAddress(ctx, a)
	i.forgetInRemovedNetworks(ctx, p, a)
	i.bind(ctx, p, a, r)
	i.clients.Leased(ctx, p.Pool, leases.NameOf(key), a)
	i.dhcp.Wake()
}

// lanRecords is the input of the DHCP rules for one request, with what it takes to carry their steps out.
type lanRecords struct {
	dhcprules.Records
	idle    []idleLease
	denials map[netip.Addr]error // for each address that the request cannot have, the reason
}

// poolsBeside returns the pools that lease from the same servers as p, and p itself.
func (i *IPAM) poolsBeside(p *pool) []*pool {
	return i.poolsWhere(func(k space.Pool) bool {
		return k.DHCP() != "" && k.Prefix.Overlaps(p.Prefix) && i.dhcp.SameLink(k.DHCP(), p.DHCP())
	})
}

// readLAN reads the records of all networks on a request's LAN.
func (i *IPAM) readLAN(ctx context.Context, q *leaseRequest) lanRecords {
	p := q.pool
	lan := lanRecords{idle: i.idleLeasesBeside(ctx, p, q.rules.Client), denials: map[netip.Addr]error{}}
	for n, l := range lan.idle {
		if l.Key == q.record.Key { // a request for a static address has no client
			lan.idle[n].OtherIdentity = i.dhcp.GrantedToOther(l.Record, i.expectedIdentity(q, l.Record))
		}
	}
	lan.Idle = rulesOf(lan.idle)
	lan.Static = q.static
	lan.InUse = map[netip.Addr]bool{}
	lan.OfOthers = map[netip.Addr]bool{}
	for _, other := range i.poolsBeside(p) {
		lan.addHolders(other, q)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	lan.Fallback = p.Options.FallbackRange(p.Prefix)
	lan.FallbackRefuses = p.Options.Raw[options.Fallback] == "refuse"
	switch {
	case errors.Is(q.failure, errMaybeIgnored):
		lan.Outage = dhcprules.PossibleOutage
	case q.failure != nil:
		lan.Outage = dhcprules.KnownOutage
	}
	return lan
}

// addHolders adds the addresses that other containers have in a pool: by reservation, by pin, or because they run.
func (lan *lanRecords) addHolders(p *pool, q *leaseRequest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for owner, r := range p.Reservations() {
		mayBeOwner := q.name == "" && r.Addr == q.want && p == q.pool
		if owner != q.name && r.Addr != q.rules.Reserved && !mayBeOwner {
			lan.OfOthers[r.Addr] = true
			lan.denials[r.Addr] = p.reservedError(r.Addr, owner)
		}
	}
	for a, pin := range p.pins.In(p.Pool) {
		// A pin's name counts once Docker has sent it: before Docker 29, the container may have been renamed unseen.
		otherName := q.name != "" && q.name != pin.Name && p.At(a).Name == pin.Name
		if a != q.rules.Fixed() || otherName {
			lan.OfOthers[a] = true
			lan.denials[a] = fmt.Errorf("address %s of pool %s is pinned for %s; "+
				errtext.ChooseAnother+", or run `weft address forget %[1]s`", a, p.Prefix, pin.Name)
		}
	}
	switch a := q.rules.Fixed(); {
	case p.IsGateway(a):
		lan.InUse[a] = true
		lan.denials[a] = fmt.Errorf("address %s is the gateway of pool %s; "+errtext.ChooseAnother, a, p.Prefix)
	case p != q.pool && p.Prefix.Contains(a) && p.Taken(a) && p.leases.At(a) == nil && p.busy[a] == nil:
		// A static address has no lease. The request's own pool refuses it when it is assigned.
		lan.InUse[a] = true
		lan.denials[a] = fmt.Errorf("address %s of pool %s is in use in another network on %s; "+errtext.ChooseAnother, a, p.Prefix, p.DHCP())
	}
	for _, l := range p.leases.All() {
		if a := l.Lease.Address.Addr(); p.busy[a] == nil && !lan.OfOthers[a] { // a busy address may be about to be free
			lan.InUse[a] = true
			lan.denials[a] = inUseError{p.Prefix, l.Record}
		}
	}
}

// inUseError says that a running container has leased the requested address.
type inUseError struct {
	pool  netip.Prefix
	lease leases.Record
}

func (e inUseError) Error() string {
	return fmt.Sprintf("address %s of pool %s: %s has it; "+
		errtext.ChooseAnother+", or remove that container first", e.lease.Lease.Address.Addr(), e.pool, e.lease.Who())
}

// idleAmong returns the idle leases that a step names.
func (lan lanRecords) idleAmong(named []dhcprules.IdleLease) []idleLease {
	return slices.DeleteFunc(slices.Clone(lan.idle), func(l idleLease) bool { return !slices.Contains(named, l.IdleLease) })
}
