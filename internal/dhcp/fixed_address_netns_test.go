package dhcp

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func insisting(client Identity) Identity {
	client.Insist = func() bool { return true }
	return client
}

// acquireAndRelease leaves the server with a released lease of the client.
func (n *lan) acquireAndRelease(client Identity, a netip.Addr) {
	n.Helper()
	if err := retryingClient().Release(n.Context(), "lan0", client, n.acquire(client, a)); err != nil {
		n.Fatal(err)
	}
	n.wantFree(a)
}

func TestOnlyInsistingClientRequestsAddressDespiteOffer(t *testing.T) {
	onEach(t, config4, func(n *lan) {
		n.acquireAndRelease(identity(1), addr("10.77.0.150"))
		want := addr("10.77.0.160")
		if _, err := retryingClient().Acquire(n.Context(), "lan0", identity(1), want, lan4); !errors.Is(err, ErrRefused) {
			n.Fatalf("got %v; want %v", err, ErrRefused)
		}
		var l Lease
		waittest.For(n, "the server grants the address", func() (err error) {
			l, err = retryingClient().Acquire(n.Context(), "lan0", insisting(identity(1)), want, lan4)
			return err
		})
		if l.Address.Addr() != want {
			n.Errorf("got %s; want %s", l.Address, want)
		}
		n.wantLeased(l)
	}, dhcptest.Kea)
}

func TestInsistingClientRecordsNoUnacknowledgedAddress(t *testing.T) {
	onEach(t, config4, func(n *lan) {
		phone := n.acquire(identity(1), netip.Addr{})
		outsideRange := addr("10.77.0.20")
		for _, want := range []netip.Addr{phone.Address.Addr(), outsideRange} {
			_, err := retryingClient().AcquireAfter(n.Context(), "lan0", insisting(identity(2)), want, lan4, func(l Lease) error {
				n.Errorf("recorded %s", l.Address)
				return nil
			})
			if !errors.Is(err, ErrRefused) {
				n.Errorf("%s: got %v; want %v", want, err, ErrRefused)
			}
		}
		n.extend(identity(1), phone)
	})
}

func TestInsistingClientIsRefusedIfServerReservesAnotherAddress(t *testing.T) {
	client, reserved, want := identity(1), addr("10.77.0.170"), addr("10.77.0.160")
	cfg := config4
	cfg.Reservations = []dhcptest.Reservation{{MAC: net.HardwareAddr(client.MAC[:]).String(), Address: reserved}}
	onEach(t, cfg, func(n *lan) {
		c := retryingClient()
		c.insistTime = waittest.Timeout
		_, err := c.Acquire(n.Context(), "lan0", insisting(client), want, lan4)
		if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), reserved.String()) {
			n.Fatalf("got %v; want a refusal that names %s", err, reserved)
		}
		n.wantFree(want)
	})
}

// The manual states this limit.
func TestKeaKeepsClientAtReleasedIPv6Address(t *testing.T) {
	onEach(t, config6, func(n *lan) {
		n.acquireAndRelease(identity(1), addr("fd77::1050"))
		_, err := retryingClient().Acquire(n.Context(), "lan0", insisting(identity(1)), addr("fd77::1060"), lan6)
		if !errors.Is(err, ErrRefused) {
			n.Errorf("got %v; want %v", err, ErrRefused)
		}
	}, dhcptest.Kea)
}
