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
func (t *Table) Change(ctx context.Context, old, s dhcp.Identity, lease dhcp.Lease) (dhcp.Lease, error) {
	m, link, a := t.manager, t.link, lease.Address.Addr()
	got, err := m.Acquire(ctx, link, s, a, t.subnet)
	if errors.Is(err, dhcp.ErrRefused) {
		// A server that identifies clients by the changed setting sees a new client, so release the old lease and
		// retry.
		if rerr := m.Release(ctx, link, old, lease); rerr == nil {
			t.noteReleased(a)
			got, err = m.Acquire(ctx, link, s, a, t.subnet)
		}
	}
	if !errors.Is(err, dhcp.ErrRefused) {
		return got, err
	}
	what := "MAC address " + net.HardwareAddr(s.MAC[:]).String()
	if s.MAC == old.MAC {
		what = "the endpoint's options"
	}
	has := t.offeredTo(ctx, s)
	if !has.IsValid() {
		return got, fmt.Errorf("%s: %w", what, err)
	}
	if s.MAC == old.MAC {
		return got, fmt.Errorf("%s: the DHCP server on %s has %s for it, and the engine sent the options only after %s was leased; "+
			"create the network with --ipam-opt OPTION.CONTAINER=VALUE instead (such as client_id.web=…), "+
			"and before Docker 29 with --subnet %s --ipam-opt reserve.CONTAINER=%s and the container with --ip %s, too",
			what, link, has, a, t.subnet, has, has)
	}
	return got, &OtherAddressError{Link: link, MAC: s.MAC, Leased: a, Offered: has}
}

// completeChange follows a refused extension. If the client has changed while no server answered, it does what
// [Table.Change] would have done: it releases the lease of the former identity, and asks again. It does so after each
// refusal, because a release may be lost.
func (t *Table) completeChange(ctx context.Context, l *Lease, refusal error) (dhcp.Lease, error) {
	t.Lock()
	had := l.Record
	t.Unlock()
	client := had.Identity
	if !t.releaseFormerIdentity(ctx, had, client) {
		return dhcp.Lease{}, refusal
	}
	client.Running = true
	return t.acquireRefused(ctx, client, had.Lease, refusal)
}

// offeredTo returns the address that a server offers to a client, or the zero Addr. The request names the pool's subnet,
// by which it finds the LAN if another card has taken the link's name.
func (t *Table) offeredTo(ctx context.Context, s dhcp.Identity) (a netip.Addr) {
	_, _ = t.manager.AcquireAfter(ctx, t.link, s, netip.Addr{}, t.subnet, func(offer dhcp.Lease) error {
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
func (t *Table) noteReleased(a netip.Addr) {
	t.Lock()
	defer t.Unlock()
	if l := t.leases[a]; l != nil {
		l.withdraw()
	}
}
