package driver

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/probehint"
)

var firstRouter, secondRouter = netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.1.0.254")

// routerRig is a LAN whose devices and lease a test changes.
type routerRig struct {
	probeRig
	devices   map[netip.Addr][]datapath.MAC
	lease     probehint.LeaseState
	noCarrier bool
}

func newRouterRig(t *testing.T) *routerRig {
	t.Helper()
	r := &routerRig{devices: map[netip.Addr][]datapath.MAC{firstRouter: {{2, 1}}, secondRouter: {{2, 2}}}}
	r.network = net1
	r.rig = newRigWith(t, func(c *Config) {
		c.PacedLAN = r
		c.LeaseState = func(string, netip.Prefix, netip.Addr) probehint.LeaseState { return r.lease }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	return r
}

func (r *routerRig) ProbeOnLAN(_ context.Context, p datapath.Probe) (datapath.MAC, bool, error) {
	if r.noCarrier {
		return datapath.MAC{}, false, datapath.ErrNotConnected
	}
	r.probes = append(r.probes, p)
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
	r.runContainer()
	r.restart()
	hasGateways(secondRouter, secondRouter)

	check(r.d.SetFollowRouter(t.Context(), net1, false))
	hasGateways(firstRouter, secondRouter)
	delete(r.devices, secondRouter)
	if r.d.CheckFree(t.Context(), probedAddress.Masked(), secondRouter) == nil {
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
