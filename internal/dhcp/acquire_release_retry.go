package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// errNotYet is wrapped by link errors that may clear within seconds: at boot, network cards come up while weft starts.
var errNotYet = errors.New("the link is not usable yet")

// linkPoll is the time between checks of such a link.
const linkPoll = 50 * time.Millisecond

// Errors that callers distinguish. After ErrSilent, the same request may be repeated later. After
// ErrRefused, the address must no longer be relied on. Other errors come from this host: a link
// does not exist or is down.
var (
	ErrSilent  = errors.New("no DHCP server answered")
	ErrRefused = errors.New("refused by DHCP server")
)

// ErrNoOffer is returned by a caller that rejects an offer; see AcquireAfter.
var ErrNoOffer = errors.New("the DHCP server offers an address that it should know is taken")

// waits is how long each attempt waits for an answer: 8 s in all, because the engine's call ends
// after 10 s. A server that pings an address before it offers it is silent for up to 3 s.
var waits = []time.Duration{1500 * time.Millisecond, 2500 * time.Millisecond, 4 * time.Second}

// busy is the factor by which the total time may grow if the server answers other clients meanwhile. By default,
// dnsmasq pings new addresses one after the other for 3 s each, up to 6 of them, and answers nobody during that time.
const busy = 3

// rounds limits how many offers one call requests. A server may offer one address to many clients that ask at the same
// time, and only the first gets it. The pause between rounds is random, up to roundPause, which doubles each round up
// to 0.64 s.
const (
	rounds     = 12
	roundPause = 20 * time.Millisecond
)

// Identity describes the DHCP client that holds a lease, usually a container. Its IAID and DUID identify it to the
// server (RFC 4361): with the same ones, it gets the same address, whatever its MAC address.
type Identity struct {
	MAC  [6]byte
	IAID uint32 // of this client, unique on the host
	DUID []byte // of the host; see DUID
	Name string // host name for the server, converted to a DNS label; "" for none

	// ClientID replaces IAID and DUID as the identity for DHCPv4 servers, 2 to 255 bytes. With
	// ByMAC, the MAC address does (RFC 2132, 9.14).
	ClientID []byte `json:",omitempty"`
	ByMAC    bool   `json:",omitempty"`
	// Vendor is the vendor class (RFC 2132, 9.13), up to 255 bytes; DHCPv4 only.
	Vendor string `json:",omitempty"`
	// Register asks the server to register the name in the DNS (RFC 4702, RFC 4704).
	Register bool `json:",omitempty"`
	// Patience is the total wait for an answer; 0 means the default.
	Patience time.Duration `json:",omitempty"`
}

// DUID returns the DUID of a host with this UUID (RFC 6355).
func DUID(uuid [16]byte) []byte { return append([]byte{0, 4}, uuid[:]...) }

// check returns an error if the client does not fit into a message (RFC 8415, 11.1).
func (s *Identity) check() error {
	if s.MAC == [6]byte{} || s.MAC[0]&1 != 0 {
		return fmt.Errorf("%x: not a unicast MAC address", s.MAC)
	}
	if len(s.DUID) < 3 || len(s.DUID) > 130 {
		return fmt.Errorf("DUID of %d bytes: must have 3 to 130", len(s.DUID))
	}
	if n := len(s.ClientID); n == 1 || n > 255 || len(s.Vendor) > 255 {
		return fmt.Errorf("client identifier of %d bytes, vendor class of %d: must have 2 to 255, and at most 255", n, len(s.Vendor))
	}
	return nil
}

// label returns the name as a DNS label: swarm uses dots in names, Compose underscores. It returns
// "" if nothing remains.
func (s *Identity) label() string {
	l := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r + 'a' - 'A'
		}
		return '-'
	}, s.Name)
	l = strings.TrimLeft(l, "-")
	return strings.TrimRight(l[:min(len(l), 63)], "-")
}

// Client requests leases. The zero value is ready to use and safe for concurrent use. A host has
// one.
type Client struct {
	waits []time.Duration // nil: the default above; tests wait less

	mu     sync.Mutex
	served map[string]time.Time // when a client was last answered, by link
	first  map[string][]byte    // the preferred DHCPv6 server's DUID, by link
}

// Offer returns what a server would grant, without taking it: the subnet, router and options of a
// LAN. DHCPv6 (six) gives neither mask nor router, so the address then has 0 bits. Errors are as
// with Acquire.
func (c *Client) Offer(ctx context.Context, link string, s Identity, six bool) (Lease, error) {
	var within netip.Prefix
	if six {
		within = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	x, err := c.open(ctx, link, s, within, false)
	if err != nil {
		return Lease{}, err
	}
	defer x.close()
	return x.best(netip.Addr{})
}

// Acquire leases an address on a link of this host: want, unless that is the zero Addr, and only
// one in the prefix within, if that is valid. With an IPv6 prefix, it uses DHCPv6 and non-temporary
// addresses (IA_NA).
//
// It returns within 8 s, or within 24 s as long as a server answers other clients on that link, or within the client's
// patience, if set. Before that, a link that is down or has no carrier gets 8 s to come up. If a server offers another
// address than want, it has refused (ErrRefused). Other unsuitable answers are ignored; if no suitable one follows, the
// error is ErrSilent.
func (c *Client) Acquire(ctx context.Context, link string, s Identity, want netip.Addr, within netip.Prefix) (Lease, error) {
	return c.AcquireAfter(ctx, link, s, want, within, func(Lease) error { return nil })
}

// AcquireAfter is Acquire, but it calls first with the offer before it requests the address. The
// caller can then record the lease: the server considers the address leased before its answer
// arrives here. If first returns an error, nothing is leased, and with ErrNoOffer another offer is
// requested. first is called again with the next offer if a server refuses its own.
func (c *Client) AcquireAfter(ctx context.Context, link string, s Identity, want netip.Addr, within netip.Prefix, first func(Lease) error) (Lease, error) {
	if want.IsValid() && !within.Contains(want) && (within.IsValid() || want.Is6()) {
		return Lease{}, fmt.Errorf("DHCP on %s: the requested address %s is outside %s", link, want, within)
	}
	x, err := c.open(ctx, link, s, within, true)
	if err != nil {
		return Lease{}, err
	}
	defer x.close()
	tried := map[netip.Addr]bool{}
	for round := 1; ; round++ {
		offer, err := x.best(want)
		if err != nil {
			return Lease{}, err
		}
		var l Lease
		if err = first(offer); err == nil {
			l, err = x.ask(request, offer, x.answerTo(offer, true))
		}
		a := offer.Address.Addr()
		switch {
		case !errors.Is(err, ErrRefused) && !errors.Is(err, ErrNoOffer), round == rounds:
			return l, err
		case tried[a] && errors.Is(err, ErrRefused):
			return l, fmt.Errorf("%w (it has offered %s twice, and refused it both times: see its log)", err, a)
		case tried[a], !x.sleep(rand.N(roundPause << min(round-1, 5))):
			return l, err
		}
		tried[a] = true
	}
}

// sleep waits, and reports whether there is time left.
func (x *exchange) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-x.ctx.Done():
		return false
	}
}

// Extend requests more time for a lease: at T1, again until its end, and after a restart. Before
// T2, only the server that granted the lease may answer; after T2, any server may. The answer may
// differ in everything but the address. After ErrRefused, the lease has ended. After other errors,
// it is valid until its end.
func (c *Client) Extend(ctx context.Context, link string, s Identity, l Lease) (Lease, error) {
	x, err := c.reopen(ctx, link, s, l)
	if err != nil {
		return Lease{}, err
	}
	defer x.close()
	if time.Since(l.Granted) < l.Rebind {
		return x.ask(renew, l, x.answerTo(l, true))
	}
	return x.ask(rebind, l, x.answerTo(l, false))
}

// Release returns a lease to its server. Over IPv4, servers do not confirm that. Over IPv6,
// ErrSilent means that no server did.
func (c *Client) Release(ctx context.Context, link string, s Identity, l Lease) error {
	return c.endLease(ctx, link, s, l, release)
}

// Decline tells the server that somebody else uses the address of a lease, so that it does not
// assign the address for a while. Confirmation is as with Release.
func (c *Client) Decline(ctx context.Context, link string, s Identity, l Lease) error {
	return c.endLease(ctx, link, s, l, decline)
}

func (c *Client) endLease(ctx context.Context, link string, s Identity, l Lease, k kind) error {
	x, err := c.reopen(ctx, link, s, l)
	if err != nil {
		return err
	}
	defer x.close()
	if l.Address.Addr().Is4() {
		return x.send(k, l)
	}
	// A server that does not know the lease says so, which is enough.
	_, err = x.ask(k, l, func(a answer) (bool, error) { return a.verdict != offered, nil })
	return err
}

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

// kind is the kind of a request; each protocol has its own message for it.
type kind int

const (
	discover kind = iota
	request
	renew
	rebind
	release
	decline
)

// codec is DHCPv4 or DHCPv6.
type codec interface {
	// compose returns a client's message for one request. Only the parts of the lease that the request needs are used.
	// waited is how long the client has been asking.
	compose(k kind, about Lease, waited time.Duration) []byte
	// read parses an answer to this client; it returns an error if the answer is not usable. If an address has no mask
	// of its own, it gets this many bits.
	read(b []byte, bits int) (answer, error)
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

// dial opens the socket, and waits for the link to become usable if patient is set.
func (x *exchange) dial(ctx context.Context, s Identity, within time.Duration, patient bool) (err error) {
	for end := time.Now().Add(within); ; {
		x.codec, x.conn, err = dial(x.link, s, x.within.Addr().Is6())
		if !patient || !errors.Is(err, errNotYet) || time.Now().After(end) {
			return err
		}
		select {
		case <-time.After(linkPoll):
		case <-ctx.Done():
			return err
		}
	}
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

func (c *Client) prefer(link string, server []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.first == nil {
		c.first = map[string][]byte{}
	}
	c.first[link] = server
}

func (c *Client) prefers(link string, server []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Equal(c.first[link], server)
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

// hostPrefix returns a prefix of this address alone, or the zero Prefix for the zero Addr.
func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
