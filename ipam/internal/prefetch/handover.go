package prefetch

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	// HandoverTime is how long a request waits for another host's spare address. That host hears of it within
	// SyncInterval and minPollPause.
	HandoverTime = 7 * time.Second
	retryPause   = 500 * time.Millisecond // the pause between two attempts to allocate such an address
	minPollPause = time.Second            // keeps a busy host from polling in every sync round
)

// pendingError is a refusal that may not last: the server is asking the host that has the address.
type pendingError struct{ error }

// GetStatic is like Get, for a request that no other address will satisfy. If another host has the address, it waits
// for that host's decision.
func (p *Pool) GetStatic(ctx context.Context, want netip.Addr) error {
	waiting, cancel := context.WithTimeout(ctx, p.client.HandoverTime)
	defer cancel()
	for {
		err := p.Get(ctx, want)
		if !errors.As(err, new(pendingError)) {
			return err
		}
		select {
		case <-time.After(retryPause):
		case <-waiting.Done():
			return err
		}
	}
}

// yieldSparesLocked polls the server for addresses that other hosts want, and releases those that are spare. The next
// poll tells the server that this host keeps the others; callLock is held.
func (p *Pool) yieldSparesLocked(ctx context.Context) error {
	now := p.client.Now()
	if st := p.snapshot(); !st.handover || now.Sub(st.polled) < minPollPause {
		return nil
	}
	p.note(func(st *state) { st.polled = now })
	for range 2 { // the second poll delivers the decision
		wanted, err := p.callServerLocked(ctx, ipamapi.Wanted, ipamapi.Request{})
		if err != nil {
			return err
		}
		if len(wanted.Addresses) == 0 {
			break
		}
		if err := p.yieldLocked(ctx, wanted.Addresses); err != nil {
			return err
		}
	}
	return nil
}

// yieldLocked releases those of the wanted addresses that are spare; callLock is held.
func (p *Pool) yieldLocked(ctx context.Context, wanted []netip.Addr) error {
	spares, _, _ := p.unused()
	spares = slices.DeleteFunc(spares, func(a netip.Addr) bool { return !slices.Contains(wanted, a) })
	for _, a := range spares {
		if err := p.retireLocked(ctx, a); err != nil {
			return err
		}
	}
	// Replace the spares first. Afterwards, the server would grant the same addresses again.
	for p.lacksSpare() {
		if p.addSpareLocked(ctx) != nil { // the next sync round reports the error
			break
		}
	}
	for _, a := range spares {
		if !p.snapshot().Grants[a].Back { // a container got the address first
			continue
		}
		if err := p.releaseAddressLocked(ctx, a); err != nil {
			return err
		}
	}
	return nil
}
