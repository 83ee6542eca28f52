package dhcp

import (
	"context"
	"errors"
	"net/netip"
)

// avoidPingCheck sends a renewal ahead of a running client's DHCPDISCOVER. A server that grants it then offers the address
// without a ping. Otherwise, the client would answer the ping, and ISC dhcpd would abandon the address.
func (x *exchange) avoidPingCheck(next kind, about Lease) error {
	if next != discover || !x.running || !about.Address.Addr().Is4() {
		return nil
	}
	return x.send(x.activeSenders(), rebind, about)
}

// requestDespitePingCheck requests an IPv4 address that the client already uses, from a server that has offered another.
// A dnsmasq that is not authoritative ignores avoidPingCheck, and the client may have answered its ping. Unless the
// server grants the address, the error is that of the offer. first is as for AcquireAfter.
func (x *exchange) requestDespitePingCheck(ctx context.Context, s Identity, a netip.Addr, offerErr error, first func(Lease) error) (Lease, error) {
	refusal, ok := errors.AsType[*refusalError](offerErr)
	if !ok {
		return Lease{}, offerErr
	}
	wanted := refusal.reply
	wanted.Address = netip.PrefixFrom(a, wanted.Address.Bits())
	if first(wanted) != nil {
		return Lease{}, offerErr
	}
	// The server's pings may have used up the time of the first exchange.
	next, err := x.client.open(ctx, x.link, s, x.within, false)
	if err != nil {
		return Lease{}, offerErr
	}
	defer next.close()
	l, err := next.roundTrip(request, wanted, next.replyTo(wanted, true))
	if err != nil {
		return Lease{}, offerErr
	}
	return l, nil
}
