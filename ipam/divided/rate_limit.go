package divided

import (
	"context"
	"time"

	"github.com/weftnet/weft/internal/loops"
)

// Every release answers at most 4 questions of one host at a time and 64 a second, and drops the others. After a boot,
// all networks of a host ask at once. So the questions to each host are rate-limited.
const (
	// maxInFlight leaves room for a question that the other host still counts although its answer has arrived.
	maxInFlight = 3
	// maxTransferRequests is how many of these may ask for addresses. Before the other host transfers any, it may have
	// to compare its map with this host's, which needs a free slot on both sides.
	maxTransferRequests = 2
	askEvery            = time.Second / 48
	maxBurst            = 12 // without waiting for askEvery
)

// limiter limits the rate and concurrency of the questions to one host.
type limiter struct {
	all, transfers chan struct{} // hold a token for each question
	next           time.Time     // of the next question; the mutex of [Host] guards it
}

// ask sends a question to another host as soon as the rate limit allows. forTransfer means that it requests addresses.
func (s *Host) ask(ctx context.Context, host string, question []byte, forTransfer bool) (answer []byte, err error) {
	s.mu.Lock()
	t := s.limiters[host]
	if t == nil {
		t = &limiter{all: make(chan struct{}, maxInFlight), transfers: make(chan struct{}, maxTransferRequests)}
		s.limiters[host] = t
	}
	s.mu.Unlock()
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
	s.mu.Lock()
	if first := time.Now().Add(-maxBurst * askEvery); t.next.Before(first) {
		t.next = first
	}
	wait := time.Until(t.next)
	t.next = t.next.Add(askEvery)
	s.mu.Unlock()
	if !loops.Sleep(ctx, wait) {
		return nil, ctx.Err()
	}
	return s.Peers.Ask(ctx, host, question)
}
