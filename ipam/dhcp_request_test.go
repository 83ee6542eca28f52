package ipam

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// slowServer pings an address for 3 s before it first offers it, as dnsmasq does.
type slowServer struct {
	*modelServer
	pinged   map[netip.Addr]bool
	refusals []time.Duration // how long the next refusals take
}

func (s *slowServer) AcquireAfter(
	ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	got, err := s.modelServer.AcquireAfter(ctx, link, client, want, within, func(offer dhcp.Lease) error {
		a := offer.Address.Addr()
		if !s.pinged[a] && !supervise.Sleep(ctx, 3*time.Second+time.Millisecond) {
			return dhcp.ErrSilent
		}
		s.pinged[a] = true
		return first(offer)
	})
	if errors.Is(err, dhcp.ErrRefused) {
		wait := s.refusals[0]
		s.refusals = s.refusals[1:]
		if !supervise.Sleep(ctx, wait) {
			return got, dhcp.ErrSilent
		}
	}
	return got, err
}

func (s *slowServer) Acquire(ctx context.Context, link string, client dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	return s.AcquireAfter(ctx, link, client, want, within, func(dhcp.Lease) error { return nil })
}

// leaseSlowly requests an address for "db" from a slowServer, within the engine's time limit.
func (l *dhcpHost) leaseSlowly(want netip.Addr, refusals ...time.Duration) error {
	l.dhcp.Servers = &slowServer{modelServer: l.server, pinged: map[netip.Addr]bool{}, refusals: refusals}
	ctx, cancel := context.WithTimeout(l.tb.Context(), 10*time.Second)
	defer cancel()
	p := l.only()
	_, err := l.lease(ctx, p, addressRequest{id: space.ID{Pool: p.Pool}, name: "db", want: want, kind: allocator.Auto})
	return err
}

func TestSilenceAfterRefusalIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDHCPHost(t, nil)
		phone := netip.MustParseAddr(secondLeased)
		l.server.leases[phone] = serverLease{foreignClient, l.clock.Add(time.Hour)}
		l.runService("db", "", firstLeased)
		l.orderSays(Order{Do: "reserve", Name: "db", Address: phone}, "is reserved")
		if err := l.leaseSlowly(netip.Addr{}, time.Second, time.Minute); !errors.Is(err, dhcp.ErrRefused) {
			t.Errorf("%v, want the refusal", err)
		}
	})
}

func TestSlowRefusalLeavesTimeToRestoreIdleLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDHCPHost(t, nil)
		l.runService("db", "", firstLeased)
		err := l.leaseSlowly(netip.MustParseAddr("10.77.0.20"), 4500*time.Millisecond, 1800*time.Millisecond)
		if !errors.Is(err, dhcp.ErrRefused) {
			t.Errorf("%v, want the refusal", err)
		}
		l.wantAtServer(firstLeased)
	})
}

func TestOffersOfReservedAddressesKeepNoContainerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDHCPHost(t, map[string]string{"reserve.a": firstLeased, "reserve.b": secondLeased})
		must(t, l.leaseSlowly(netip.Addr{}))
	})
}

// unansweredRequests lets each request wait for its whole timeout.
type unansweredRequests struct{ *modelServer }

func (unansweredRequests) AcquireAfter(
	ctx context.Context, _ string, _ dhcp.Identity, _ netip.Addr, _ netip.Prefix, _ func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	supervise.Sleep(ctx, 8*time.Second)
	return dhcp.Lease{}, dhcp.ErrSilent
}

func TestSilentServerLeavesTimeForSlowProbeOfIdleLease(t *testing.T) {
	const probeTime = 3 * time.Second
	for name, want := range map[string]time.Duration{"leased": 6*time.Second + probeTime, "new": 8 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			leased := l.addressFor(leasedPool, "leased", "")
			l.reboot(time.Minute, dhcp.ErrSilent)
			l.stopContainers(netip.MustParsePrefix(leased).Addr().String())
			l.dhcp.Servers = unansweredRequests{l.server}
			l.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
				supervise.Sleep(ctx, probeTime)
				return ctx.Err()
			}
			call, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			start := time.Now()
			got, err := l.RequestAddress(call, ipam.RequestAddressRequest{
				PoolID: leasedPool, Options: map[string]string{"com.docker.network.endpoint.name": name},
			})
			if name == "leased" && (err != nil || got.Address != leased) {
				t.Errorf("got %v, %v; want %s", got, err, leased)
			}
			if took := time.Since(start); took != want {
				t.Errorf("container %s: the call took %v, want %v", name, took, want)
			}
		})
	}
}
