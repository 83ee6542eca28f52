package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// waits is how long each attempt waits for an answer: 8 s in all, because the engine's call ends
// after 10 s. A server that pings an address before it offers it is silent for up to 3 s.
var waits = []time.Duration{1500 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second}

// busy is the factor by which the total time may grow if the server answers other clients meanwhile. By default,
// dnsmasq pings new addresses one after the other for 3 s each, up to 6 of them, and answers nobody during that time.
const busy = 3

// exchange is one use of a link: the socket, the request and its answers.
type exchange struct {
	client  *Client
	ctx     context.Context
	cancel  context.CancelFunc
	stop    func() bool // cancels the wake-up of a receive at the end of the context
	link    string
	within  netip.Prefix
	waits   []time.Duration
	started time.Time
	end     time.Time // extended while the server is busy
	conn    *socket
	codec   codec
	attempt int    // the number of times that the current request was repeated
	ignored string // the last unsuitable answer, and the reason
}

// open creates an exchange, in the calling thread's network namespace. patient means that it waits
// for a link that is not usable yet.
func (c *Client) open(ctx context.Context, link string, s Identity, within netip.Prefix, patient bool) (*exchange, error) {
	x := &exchange{client: c, link: link, within: within, waits: c.waits}
	if x.waits == nil {
		x.waits = waits
	}
	var all time.Duration
	for _, w := range x.waits {
		all += w
	}
	most := busy * all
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

// ask sends a request up to three times, or more often to a busy server, until take accepts an answer or the time runs
// out. take reports whether an answer is final. If it is not, but take returned an error, that is the result unless a
// better answer arrives before the next attempt.
func (x *exchange) ask(k kind, about Lease, take func(answer) (bool, error)) (Lease, error) {
	first := time.Now().UTC() // an answer may belong to any of the attempts
	for x.attempt = 0; ; x.attempt++ {
		wait := x.waits[min(x.attempt, len(x.waits)-1)]
		asked := time.Now()
		if !asked.Before(x.end) {
			if !x.client.servedSince(x.link, asked.Add(-wait)) {
				return Lease{}, x.timeoutError()
			}
			x.end = asked.Add(wait)
		}
		until := x.end
		if x.attempt < len(x.waits)-1 {
			until = asked.Add(min(around(wait), x.end.Sub(asked)/2)) // a short timeout must cover offer and request
		}
		if err := x.conn.until(x.ctx, until); err != nil {
			return Lease{}, x.timeoutError()
		}
		if err := x.send(k, about); err != nil {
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
			done, err := take(a)
			if done {
				a.lease.Granted = first
				x.client.serves(x.link)
				return a.lease, err
			}
			if pending == nil {
				pending = err
			}
		}
		if pending != nil {
			return Lease{}, pending
		}
	}
}

// around returns a random duration from 3/4 to 5/4 of d, so that clients that ask at the same time do not also ask
// again at the same time (RFC 2131, 4.1; RFC 8415, 15).
func around(d time.Duration) time.Duration { return d*3/4 + rand.N(d/2+1) }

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

func (x *exchange) send(k kind, about Lease) error {
	if err := x.conn.send(x.codec.compose(k, about, time.Since(x.started))); err != nil {
		return fmt.Errorf("DHCP on %s: %w", x.link, err)
	}
	return nil
}

// errNotOurs marks a message that is not an answer to this client.
var errNotOurs = errors.New("not an answer to this client")

// receive waits for a usable answer.
func (x *exchange) receive() (answer, error) {
	for {
		b, err := x.conn.receive()
		if err != nil {
			return answer{}, err
		}
		a, err := x.codec.read(b, x.within.Bits())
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
