package dhcp

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
)

// requestDespiteOffer requests an IPv4 address from a server that has offered another, if [Identity.Insist] agrees. Kea
// offers a client its previous address even after a release, but grants any free one. Unless the server grants the
// address, the error is that of the offer.
//
// dnsmasq grants the address even if it reserves another for the client, but then refuses every renewal. So the lease
// is renewed at once.
//
// record is called only after the DHCPACK, so that no crash leaves a record of an address that may be another device's.
//
// A failover pair of ISC dhcpd divides the free addresses, and the server that answers a client offers only its own.
// The partner grants the address, and the first server acknowledges it when the request is repeated.
//
// This does not help with udhcpd, which offers a MAC address its last address even after a release. Only a DHCPDECLINE
// ends that, which after a mistyped --ip would cost the container its address.
//
// Upstream: seen on Kea 2.6.3 (not 2.2.0), and dnsmasq 2.90.
func (x *exchange) requestDespiteOffer(ctx context.Context, s Identity, a netip.Addr, offerErr error, record func(Lease) error) (Lease, error) {
	refusal, ok := errors.AsType[*refusalError](offerErr)
	if !ok || !s.Insist() {
		return Lease{}, offerErr
	}
	// Some servers ignore a request outside their range, and the caller needs time for its next step.
	s.Patience = cmp.Or(x.client.insistTime, x.waits[0])
	next, err := x.client.open(ctx, x.link, s, x.within, false)
	if err != nil {
		return Lease{}, offerErr
	}
	defer next.close()
	wanted := Lease{Address: hostPrefix(a), Server: refusal.reply.Server}
	l, err := next.roundTrip(request, wanted, next.replyTo(wanted, true))
	if err != nil {
		return Lease{}, offerErr
	}
	_, err = x.client.Extend(ctx, x.link, s, l)
	if errors.Is(err, ErrRefused) {
		err = offerErr
	} else {
		err = record(l)
	}
	if err != nil {
		_ = next.send(next.unconfirmedSenders(), release, l) // if this fails, the lease expires
		return Lease{}, err
	}
	return l, nil
}
