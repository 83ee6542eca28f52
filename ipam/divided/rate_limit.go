package divided

import (
	"context"
	"time"
)

// Every release answers at most 4 questions of one host at a time and 64 a second, and drops the others. After a boot,
// all networks of a host ask at once. So questions to one host take turns.
const (
	// maxInFlight leaves room for a question that the other host still counts although its answer has arrived.
	maxInFlight = 3
	// maxTransferRequests is how many of these may ask for addresses. Before the other host gives any, it may have to ask this
	// one what it knows, and both need a turn for that.
	maxTransferRequests = 2
	askEvery            = time.Second / 48
	maxBurst            = 12 // without waiting for askEvery
)

// limiter are those of the questions to one host.
type limiter struct {
	all, transfers chan struct{} // hold a token for each question
	next           time.Time     // of the next question; the mutex of [Host] guards it
}

// ask asks another host as soon as it is this question's turn. gift: it asks for addresses.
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
	select {
	case <-time.After(wait):
		return s.Peers.Ask(ctx, host, question)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
