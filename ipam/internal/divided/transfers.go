package divided

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/blocks"
)

// ErrNoneLeft means that this host owns no address that may be chosen.
var ErrNoneLeft = errors.New("no free address left")

// NotOwnedError rejects an address that another host may assign.
type NotOwnedError struct{ Addr netip.Addr }

func (e *NotOwnedError) Error() string {
	return fmt.Sprintf("address %s is in the block of another host", e.Addr)
}

// First obtains addresses from other hosts if this host has none, so that it can start containers while they are down.
// If sub is valid, the addresses lie in it. First ignores a failure; the next request reports it.
func (l *Ledger) First(ctx context.Context, sub netip.Prefix) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	if len(l.Map().Of(l.host)) == 0 {
		_ = l.More(ctx, sub, false)
	}
}

// ErrAuxiliary means that the owner of an address has it as an --aux-address.
var ErrAuxiliary = errors.New(refusedAuxiliary)

// Get obtains one address from its owner. auxiliary means that the address may be an --aux-address on this host. Get
// then retries for a while, because an owner that is still creating the same network cannot yet tell that it has the
// same --aux-address.
func (l *Ledger) Get(ctx context.Context, a netip.Addr, auxiliary bool) error {
	err := l.obtain(ctx, request{Want: a})
	for start := time.Now(); auxiliary && err != nil && !errors.Is(err, ErrAuxiliary) && time.Since(start) < l.in.Hello && supervise.Sleep(ctx, askPause); {
		err = l.obtain(ctx, request{Want: a})
	}
	return err
}

// More obtains more addresses, inside sub if that is valid. If no host has any to spare, it obtains one that a host
// keeps for a generated name within its share. If withBound is set, other hosts may give addresses of any name.
func (l *Ledger) More(ctx context.Context, sub netip.Prefix, withBound bool) error {
	q := request{Sub: sub}
	if withBound {
		q.Bound = true
		q.Most = 1 // each further address could cost a name its own
	} else {
		q.Generated = true
		q.Most = max(l.Map().Share(l.host), l.fairShare(l.requestedRange(q)))
	}
	return l.obtain(ctx, q)
}

// obtain gets addresses from other hosts, and returns an error that says why none gave any.
func (l *Ledger) obtain(ctx context.Context, q request) error {
	before := l.state().Map.Of(l.host)
	got := func(m blocks.Map) bool {
		if q.Want.IsValid() {
			return l.Owns(q.Want) // the saved map is not enough: a transfer to another host may still be being written
		}
		return !slices.Equal(m.Of(l.host), before) // new blocks count even if another request obtained them
	}
	start := time.Now()
	if err := hold(ctx, l.asking); err != nil {
		return fmt.Errorf("wait for an earlier request for addresses to other hosts: %w", err)
	}
	defer func() { <-l.asking }()
	if l.asked.at.After(start) && reflect.DeepEqual(l.asked.of, q) && !got(l.state().Map) {
		return l.asked.err
	}
	err := l.askForSpareFirstLocked(ctx, q, got, false)
	for errors.Is(err, ErrUnreachable) && time.Since(start) < l.in.Hello && supervise.Sleep(ctx, askPause) {
		err = l.askForSpareFirstLocked(ctx, q, got, true)
	}
	if ctx.Err() == nil {
		l.asked = outcome{q, time.Now(), err}
	}
	return err
}

// askForSpareFirstLocked is like askOwnersLocked, but sends the field Generated only after a request without it has
// brought nothing. l.asking is held.
func (l *Ledger) askForSpareFirstLocked(ctx context.Context, q request, got func(blocks.Map) bool, again bool) error {
	onlySpare := q
	onlySpare.Generated = false
	err := l.askOwnersLocked(ctx, onlySpare, got, again)
	if err == nil || !q.Generated || ctx.Err() != nil {
		return err
	}
	q.Most = 1
	return l.askOwnersLocked(ctx, q, got, again)
}

// ErrUnreachable means that a member of the cluster did not respond. It may have transferred addresses all the same.
var ErrUnreachable = errors.New("try again")

// awayError is the failure of a request in which an owner of the requested range did not say that it has none to spare.
type awayError struct{ error }

// OwnerAway reports whether an error of [Ledger.More] leaves open that another host has free addresses.
func OwnerAway(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.As(err, new(awayError))
}

// askOwnersLocked sends the request to one host after the other, until this host has received addresses. again means
// that the previous attempt got no response. l.asking is held.
func (l *Ledger) askOwnersLocked(ctx context.Context, q request, got func(blocks.Map) bool, again bool) error {
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	var refused, absent []string
	asked, announced, unreachable := map[string]bool{}, false, false
	// full has the blocks of each host at the time that it had none to spare.
	full := map[string][]netipx.IPRange{}
	// withoutMap has the hosts that have responded without a map. One that has just adopted this space does so once.
	withoutMap := map[string]bool{}
	// The limit allows three rounds for each host: the first request, one to a new owner that the host names, and
	// another request after the host has gained blocks.
	maxRounds := 3 * (len(hosts) + len(l.state().Map.Names) + 1)
	for range maxRounds {
		m := l.state().Map
		if got(m) {
			return nil
		}
		for id, had := range full {
			if gained(had, m.Of(id)) { // the host has new blocks, for example from a host that left
				delete(full, id)
				delete(asked, id)
			}
		}
		if owner := m.Owner(q.Want); q.Want.IsValid() && owner == "" {
			return errors.New("it is or was a gateway")
		} else if q.Want.IsValid() && owner == l.host {
			return errors.New("this host is transferring it to another host; try again")
		}
		later := maps.Clone(l.unreachable)
		maps.Copy(later, asked)
		id := m.NextOwner(l.host, q.Want, later)
		if id == "" {
			id = m.NextOwner(l.host, q.Want, asked)
		}
		if id != "" && !l.ownsInRange(m, id, q) {
			asked[id], full[id] = true, m.Of(id)
			continue
		}
		if hosts[id] == "" && !announced { // other hosts may know of later transfers
			announced = true
			_ = l.announce(ctx, announceFanout) // if the announcement fails, continue with the known map
			continue
		}
		if id == "" {
			break
		}
		asked[id] = true
		if hosts[id] == "" {
			refused, absent = append(refused, m.Name(id)+" does not answer"), append(absent, m.Name(id))
			unreachable = unreachable || again && q.Want.IsValid() // the owner may have transferred the address before it became unreachable
			continue
		}
		a, err := l.askHost(ctx, id, q)
		if ctx.Err() != nil {
			return fmt.Errorf("host %s has not answered in time; %w", m.Name(id), ErrUnreachable)
		}
		delete(l.unreachable, id)
		if err != nil {
			l.unreachable[id], a.Refused, unreachable = true, "does not answer", true
		}
		if a.Map == nil && a.Refused == "" {
			if withoutMap[id] {
				a.Refused = refusedLostRecord
			}
			withoutMap[id] = true
		}
		if a.Refused == refusedAuxiliary {
			return fmt.Errorf("host %s %w; "+errtext.ChooseAnother+" address", m.Name(id), ErrAuxiliary)
		}
		if a.Refused == refusedFull {
			full[id] = m.Of(id)
		}
		if a.Refused == "" {
			delete(asked, id) // the host reported an earlier transfer or a new owner, so it may be queried again
		} else if why := m.Name(id) + " " + a.Refused; !slices.Contains(refused, why) {
			refused = append(refused, why)
		}
	}
	away := !q.Want.IsValid() && l.mayHaveSpare(q, full)
	remedy := "remove a container, or create the network with a larger --subnet"
	switch {
	case len(refused) == 0 && away:
		return awayError{errors.New("the other hosts cannot tell yet which addresses are free; try again")}
	case len(refused) == 0:
		return errors.New(remedy)
	case unreachable:
		return fmt.Errorf("host %s; %w", strings.Join(refused, ", host "), ErrUnreachable)
	case q.Want.IsValid() && len(l.state().Map.Blocks)+2 > maxSingles: // a single address can cut a block in three
		remedy = errtext.ChooseAnother + " address, or create the network on this host again, with an --ip-range around those that its containers request"
	case q.Want.IsValid():
		remedy = errtext.ChooseAnother + " address"
	case len(absent) > 0:
		remedy = fmt.Sprintf("start host %s, or, if it will never return, run `weft address takeover %s`",
			strings.Join(absent, " or "), strings.Join(absent, " "))
	case away:
		remedy = "try again"
	}
	err = fmt.Errorf("host %s; %s", strings.Join(refused, ", host "), remedy)
	if away {
		return awayError{err}
	}
	return err
}

// mayHaveSpare reports whether another owner in the requested range is missing from full, the hosts without addresses to spare.
func (l *Ledger) mayHaveSpare(q request, full map[string][]netipx.IPRange) bool {
	m := l.state().Map
	return slices.ContainsFunc(m.Blocks, func(b blocks.Block) bool {
		_, isFull := full[b.Host]
		return b.Host != "" && b.Host != l.host && !isFull && l.ownsInRange(m, b.Host, q)
	})
}

// ownsInRange reports whether a host has blocks in the requested range.
func (l *Ledger) ownsInRange(m blocks.Map, host string, q request) bool {
	return slices.ContainsFunc(m.Of(host), l.requestedRange(q).Overlaps)
}

// requestedRange returns the range in which a request for more addresses wants them.
func (l *Ledger) requestedRange(q request) netipx.IPRange {
	if q.Sub.IsValid() {
		return netipx.RangeOfPrefix(q.Sub)
	}
	return netipx.RangeOfPrefix(l.key.Prefix)
}

// gained reports whether the ranges in now contain an address that those in had do not.
func gained(had, now []netipx.IPRange) bool {
	var news netipx.IPSetBuilder
	for _, r := range now {
		news.AddRange(r)
	}
	for _, r := range had {
		news.RemoveRange(r)
	}
	set, err := news.IPSet()
	return err == nil && len(set.Ranges()) > 0
}

// transfer gives addresses of this host to the requesting host.
func (l *Ledger) transfer(ctx context.Context, to string, q request) error {
	var lost []allocator.Binding
	var of *served
	share := l.fairShare(l.requestedRange(q))
	err := l.change(ctx, func(h *ledgerRecord) error {
		if q.Map != nil && !slices.Equal(h.Map.Of(to), q.Map.Of(to)) {
			return nil // the requester has not seen an earlier transfer yet
		}
		r, err := l.spareLocked(h, to, q, share)
		if err != nil {
			return err
		}
		if h.Map, err = h.Map.Give(l.host, to, q.Name, r); err != nil {
			return err
		}
		l.news = true
		if of = l.pool; of != nil {
			for _, b := range of.Bindings() {
				if r.Contains(b.Address) {
					lost = append(lost, of.Unbind(b.Address)...)
				}
			}
		}
		return nil
	})
	if len(lost) > 0 {
		of.Forget(ctx, lost)
	}
	return err
}

// spareLocked returns the addresses to give to a host. share is this host's fair share of the requested range. The pool
// and the ledger are locked.
func (l *Ledger) spareLocked(h *ledgerRecord, to string, q request, share uint64) (r netipx.IPRange, err error) {
	if a := q.Want; a.IsValid() {
		switch {
		case h.Map.Owner(a) == "":
			return r, refusal("has or had it as a gateway")
		case h.Map.Owner(a) != l.host:
			return r, refusal("has just given it to another host")
		case l.pool == nil || h.Left:
		case l.pool.Taken(a):
			return r, refusal("uses it")
		case l.pool.config.Added[l.pool.ReservedFor(a)].Addr == a:
			return r, refusal("has reserved it for " + l.pool.ReservedFor(a))
		}
		r = netipx.IPRangeFrom(a, a)
		if m, err := h.Map.Give(l.host, to, q.Name, r); err == nil && len(m.Blocks) <= maxSingles {
			return r, nil
		}
		r, ok := h.Map.Between(l.host, to, a, l.usedLocked(h, true))
		if !ok {
			return r, refusal("gives no single addresses: the space is divided into too many blocks")
		}
		return r, nil
	}
	r, ok := h.Map.Spare(l.host, l.requestedRange(q), l.usedLocked(h, !q.Bound), q.Most)
	if !ok {
		r, ok = l.spareOfGeneratedNamesLocked(h, q, share)
	}
	if !ok {
		return r, refusal(refusedFull)
	}
	return r, nil
}

// sole reports whether no other host owns blocks.
func sole(m blocks.Map, host string) bool { return m.NextOwner(host, netip.Addr{}, nil) == "" }
