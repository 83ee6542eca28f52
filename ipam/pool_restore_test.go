package ipam

import (
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/space"
)

func poolRequest(subnet, option, value string) ipam.RequestPoolRequest {
	return ipam.RequestPoolRequest{AddressSpace: space.Local, Pool: subnet, Options: map[string]string{option: value}}
}

// loseState restarts the host with an empty disk and the same identity.
func (h *testHost) loseState() {
	h.tb.Helper()
	h.path = filepath.Join(h.tb.TempDir(), "weft.db")
	h.restart()
}

// requestAndCheckPoolID creates a pool, and checks that PoolID finds it.
func (h *testHost) requestAndCheckPoolID(t *testing.T, req ipam.RequestPoolRequest) {
	t.Helper()
	created, err := h.RequestPool(t.Context(), req)
	must(t, err)
	if got, err := h.PoolID(req, nil); err != nil || got != created.PoolID {
		t.Errorf("%v: pool ID %q, %v, want %q", req.Options, got, err, created.PoolID)
	}
}

func TestPoolIDMatchesResponseOfRequestPool(t *testing.T) {
	t.Parallel()
	h := newTestServer(t).host("alpha")
	h.requestAndCheckPoolID(t, poolRequest("10.1.0.0/24", "keep", "1h"))
	h.requestAndCheckPoolID(t, poolRequest("10.2.0.0/24", "range", "alpha:10.2.0.64/27,beta:10.2.0.96/27"))
	h.requestAndCheckPoolID(t, poolRequest("10.88.0.0/24", "server", "unix:site.sock"))
	synctest.Test(t, func(t *testing.T) {
		newHost(t, "alpha", newMemoryCluster()).requestAndCheckPoolID(t, poolRequest("10.44.0.0/16", "space", "blue"))
	})
}

func TestPoolIDTellsDHCPNetworksOfOneLinkApart(t *testing.T) {
	t.Parallel()
	l := newDHCPHost(t, nil)
	first := l.only()
	req := poolRequest(first.Prefix.String(), "dhcp", first.DHCP())
	second, err := l.RequestPool(t.Context(), req)
	must(t, err)
	for _, want := range []string{leasedPool, second.PoolID} {
		leased := netip.MustParsePrefix(l.addressFor(want, "", ""))
		if got, err := l.PoolID(req, []netip.Addr{leased.Addr()}); err != nil || got != want {
			t.Errorf("pool ID %q, %v, want %q", got, err, want)
		}
	}
	if got, err := l.PoolID(poolRequest(req.Pool, "dhcp", "auto"), nil); err != nil || got != leasedPool {
		t.Errorf("dhcp=auto: pool ID %q, %v, want %q", got, err, leasedPool)
	}
	if got, err := l.PoolID(poolRequest("10.99.0.0/24", "dhcp", first.DHCP()), nil); err == nil {
		t.Errorf("a subnet without a pool has the ID %q", got)
	}
}

func TestFailedRestoreKeepsAddressesAtServer(t *testing.T) {
	t.Parallel()
	req := poolRequest("10.88.0.0/24", "server", "unix:site.sock")
	for name, fault := range map[string]string{"the network is refused": "", "the server's answer is lost": "lost"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestServer(t)
			h := s.lab("a", "")
			h.want("addr POOL -> 10.88.0.2/24")
			h.loseState()
			ctx := plugin.WithRunningContainers(t.Context())
			s.set(fault, nil)
			if _, err := h.RequestPool(ctx, req); (err != nil) != (fault != "") {
				t.Fatalf("RequestPool: %v", err)
			}
			_, err := h.ReleasePool(ctx, ipam.ReleasePoolRequest{PoolID: sitePool})
			must(t, err)
			s.set("", nil)
			h.after(0)
			if !slices.Contains(s.addressesOf("a"), netip.MustParseAddr("10.88.0.2")) {
				t.Errorf("the server has freed the running container's address, and has %v", s.addressesOf("a"))
			}

			h.Expect("", siteSubnet)
			_, err = h.RequestPool(ctx, req)
			must(t, err)
			h.after(0)
			h.want("gw POOL -> 10.88.0.1/24", "addr POOL 10.88.0.2 -> 10.88.0.2/24", "unpool POOL -> ok")
			h.after(0)
			if left := s.addressesOf("a"); len(left) > 0 {
				t.Errorf("after the network's removal, the server has %v", left)
			}
		})
	}
}

func TestFailedRestoreKeepsClaimsInCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryCluster()
		all := []*testHost{newHost(t, "alpha", m), newHost(t, "beta", m)}
		expect(t, all, `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16
			beta: pool local 10.44.0.0/16 space=blue -> BLUE`)
		h, ctx := all[0], plugin.WithRunningContainers(t.Context())
		h.loseState()
		created, err := h.RequestPool(ctx, poolRequest("10.44.0.0/16", "space", "blue"))
		must(t, err)
		_, err = h.ReleasePool(ctx, ipam.ReleasePoolRequest{PoolID: created.PoolID})
		must(t, err)
		h.Expect("", netip.MustParsePrefix("10.44.0.0/16"))
		expect(t, all, `
			beta: addr BLUE 10.44.0.9 -> error: …is held by host alpha…
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16`)
	})
}
