package ledger

import (
	"context"
	"errors"
	"net/netip"
	"sync"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// creation is a call that needs a new address record. The network's allocation lock guards its result.
type creation struct {
	request ipamapi.Request
	address netip.Addr
	err     error
}

func (c *creation) mark() Mark { return Mark{Host: c.request.Host, Key: c.request.Key} }

// allocate creates the record of the requested address, or of the next free one.
func (l *Ledger) allocate(ctx context.Context, n Network, q ipamapi.Request) (netip.Addr, error) {
	own := &creation{request: q}
	l.creations.add(n.id(), own)
	defer l.creations.remove(n.id(), own)
	limit := 1
	if _, ok := l.system.(BatchCreator); ok {
		limit = maxBatch
	}
	err := l.allocation.do(ctx, n.id(), func() error {
		l.createAll(ctx, n, l.creations.take(n.id(), own, limit))
		return own.err
	})
	if err != nil {
		return netip.Addr{}, err
	}
	return own.address, nil
}

// createAll creates the requested addresses side by side, and then the next free ones; the allocation lock is held.
func (l *Ledger) createAll(ctx context.Context, n Network, batch []*creation) {
	var nextFree []*creation
	var addresses locks
	var requested sync.WaitGroup
	for _, c := range batch {
		if !c.request.Address.IsValid() {
			nextFree = append(nextFree, c)
			continue
		}
		requested.Go(func() {
			c.err = addresses.do(ctx, c.request.Address.String(), func() error { return l.createRequested(ctx, c) })
		})
	}
	requested.Wait()
	if system, ok := l.system.(BatchCreator); ok && len(nextFree) > 1 {
		l.createTogether(ctx, system, n, nextFree)
		return
	}
	for _, c := range nextFree {
		c.address, c.err = l.system.CreateAddress(ctx, n, c.mark(), c.request)
	}
}

// createRequested creates an address, unless it was taken or its network was deleted while the call waited.
func (l *Ledger) createRequested(ctx context.Context, c *creation) error {
	q := c.request
	return l.withNetwork(ctx, q.Network, noNetwork(q), func(n Network) error {
		found, err := l.system.At(ctx, n, q.Address)
		if err != nil {
			return err
		}
		if len(found) > 0 {
			return server.Refuse("address %s is not free in %s: it was just taken", q.Address, n.Subnet)
		}
		c.address, err = l.system.CreateAddress(ctx, n, c.mark(), q)
		return err
	})
}

// createTogether creates the next free addresses in one request. If that is refused, each call tries alone: the
// network may have room for some, or only one host's options may be wrong.
func (l *Ledger) createTogether(ctx context.Context, system BatchCreator, n Network, batch []*creation) {
	var requests []ipamapi.Request
	for _, c := range batch {
		requests = append(requests, c.request)
	}
	addresses, err := system.CreateAddresses(ctx, n, requests)
	for i, c := range batch {
		switch {
		case err == nil:
			c.address = addresses[i]
		case errors.As(err, new(server.Refusal)):
			c.address, c.err = l.createIfMissing(ctx, n, c)
		default:
			c.err = err
		}
	}
}

// createIfMissing creates the next free address, unless a refused batch has left one for the call.
func (l *Ledger) createIfMissing(ctx context.Context, n Network, c *creation) (netip.Addr, error) {
	found, err := l.marked(ctx, n, c.mark())
	if err != nil {
		return netip.Addr{}, err
	}
	if len(found) > 0 {
		return found[0].Addr, nil
	}
	return l.system.CreateAddress(ctx, n, c.mark(), c.request)
}
