package driver

import (
	"context"
	"fmt"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// createWithPort returns the body of CreateEndpoint for a container with -p 8080:80.
func createWithPort(network, endpoint, addr string) string {
	return fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q},"Options":{%s}}`, network, endpoint, addr, port8080Options)
}

func TestPrecheckRefusesPortOfAnotherProgram(t *testing.T) {
	for options, refused := range map[string]bool{
		`{}`:                  true,
		egressAllow:           true,
		`{"egress":"engine"}`: false,
		`{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`: false,
	} {
		t.Run(options, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
			r.kernel.taken[port8080] = true
			if refused {
				r.refused("CreateEndpoint", createWithPort(net1, ep1, "10.1.0.2/24"), "in use by another program")
				r.idle()
				delete(r.kernel.taken, port8080)
			}
			r.must("CreateEndpoint", createWithPort(net1, ep2, "10.1.0.2/24"))
			r.wantListening()
			r.idle()
		})
	}
}

func TestPrecheckRefusesPortOnlyIfHolderIsAnotherContainer(t *testing.T) {
	beginConnect := func(r *rig) { r.must("EndpointOperInfo", ids(net1, ep1)) }
	joinThird := func(r *rig) {
		beginConnect(r)
		r.connectNewNetwork(net3, ep3, "10.3.0.", "")
	}
	endConnect := beginConnect
	failConnect := func(r *rig) { r.must("Leave", ids(net3, ep3)) }
	restart := (*rig).restart
	wait := func(r *rig) { r.d.started = r.d.now().Add(-joinTime) }
	onNet1, onNet2 := createWithPort(net1, ep2, "10.1.0.3/24"), createWithPort(net2, ep2, "10.2.0.2/24")
	for name, c := range map[string]struct {
		holderPort uint16 // the container port to which host port 8080 leads
		events     []func(*rig)
		create     string
		refused    bool
	}{
		"settled holder":             {80, nil, onNet2, true},
		"settled on two networks":    {80, []func(*rig){joinThird, endConnect}, onNet2, true},
		"same network":               {80, []func(*rig){beginConnect}, onNet1, true},
		"other container port":       {81, []func(*rig){beginConnect}, onNet2, true},
		"long after a restart":       {80, []func(*rig){restart, wait}, onNet2, true},
		"connect":                    {80, []func(*rig){beginConnect}, onNet2, false},
		"connect after a failed one": {80, []func(*rig){joinThird, failConnect, beginConnect}, onNet2, false},
		"connect across a restart":   {80, []func(*rig){beginConnect, restart}, onNet2, false},
		"connect after a restart":    {80, []func(*rig){restart, wait, beginConnect}, onNet2, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
			r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
			r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
			r.must("Join", joinBody(net1, ep1))
			r.kernel.moveIn(record.HostEnd(ep1))
			r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, c.holderPort, "", 8080, 8080)))
			endConnect(r)
			for _, event := range c.events {
				event(r)
			}
			if c.refused {
				r.refused("CreateEndpoint", c.create, "in use by another container")
			} else {
				r.must("CreateEndpoint", c.create)
			}
			r.idle()
		})
	}
}

func TestPrecheckAcceptsPortThatSecondPluginMayHold(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.Links = func(context.Context) ([]datapath.LinkFacts, error) { return []datapath.LinkFacts{{Other: true}}, nil }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.kernel.taken[port8080] = true
	r.must("CreateEndpoint", createWithPort(net1, ep1, "10.1.0.2/24"))
}
