package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/clock"
)

// waits is how long each attempt waits for a reply: 8 s in all, because the engine's call ends after 10 s. A server
// that pings an address before it offers it is silent for up to 3 s.
var waits = []time.Duration{1500 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second}

// busyFactor is the factor by which the total time may grow if the server replies to other clients meanwhile. By
// default, dnsmasq pings new addresses one after the other for 3 s each, up to 6 of them, and replies to nobody during
// that time.
const busyFactor = 3

// exchange is one DHCP transaction on a link: the socket, the request and its replies.
type exchange struct {
	client  *Client
	ctx     context.Context
	cancel  context.CancelFunc
	stop    func() bool // stop cancels the callback that interrupts a receive when the context ends
	link    string
	within  netip.Prefix
	waits   []time.Duration
	started time.Time
	end     time.Time // the deadline, which is extended while the server is busy
	conn    *socket
	senders []sender // the preferred one first
	probe   bool     // see Identity.Probe
	running bool     // see Identity.Running
	attempt int      // the number of times that the current request was repeated
	ignored string   // a description of the last unsuitable reply, and why it was ignored
	heard   []Server // the servers that have made an offer
}

// open creates an exchange, in the calling thread's network namespace. patient means that it waits
// for a link that is not usable yet.
func (c *Client) open(ctx context.Context, link string, s Identity, within netip.Prefix, patient bool) (*exchange, error) {
	x := &exchange{client: c, link: link, within: within, waits: c.waits, probe: s.Probe, running: s.Running}
	if x.waits == nil {
		x.waits = waits
	}
	var all time.Duration
	for _, w := range x.waits {
		all += w
	}
	most := busyFactor * all
	if s.Patience > 0 {
		all, most = s.Patience, s.Patience
	}
	err := s.check()
	if err == nil {
		s.DUID = slices.Clone(s.DUID)
		err = x.dial(ctx, s, all, patient)
	}
	if err != nil {
		return nil, fmt.Errorf("DHCP on %s: %w", link, err)
	}
	x.senders = x.chooseSenders(s)
	x.started = time.Now()
	x.end = x.started.Add(all)
	ctx, x.cancel = context.WithTimeout(ctx, most)
	x.ctx, x.stop = ctx, context.AfterFunc(ctx, x.conn.wake)
	return x, nil
}

// reopen creates an exchange for an existing lease.
func (c *Client) reopen(ctx context.Context, link string, s Identity, l Lease) (*exchange, error) {
	if !l.Address.IsValid() || l.Address.Addr().Is4() != l.Server.IsValid() {
		return nil, fmt.Errorf("DHCP on %s: not a lease: it needs an address and a server", link)
	}
	return c.open(ctx, link, s, l.Address, false)
}

func (x *exchange) close() {
	x.stop()
	x.cancel()
	x.conn.close()
}

// roundTrip sends a request up to three times, or more often to a busy server, until accept accepts a reply or the time
// runs out. accept reports whether a reply is final. If it is not, but accept returned an error, that error is the
// result unless a better reply arrives before the next attempt.
func (x *exchange) roundTrip(k kind, about Lease, accept func(serverReply) (bool, error)) (Lease, error) {
	first := clock.Now() // the lease time starts at the first attempt, because a reply may belong to any of them
	began := time.Now()
	for x.attempt = 0; ; x.attempt++ {
		wait := x.waits[min(x.attempt, len(x.waits)-1)]
		sentAt := time.Now()
		if !sentAt.Before(x.end) {
			if !x.client.servedSince(x.link, sentAt.Add(-wait)) {
				return Lease{}, x.timeoutError()
			}
			x.end = sentAt.Add(wait)
		}
		until := x.end
		if x.attempt < len(x.waits)-1 {
			pause := jitter(wait)
			if len(x.senders) > 1 && x.attempt == fallbackAttempt-1 {
				pause = x.fallbackDelay() - sentAt.Sub(began)
			}
			until = sentAt.Add(min(pause, x.end.Sub(sentAt)/2)) // wait at most half the remaining time, to leave time for the request
		}
		if err := x.conn.until(x.ctx, until); err != nil {
			return Lease{}, x.timeoutError()
		}
		if err := x.avoidPingCheck(k, about); err != nil {
			return Lease{}, err
		}
		if err := x.send(x.activeSenders(), k, about); err != nil {
			return Lease{}, err
		}
		var pending error
		for {
			a, err := x.receive()
			if errors.Is(err, errTimeout) {
				break
			}
			if err != nil {
				return Lease{}, fmt.Errorf("DHCP on %s: %w", x.link, err)
			}
			if a.verdict == offered {
				x.noteServer(a.lease)
			}
			done, err := accept(a)
			if done {
				a.lease.Granted = first
				x.client.serves(x.link)
				x.preferSender(a.sender)
				return a.lease, err
			}
			if pending != nil || err == nil {
				continue
			}
			pending = err
			if a.sender > 0 && time.Until(until) > x.waits[0] {
				// Wait as briefly as in a first attempt, so that the caller has time to request another address.
				if err := x.conn.until(x.ctx, time.Now().Add(x.waits[0])); err != nil {
					return Lease{}, pending
				}
			}
			x.preferSender(a.sender)
		}
		if pending != nil {
			return Lease{}, pending
		}
	}
}

// jitter returns a random duration from 3/4 to 5/4 of d, so that clients that send at the same time do not also
// retransmit at the same time (RFC 2131, 4.1; RFC 8415, 15).
func jitter(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

func (c *Client) serves(link string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.served == nil {
		c.served = map[string]time.Time{}
	}
	c.served[link] = time.Now()
}

func (c *Client) servedSince(link string, t time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served[link].After(t)
}

func (x *exchange) send(senders []sender, k kind, about Lease) error {
	for _, s := range senders {
		if err := x.conn.send(s.source, s.compose(k, about, time.Since(x.started))); err != nil {
			return fmt.Errorf("DHCP on %s: %w", x.link, err)
		}
	}
	return nil
}

// errNotOurs marks a message that is not a reply to this client.
var errNotOurs = errors.New("not an answer to this client")

// receive waits for a usable reply.
func (x *exchange) receive() (serverReply, error) {
	for {
		b, err := x.conn.receive()
		if err != nil {
			return serverReply{}, err
		}
		a, err := x.parse(b)
		if err == nil {
			return a, nil
		}
		if !errors.Is(err, errNotOurs) {
			by := ""
			if a.lease.Server.IsValid() {
				by = " of server " + a.lease.Server.String()
			}
			x.ignored = fmt.Sprintf("an answer%s: %v", by, err)
		}
	}
}

// parse parses a reply to any of the senders.
func (x *exchange) parse(message []byte) (serverReply, error) {
	for i, s := range x.senders {
		a, err := s.read(message, x.within.Bits())
		if !errors.Is(err, errNotOurs) {
			a.sender = i
			return a, err
		}
	}
	return serverReply{}, errNotOurs
}
