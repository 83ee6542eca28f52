package driver

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var firstRouter, secondRouter = netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.1.0.254")

// routerRig is a LAN whose devices and lease a test changes.
type routerRig struct {
	probeRig
	devices   map[netip.Addr][]datapath.MAC
	lease     allocation.LeaseState
	noCarrier bool
	onProbe   func(netip.Addr)
}

func newRouterRig(t *testing.T) *routerRig {
	t.Helper()
	r := &routerRig{devices: map[netip.Addr][]datapath.MAC{firstRouter: {{2, 1}}, secondRouter: {{2, 2}}}}
	r.network = net1
	r.rig = newRigWith(t, func(c *testConfig) {
		c.PacedLAN = r
		c.LeaseState = func(_ string, _ netip.Prefix, a netip.Addr) allocation.LeaseState {
			if a != probedAddress.Addr() {
				return allocation.LeaseState{}
			}
			lease := r.lease
			lease.Leased = lease != allocation.LeaseState{}
			return lease
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	return r
}

func (r *routerRig) ProbeOnLAN(_ context.Context, p datapath.Probe) (datapath.MAC, bool, error) {
	if r.noCarrier {
		return datapath.MAC{}, false, datapath.ErrNotConnected
	}
	r.probes = append(r.probes, p)
	if r.onProbe != nil {
		r.onProbe(p.Addr)
	}
	for _, mac := range r.devices[p.Addr] {
		if !slices.Contains(p.Ignore, mac) {
			return mac, true, nil
		}
	}
	return datapath.MAC{}, false, nil
}

func (r *routerRig) runContainer() {
	r.must("CreateEndpoint", createEndpoint(net1, ep1, probedAddress.String(), ""))
	r.must("Join", joinBody(net1, ep1))
}

// runStaticContainer starts a second container, which has no lease.
func (r *routerRig) runStaticContainer() {
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.77/24", ""))
	r.must("Join", joinBody(net1, ep2))
}

func (r *routerRig) follow(t *testing.T, on bool) {
	t.Helper()
	if err := r.d.SetFollowRouter(t.Context(), net1, on); err != nil {
		t.Fatal(err)
	}
}

func (r *routerRig) wantGateway(t *testing.T, want netip.Addr) {
	t.Helper()
	if got := r.d.statusFromMemory().Networks[0].Subnets[0].Gateway; got != want.String() {
		t.Errorf("gateway %s, want %s", got, want)
	}
}

// The replaced router returns as an access point, with its DHCP server still on.
func TestFormerRouterDoesNotReplaceHostsRouter(t *testing.T) {
	r := newRouterRig(t)
	r.follow(t, true)
	r.host.routers["eth0"] = []netip.Addr{secondRouter}
	r.runStaticContainer()
	r.lease.Router = firstRouter
	r.runContainer()
	r.wantGateway(t, secondRouter)
}

// Only the host uses the second router, as for a VPN.
func TestHostsRouterDoesNotReplaceLeasedRouterThatAnswers(t *testing.T) {
	r := newRouterRig(t)
	r.follow(t, true)
	r.host.routers["eth0"] = []netip.Addr{secondRouter}
	r.lease.Router = firstRouter
	r.runContainer()
	r.runStaticContainer()
	r.wantGateway(t, firstRouter)
}

// As the network's gateway, a container that routes for the LAN could not start at its address again.
func TestContainerDoesNotBecomeRouterOfItsNetwork(t *testing.T) {
	r := newRouterRig(t)
	r.follow(t, true)
	own := probedAddress.Addr()
	r.host.routers["eth0"] = []netip.Addr{own}
	r.lease.Router = own
	r.runContainer()
	r.devices[own] = []datapath.MAC{r.d.statusFromMemory().Endpoints[0].MAC}
	r.runStaticContainer()
	r.wantGateway(t, firstRouter)
}

func TestFollowRouterOffWinsOverRunningSearch(t *testing.T) {
	r := newRouterRig(t)
	r.follow(t, true)
	r.host.routers["eth0"] = []netip.Addr{secondRouter}
	r.onProbe = func(a netip.Addr) {
		if a == secondRouter {
			r.follow(t, false)
		}
	}
	r.runContainer()
	r.wantGateway(t, firstRouter)
}

func TestRestoredContainerShowsNewRouter(t *testing.T) {
	r := newRouterRig(t)
	r.runContainer()
	if err := r.d.AdoptGateway(t.Context(), net1, ep1, secondRouter); err != nil {
		t.Fatal(err)
	}
	r.restart()
	r.wantGateway(t, secondRouter)
	if got := r.d.statusFromMemory().Endpoints[0].Router; got != secondRouter {
		t.Errorf("the container has the gateway %s", got)
	}
}

func TestEarlierNetworkFollowsRouterOnlyByCommand(t *testing.T) {
	r := newRouterRig(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	hasGateways := func(network, container netip.Addr) {
		t.Helper()
		s := r.d.statusFromMemory()
		if s.Networks[0].Subnets[0].Gateway != network.String() || s.Endpoints[0].Router != container {
			t.Errorf("gateways %s and %s, want %s and %s", s.Networks[0].Subnets[0].Gateway, s.Endpoints[0].Router, network, container)
		}
	}
	check(r.nets.Delete(t.Context(), routerPrefix+net1))
	r.restart()
	r.lease.Router = secondRouter
	delete(r.devices, firstRouter)
	r.runContainer()
	found, err := r.d.CheckRouter(t.Context(), net1, secondRouter)
	check(err)
	if found != (RouterReport{Present: firstRouter, New: secondRouter}) {
		t.Errorf("report %+v", found)
	}
	hasGateways(firstRouter, firstRouter)

	check(r.d.SetFollowRouter(t.Context(), net1, true))
	r.stopContainer()
	waittest.Until(t, "the endpoint is deleted, so that its ID is new again", func() bool {
		r.d.mu.Lock()
		defer r.d.mu.Unlock()
		return r.d.networks[net1].endpoints[ep1] == nil
	})
	r.runContainer()
	r.restart()
	hasGateways(secondRouter, secondRouter)

	check(r.d.SetFollowRouter(t.Context(), net1, false))
	hasGateways(firstRouter, secondRouter)
	delete(r.devices, secondRouter)
	if r.d.CheckFree(t.Context(), "", probedAddress.Masked(), secondRouter) == nil {
		t.Error("the gateway of a running container is free")
	}
}

func TestReprobeFindsOnlyOtherDevices(t *testing.T) {
	for _, phones := range [][]datapath.MAC{nil, {{2, 3}}} {
		r := newRouterRig(t)
		r.noCarrier = true
		r.runContainer()
		router := r.devices[firstRouter]
		clear(r.devices)
		r.noCarrier = false
		r.carrierChanges++
		r.d.reprobeAll(t.Context()) // The switch's port does not forward yet.
		r.d.reprobeAll(t.Context())
		if len(r.probes) != 2 {
			t.Errorf("probes %v, want one for the gateway and one for the address", r.probes)
		}

		own := r.d.statusFromMemory().Endpoints[0].MAC
		r.devices[firstRouter] = router
		r.devices[probedAddress.Addr()] = slices.Concat(router, []datapath.MAC{own}, phones)
		r.clock.pass(time.Minute)
		r.d.reprobeAll(t.Context())
		if got := r.d.statusFromMemory().Endpoints[0].Conflicts; len(got) != len(phones) {
			t.Errorf("conflicts %v, want %v", got, phones)
		}
		if r.d.reprobeAll(t.Context()) {
			t.Error("the address stays in doubt")
		}
	}
}
