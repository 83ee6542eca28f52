package dhcp

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/supervise"
)

// Errors that callers distinguish. After ErrSilent, the same request may be repeated later. After
// ErrRefused, the address must no longer be relied on. Other errors come from this host: a link
// does not exist or is down.
var (
	ErrSilent  = errors.New("no DHCP server answered")
	ErrRefused = errors.New("refused by DHCP server")
)

// ErrNoOffer is returned by a caller that rejects an offer; see AcquireAfter.
var ErrNoOffer = errors.New("the DHCP server offers an address that it should know is taken")

// rounds limits how many offers one call requests. A server may offer one address to many concurrent clients, and only
// the first gets it. The pause between rounds is random, up to roundPause, which doubles each round up to 0.64 s.
const (
	rounds     = 12
	roundPause = 20 * time.Millisecond
)

// Client requests leases. The zero value is ready to use and safe for concurrent use. A host needs only one Client.
type Client struct {
	// Locate, if set, returns the link that has replaced a link, or else the same name. in is an address of its LAN, if known.
	// It returns "" if the link is missing, whichever link has its name.
	Locate func(ctx context.Context, link string, in netip.Addr) string
	// MayAwaitLink, if set, reports whether a request may go on waiting for a link that is missing.
	MayAwaitLink func(ctx context.Context, link string) bool
	// MayUseClientMAC, if set, reports whether frames may leave a link with a client's MAC address as their source,
	// as DHCP snooping may require. in is as for Locate.
	MayUseClientMAC func(link string, in netip.Addr) bool

	waits []time.Duration // retransmission timeouts, which tests shorten; nil means the default
	// insistTime limits each exchange of requestDespiteOffer; 0 means the first of waits. Tests that need the replies
	// lengthen it.
	insistTime time.Duration

	mu     sync.Mutex
	served map[string]time.Time // when a server last replied to any client, by link
	first  map[string][]byte    // the preferred DHCPv6 server's DUID, by link
	// snooping says, by link, whether the last reply was to a frame from a client's MAC address.
	snooping map[string]bool
}

func (c *Client) locate(ctx context.Context, link string, in netip.Addr) string {
	if c.Locate == nil {
		return link
	}
	return c.Locate(ctx, link, in)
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
// It returns within 8 s, or within 24 s as long as a server replies to other clients on that link, or within the
// client's Patience, if set. Before that, a link that is missing, down or without carrier gets 8 s. If a server offers
// another address than want, it has refused (ErrRefused). Other unsuitable replies are ignored; if no suitable reply
// follows, the error is ErrSilent.
func (c *Client) Acquire(ctx context.Context, link string, s Identity, want netip.Addr, within netip.Prefix) (Lease, error) {
	return c.AcquireAfter(ctx, link, s, want, within, func(Lease) error { return nil })
}

// AcquireAfter is Acquire, but it calls first with the offer before it requests the address. The caller can then record
// the lease: the server considers the address leased before its reply arrives here. If first returns an error, nothing
// is leased, and with ErrNoOffer another offer is requested. If a server refuses its own offer, first is called again
// with the next offer. For an address that is granted without an offer ([Identity.Insist]), it is called afterwards.
func (c *Client) AcquireAfter(ctx context.Context, link string, s Identity, want netip.Addr, within netip.Prefix, first func(Lease) error) (Lease, error) {
	if want.IsValid() && !within.Contains(want) && (within.IsValid() || want.Is6()) {
		return Lease{}, fmt.Errorf("DHCP on %s: the requested address %s is outside %s", link, want, within)
	}
	x, err := c.open(ctx, link, s, within, true)
	if err != nil {
		return Lease{}, err
	}
	// Closing a packet socket takes an RCU grace period, for which all containers that are starting would wait.
	defer func() { go x.close() }()
	tried := map[netip.Addr]bool{}
	for round := 1; ; round++ {
		offer, err := x.best(want)
		if err != nil && s.Running && want.Is4() {
			return x.requestDespitePingCheck(ctx, s, want, err, first)
		}
		if err != nil && s.Insist != nil && want.Is4() {
			return x.requestDespiteOffer(ctx, s, want, err, first)
		}
		if err != nil {
			return Lease{}, err
		}
		var l Lease
		if err = first(offer); err == nil {
			l, err = x.roundTrip(request, offer, x.replyTo(offer, true))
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

// sleep waits for d, and reports whether the exchange's context is still active.
func (x *exchange) sleep(d time.Duration) bool { return supervise.Sleep(x.ctx, d) }

// Extend renews a lease: at T1, again until its end, and after a restart. Before T2, only the server that granted the
// lease may reply; after T2, any server may. The renewed lease may differ in everything but the address. After
// ErrRefused, the lease has ended. After other errors, it is valid until its end.
func (c *Client) Extend(ctx context.Context, link string, s Identity, l Lease) (Lease, error) {
	x, err := c.reopen(ctx, link, s, l)
	if err != nil {
		return Lease{}, err
	}
	defer x.close()
	if clock.Now().Sub(l.Granted) < l.Rebind {
		return x.roundTrip(renew, l, x.replyTo(l, true))
	}
	return x.roundTrip(rebind, l, x.replyTo(l, false))
}

// Release returns a lease to its server. DHCPv4 servers do not confirm a release. With DHCPv6, ErrSilent means that no
// server confirmed it.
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
		return x.send(x.unconfirmedSenders(), k, l)
	}
	// A server that does not know the lease replies with an error status, which counts as confirmation.
	_, err = x.roundTrip(k, l, func(a serverReply) (bool, error) { return a.verdict != offered, nil })
	return err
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

// codec encodes and decodes the messages of DHCPv4 or DHCPv6.
type codec interface {
	// compose returns a client's message for one request. Only the parts of the lease that the request needs are used.
	// waited is the time since the client began the exchange.
	compose(k kind, about Lease, waited time.Duration) []byte
	// read parses a reply to this client; it returns an error if the reply is not usable. An address without a mask of
	// its own gets the prefix length bits.
	read(b []byte, bits int) (serverReply, error)
}

// hostPrefix returns a prefix of this address alone, or the zero Prefix for the zero Addr.
func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
