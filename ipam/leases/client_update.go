package leases

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
)

// Change leases an address again for the same client with its new settings.
func (b *Book) Change(ctx context.Context, old, s dhcp.Identity, lease dhcp.Lease) (dhcp.Lease, error) {
	h, link, a := b.host, b.link, lease.Address.Addr()
	got, err := h.Acquire(ctx, link, s, a, b.subnet)
	if errors.Is(err, dhcp.ErrRefused) {
		// A server that identifies clients by the changed setting sees a new client, so release the old lease and
		// retry.
		if rerr := h.Release(ctx, link, old, lease); rerr == nil {
			b.noteReleased(a)
			got, err = h.Acquire(ctx, link, s, a, b.subnet)
		}
	}
	if !errors.Is(err, dhcp.ErrRefused) {
		return got, err
	}
	what := "MAC address " + net.HardwareAddr(s.MAC[:]).String()
	if s.MAC == old.MAC {
		what = "the endpoint's options"
	}
	has := b.offeredTo(ctx, s)
	if !has.IsValid() {
		return got, fmt.Errorf("%s: %w", what, err)
	}
	if s.MAC == old.MAC {
		return got, fmt.Errorf("%s: the DHCP server on %s has %s for it, and the engine sent the options only after %s was leased; "+
			"create the network with --ipam-opt OPTION.CONTAINER=VALUE instead (such as client_id.web=…), "+
			"and before Docker 29 with --subnet %s --ipam-opt reserve.CONTAINER=%s and the container with --ip %s, too",
			what, link, has, a, b.subnet, has, has)
	}
	return got, &OtherAddressError{Link: link, MAC: s.MAC, Leased: a, Offered: has}
}

// SetClient gives the client of a lease new settings. The pool's lock is held.
func (l *Lease) SetClient(client dhcp.Identity) {
	if l.unconfirmed && l.acknowledged && l.formerClient == nil && l.Lease.Address.Addr().Is4() {
		l.formerClient = new(l.Station)
	}
	l.Station = client
}

// completeChange follows a refused extension. If the client has changed while no server answered, it does what
// [Book.Change] would have done: it releases the lease of the former client, and asks again.
func (b *Book) completeChange(ctx context.Context, l *Lease, refusal error) (dhcp.Lease, error) {
	b.Lock()
	former, client, had := l.formerClient, l.Station, l.Lease
	b.Unlock()
	if former == nil {
		return dhcp.Lease{}, refusal
	}
	b.host.ReleaseIdle(ctx, b.link, Record{Station: *former, Lease: had})
	client.Running = true
	return b.acquireRefused(ctx, client, had, refusal)
}

// releaseFormerClient comes before a client's request for an address. It completes a change of that client, if its
// container has stopped before a server answered.
func (b *Book) releaseFormerClient(ctx context.Context, client dhcp.Identity, a netip.Addr) {
	b.Lock()
	saved := b.saved[a]
	b.Unlock()
	if saved.formerClient == nil || saved.Station.IAID != client.IAID || !b.host.Idle(saved.Record).Releasable {
		return
	}
	b.ReleaseIdle(ctx, Record{Station: *saved.formerClient, Lease: saved.Lease})
	b.host.AwaitRelease(ctx, a)
}

// offeredTo returns the address that a server offers to a client, or the zero Addr. The request names the pool's subnet,
// by which it finds the LAN if another card has taken the link's name.
func (b *Book) offeredTo(ctx context.Context, s dhcp.Identity) (a netip.Addr) {
	_, _ = b.host.AcquireAfter(ctx, b.link, s, netip.Addr{}, b.subnet, func(offer dhcp.Lease) error {
		a = offer.Address.Addr()
		return errServerAnswers
	})
	return a
}

// OtherAddressError says that a server refuses a leased address to the endpoint's MAC address, and offers another.
type OtherAddressError struct {
	Link            string
	MAC             [6]byte
	Leased, Offered netip.Addr
}

func (e *OtherAddressError) Error() string {
	return fmt.Sprintf("the DHCP server on %s has %s for MAC address %s, which Docker sent only after %s was leased",
		e.Link, e.Offered, net.HardwareAddr(e.MAC[:]), e.Leased)
}

// noteReleased notes that the lease of an address was released at the server. It takes the pool's lock.
func (b *Book) noteReleased(a netip.Addr) {
	b.Lock()
	defer b.Unlock()
	if l := b.leases[a]; l != nil {
		l.withdraw()
	}
}
