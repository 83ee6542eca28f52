package divided

import (
	"context"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

// Every release of weft serves at most 4 requests of one host at a time and 64 per second, and drops the rest. After a
// boot, all networks of a host send requests at once. So the requests to each host are rate-limited.
const (
	// maxInFlight limits the concurrent requests to one host. It leaves room for a request that the other host still
	// counts although its response has arrived.
	maxInFlight = 3
	// maxTransferRequests is how many of the concurrent requests may be for addresses. Before the other host transfers
	// any, it may have to compare its map with this host's, which needs a free slot on both sides.
	maxTransferRequests = 2
	askEvery            = time.Second / 48
	maxBurst            = 12 // the number of requests that may be sent without waiting for askEvery
)

// limiter limits the rate and concurrency of the requests to one host.
type limiter struct {
	all, transfers chan struct{} // each channel holds one token per request in flight
	next           time.Time     // the earliest time of the next request; the mutex of [Manager] guards it
}

// ask sends a request to another host as soon as the rate limit allows. forTransfer means that the request is for
// addresses.
func (m *Manager) ask(ctx context.Context, host string, request []byte, forTransfer bool) (response []byte, err error) {
	m.mu.Lock()
	t := m.limiters[host]
	if t == nil {
		t = &limiter{all: make(chan struct{}, maxInFlight), transfers: make(chan struct{}, maxTransferRequests)}
		m.limiters[host] = t
	}
	m.mu.Unlock()
	if forTransfer {
		if err := hold(ctx, t.transfers); err != nil {
			return nil, err
		}
		defer func() { <-t.transfers }()
	}
	if err := hold(ctx, t.all); err != nil {
		return nil, err
	}
	defer func() { <-t.all }()
	m.mu.Lock()
	if first := time.Now().Add(-maxBurst * askEvery); t.next.Before(first) {
		t.next = first
	}
	wait := time.Until(t.next)
	t.next = t.next.Add(askEvery)
	m.mu.Unlock()
	if !supervise.Sleep(ctx, wait) {
		return nil, ctx.Err()
	}
	return m.Peers.Ask(ctx, host, request)
}
