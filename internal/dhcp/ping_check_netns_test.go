package dhcp

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

func TestClientThatAnswersPingCheckGetsItsAddress(t *testing.T) {
	t.Parallel()
	cfg := config4
	cfg.Ping = true
	for _, kind := range kinds(t, cfg) {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			host, router := newLAN(t)
			host.Exec("ip", "addr", "add", "10.77.0.150/24", "dev", "lan0")
			n := &lan{t, kind, dhcptest.Start(t, kind, router, cfg), cfg.Subnet}
			client := identity(1)
			client.Running = true
			l, err := retransmitting(waits[0]).Acquire(t.Context(), "lan0", client, addr("10.77.0.150"), lan4)
			if err != nil {
				t.Fatal(err)
			}
			n.wantLeased(l)
		})
	}
}

func TestRunningClientIsRefusedAnothersLease(t *testing.T) {
	onEach(t, config4, func(n *lan) {
		phone := n.acquire(identity(1), netip.Addr{})
		client := identity(2)
		client.Running = true
		_, err := retryingClient().Acquire(n.Context(), "lan0", client, phone.Address.Addr(), lan4)
		if !errors.Is(err, ErrRefused) {
			n.Errorf("got %v; want %v", err, ErrRefused)
		}
	})
}
