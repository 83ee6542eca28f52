package selftest

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// No address may be allocated from a pool that might belong to another network.
func TestPoolLookupRejectsAmbiguousSubnet(t *testing.T) {
	pools := []poolstatus.Pool{{ID: "a", Pool: "10.0.0.0/24"}, {ID: "b", Pool: "10.0.1.0/24"}, {ID: "c", Pool: "10.0.1.0/24"}}
	for subnet, want := range map[string]string{"10.0.0.0/24": "a", "10.0.1.0/24": "in two spaces", "10.0.2.0/24": "Docker's"} {
		id, err := poolOf(netip.MustParsePrefix(subnet), pools)
		if err != nil && id == "" {
			id = err.Error()
		}
		if !strings.Contains(id, want) {
			t.Errorf("%s: %s, want %s", subnet, id, want)
		}
	}
}

// No address may be allocated on a network whose addresses the swarm's leader assigns. A network whose nodes assign the
// addresses, as on a LAN, can be tested.
func TestSelfTestRefusesSwarmAllocatedNetworks(t *testing.T) {
	const id = "n3rbq4trs8vhx1y0kgm2dpc5w"
	for vni, want := range map[uint32]string{7: "only the swarm's leader", 0: "a call"} {
		ts := &Trials{
			Host: func(context.Context) (hoststatus.Host, error) {
				var h hoststatus.Host
				h.Networks = []status.Network{{ID: id, VNI: vni, Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.0.0.0/24")}}}}
				h.Pools = []poolstatus.Pool{{ID: "a", Pool: "10.0.0.0/24"}}
				return h, nil
			},
			Call: func(context.Context, string, any, any) error { return errors.New("a call") },
			Log:  logrus.New(),
		}
		if _, err := ts.Answer(t.Context(), []byte(`{"Network":"`+id+`"}`)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("VNI %d: %v, want %s", vni, err, want)
		}
	}
}

// A test endpoint left by an earlier process is removed when it expires, with a retry if the removal fails. A
// container's endpoint stays.
func TestRecoverRemovesStaleTestEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hoststatus.Host{Phase: hoststatus.Serving, Pools: []poolstatus.Pool{{ID: "a", Pool: "10.0.0.0/24"}},
			Endpoints: []status.Endpoint{
				{ID: newID(), Network: "n", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")}},
				{ID: "container", Network: "n"},
			}}
		var calls []string
		ts := &Trials{
			Host: func(context.Context) (hoststatus.Host, error) { return h, nil },
			Call: func(_ context.Context, path string, req, _ any) error {
				calls = append(calls, path)
				if len(calls) == 1 {
					return errors.New("busy")
				}
				if r, ok := req.(ipam.ReleaseAddressRequest); ok && (r != ipam.ReleaseAddressRequest{PoolID: "a", Address: "10.0.0.9"}) {
					t.Errorf("released %+v", r)
				}
				return nil
			},
			Log: logrus.New(),
		}
		ts.Recover(t.Context())
		time.Sleep(2*maxLifetime + time.Second)
		synctest.Wait()
		want := []string{plugin.PathLeave, plugin.PathDeleteEndpoint, plugin.PathLeave, plugin.PathDeleteEndpoint, plugin.PathReleaseAddress}
		if !slices.Equal(calls, want) {
			t.Errorf("calls %v, want %v", calls, want)
		}
	})
}

func TestIsolatedContainersAreNotPingTargets(t *testing.T) {
	h := hoststatus.Host{
		Endpoints: []status.Endpoint{{ID: "web", Network: "n", State: "up", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}}}
	for option, want := range map[string]int{"": 1, "enable_icc=false": 0, "macvlan_mode=private": 0, "macvlan_mode=bridge": 1} {
		name, value, _ := strings.Cut(option, "=")
		n := status.Network{ID: "n", Options: map[string]string{name: value}}
		if got := contacts(n, "self", h, nil); len(got) != want {
			t.Errorf("%s: %v, want %d", option, got, want)
		}
	}
}
