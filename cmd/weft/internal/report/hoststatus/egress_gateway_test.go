package hoststatus

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
)

func TestEgressGatewayIsAdvisedToKeepAntispoofing(t *testing.T) {
	// A container whose name is unknown may also be an egress gateway.
	for name, want := range map[string]string{"vpn": KeepAntispoofing, "router": "allowed_addresses=", "": "never a network's egress gateway"} {
		h := Empty()
		h.Endpoints = []status.Endpoint{{ID: "a", Container: "vpn", EgressGateway: true}, {ID: "b", Container: name, Refused: map[string]uint64{"address": 3}}}
		for _, got := range []string{fmt.Sprint(h.Findings()), fmt.Sprint(h.endpoints(false))} {
			if !strings.Contains(got, want) {
				t.Errorf("container %q: %s, want %q", name, got, want)
			}
		}
	}
}

func TestStatusWarnsOfMissingEgressGateway(t *testing.T) {
	const want = "no container of group vpn runs, so outbound traffic is blocked"
	web := status.Endpoint{State: "up"}
	for _, c := range []struct {
		list    []status.Endpoint
		missing bool
	}{
		{nil, false},
		{[]status.Endpoint{web}, true},
		{[]status.Endpoint{web, {State: "left", EgressGateway: true}}, true},
		{[]status.Endpoint{web, {State: "up", EgressGateway: true}}, false},
	} {
		h := Empty()
		h.Networks = []status.Network{{ID: "n", Egress: "driver", Options: map[string]string{"egress": "group:vpn"}}}
		h.Networks[0].CheckEgressGateway(c.list)
		table := fmt.Sprint(h.networks(true))
		if strings.Contains(table, want) != c.missing || strings.Contains(fmt.Sprint(h.Findings()), want) != c.missing || strings.Contains(table, "driver ") {
			t.Errorf("%+v: %s %v", c, table, h.Findings())
		}
	}
}

func TestOneDroppedFrameIsSingular(t *testing.T) {
	if got, want := describeDrops(status.Endpoint{Refused: map[string]uint64{"mac": 1}}), "1 frame dropped (mac 1)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
