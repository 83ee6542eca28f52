package dhcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/errtext"
)

// serverReply is a parsed reply of a DHCP server.
type serverReply struct {
	verdict verdict
	lease   Lease  // the lease in the reply; at least the server's identity is set
	reason  string // the server's message, if it refuses
	// preference is the server's preference value in a DHCPv6 offer.
	preference uint8
	sender     int // the index of the request's sender in its exchange
}

type verdict int

const (
	offered verdict = iota
	granted
	refused
)

// anyOffer accepts the first suitable offer.
func (x *exchange) anyOffer(want netip.Addr) func(serverReply) (bool, error) {
	return func(a serverReply) (bool, error) {
		switch {
		case a.verdict == refused && x.running && want.Is4(): // the reply to avoidPingCheck
			x.ignore(a.lease, "which offers no address")
			return false, nil
		case a.verdict == refused && a.lease.Server.IsValid(): // a DHCPv4 server may refuse only a DHCPREQUEST, not a DHCPDISCOVER
			x.ignored = fmt.Sprintf("a refusal of server %s before anything was asked of it: %s", a.lease.Server, cmp.Or(a.reason, "without a reason"))
			return false, nil
		case a.verdict == refused:
			return false, x.refusal("an address", a.lease, a.reason)
		case a.verdict != offered || !x.fits(a.lease):
			return false, nil
		}
		if got := a.lease.Address.Addr(); want.IsValid() && got != want {
			return false, &otherOfferError{x.refusal(want.String(), a.lease, "it offers "+got.String()+" instead"), got}
		}
		return true, nil
	}
}

// best requests an offer, for the address want if that is valid. Over IPv6, it collects offers during the first attempt
// and takes the one with the highest preference (RFC 8415, 18.2.1). Later requests on the link stop waiting as soon as
// the same server replies, so only the first container is delayed.
func (x *exchange) best(want netip.Addr) (Lease, error) {
	suits, sentAt := x.anyOffer(want), clock.Now()
	var best serverReply
	l, err := x.roundTrip(discover, Lease{Address: hostPrefix(want)}, func(a serverReply) (bool, error) {
		done, err := suits(a)
		if !done || !x.within.Addr().Is6() || x.attempt > 0 || a.preference == maxPreference {
			return done, err
		}
		known := x.client.prefers(x.link, a.lease.ServerDUID)
		if !best.lease.Address.IsValid() || a.preference > best.preference || known && a.preference == best.preference {
			best = a
		}
		return known, errAwaitBetter
	})
	if err != nil && best.lease.Address.IsValid() && x.ctx.Err() == nil {
		l, err = best.lease, nil
		l.Granted = sentAt
	}
	if err == nil && x.within.Addr().Is6() {
		x.client.prefer(x.link, l.ServerDUID)
	}
	return l, err
}

// maxPreference is the preference of a server whose offer is taken at once.
const maxPreference = 255

// errAwaitBetter marks an offer that is taken unless another server has a better one.
var errAwaitBetter = errors.New("other servers may answer")

// replyTo accepts the reply to a request for exactly this lease. If same is set, only the server that granted the lease
// may reply.
func (x *exchange) replyTo(l Lease, same bool) func(serverReply) (bool, error) {
	a0 := l.Address.Addr()
	return func(a serverReply) (bool, error) {
		own := a.lease.Server == l.Server && slices.Equal(a.lease.ServerDUID, l.ServerDUID)
		switch {
		case a.verdict == offered:
			return false, nil
		case same && !own:
			x.ignore(a.lease, "but only server "+l.server()+" may answer")
			return false, nil
		case a.verdict == refused:
			return own, x.refusal(a0.String(), a.lease, a.reason)
		case a.lease.Address.Addr() != a0:
			x.ignore(a.lease, "where "+a0.String()+" was asked for")
			return false, nil
		}
		return x.fits(a.lease), nil
	}
}

func (x *exchange) fits(l Lease) bool {
	why := l.whyUnusable(x.within)
	if why != "" {
		x.ignore(l, why)
	}
	return why == ""
}

func (x *exchange) ignore(l Lease, why string) {
	what := "a refusal"
	if l.Address.IsValid() {
		what = l.Address.Addr().String()
	}
	x.ignored = fmt.Sprintf("%s from server %s, %s", what, l.server(), why)
}

func (x *exchange) refusal(what string, by Lease, reason string) error {
	if reason != "" {
		reason = ": " + strings.ReplaceAll(reason, ";", ",") // What follows a semicolon would pass for weft's advice.
	}
	return &refusalError{fmt.Errorf("%s on %s is %w %s%s", what, x.link, ErrRefused, by.server(), reason), by}
}

// refusalError is an [ErrRefused] with the reply of the server that has refused.
type refusalError struct {
	error
	reply Lease
}

func (e *refusalError) Unwrap() error { return e.error }

// RefusedByGrantor reports whether an error is a refusal by the server that has granted a lease.
func RefusedByGrantor(err error, l Lease) bool {
	refusal, ok := errors.AsType[*refusalError](err)
	return ok && refusal.reply.server() == l.server()
}

// OfferedInstead returns the address that a server has offered in place of the requested one, if that is the error.
func OfferedInstead(err error) (netip.Addr, bool) {
	offer, ok := errors.AsType[*otherOfferError](err)
	if !ok {
		return netip.Addr{}, false
	}
	return offer.address, true
}

// otherOfferError is a refusal that consists in the offer of another address.
type otherOfferError struct {
	error
	address netip.Addr
}

func (e *otherOfferError) Unwrap() error { return e.error }

// timeoutError returns the error for a timeout. If the caller has canceled the call, the error wraps context.Canceled
// instead of ErrSilent.
func (x *exchange) timeoutError() error {
	if x.ctx.Err() != nil && !errors.Is(context.Cause(x.ctx), context.DeadlineExceeded) {
		return fmt.Errorf("DHCP on %s: %w", x.link, x.ctx.Err())
	}
	advice := errtext.CheckThat + "there is one on its LAN with addresses left, and that no firewall or switch blocks DHCP on this port"
	if x.ignored != "" {
		advice = "ignored " + x.ignored
	}
	over := ""
	if x.within.Addr().Is6() {
		over = " over IPv6 (DHCPv6)"
	}
	silence := fmt.Errorf("%w on %s within %.2g s%s: %s", ErrSilent, x.link, time.Since(x.started).Seconds(), over, advice)
	if subnet, ok := OtherSubnet(x.within, x.heard); ok {
		return &OtherSubnetError{Link: x.link, Subnet: subnet, silence: silence}
	}
	return silence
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

// whyUnusable returns the reason why a client cannot use the address of a lease, or must not because it is outside the
// requested prefix; "" if it can.
func (l *Lease) whyUnusable(within netip.Prefix) string {
	a := l.Address.Addr()
	switch {
	case !l.Address.IsValid() || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback():
		return "which is not a usable unicast address"
	case within.IsValid() && !within.Contains(a):
		return "which is outside " + within.Masked().String()
	case a == l.Router:
		return "which is the router's address"
	case edge(l.Address) || within.IsValid() && edge(netip.PrefixFrom(a, within.Bits())):
		return "which is the network or broadcast address"
	}
	return ""
}

// edge reports whether the address of a prefix is its network or broadcast address. The last address of an IPv6 prefix
// is usable, and prefixes of two addresses have neither (RFC 3021, RFC 6164).
func edge(p netip.Prefix) bool {
	a := p.Addr()
	if a.BitLen()-p.Bits() < 2 {
		return false
	}
	return a == p.Masked().Addr() || a.Is4() && !p.Contains(a.Next())
}
