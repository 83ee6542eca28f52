package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// betweenBridges has a client on proxy, which uses a port that dns publishes on default. dns is on both.
func betweenBridges() *pathCheck {
	on := func(network, addr string) engine.Endpoint {
		return engine.Endpoint{Network: network, NetworkName: network, IPv4: netip.MustParseAddr(addr)}
	}
	side := func(name string, endpoints ...engine.Endpoint) Side {
		return Side{Kind: Container, Name: name, Addr: endpoints[0].IPv4, Endpoints: endpoints}
	}
	return &pathCheck{Facts: &Facts{
		From:       side("web", on("proxy", "10.2.0.3")),
		To:         Side{Kind: ThisHost, Addr: netip.MustParseAddr("192.0.2.1")},
		Port:       8080,
		Outcome:    nettrace.Silent,
		publisher:  side("dns", on("default", "10.1.0.2"), on("proxy", "10.2.0.2")),
		sourceKept: true,
		Networks:   []status.Network{{ID: "default", Mode: "bridge"}, {ID: "proxy", Mode: "bridge"}},
		Endpoints:  []status.Endpoint{{Ports: []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("10.1.0.2:80")}}}},
	}}
}

func TestDirectReplyNamesPublishersAddressOnSharedNetwork(t *testing.T) {
	w := betweenBridges()
	w.checkDirectReply()
	if w.stop == nil || w.stop.code != OtherWayBack || !strings.HasSuffix(w.stop.do, "10.2.0.2:80") {
		t.Errorf("got %+v", w.stop)
	}
}

func TestDropByPolicyOfSharedNetworkNamesThatNetwork(t *testing.T) {
	for _, chain := range []string{"asks4", "shared_network"} {
		c := betweenBridges().weftDropCause(nettrace.Seen{Chain: chain})
		if c.code != Policy || c.culprit != "proxy" || !strings.HasPrefix(c.do, "weft policy test web 10.2.0.2 tcp 80") {
			t.Errorf("%s: got %+v", chain, c)
		}
	}
}

func TestMasqueradeBridgesIsNamedOnlyWhereItChangesTheSource(t *testing.T) {
	for name, change := range map[string]func(*Facts){
		"source kept":     func(*Facts) {},
		"masqueraded":     func(f *Facts) { f.sourceKept = false },
		"Docker's bridge": func(f *Facts) { f.Networks = f.Networks[:1] },
		"LAN":             func(f *Facts) { f.Networks[1].Mode = "macvlan" },
		"without NAT":     func(f *Facts) { f.senderWithoutNAT = true },
		"routed":          func(f *Facts) { f.Networks[1].Options = map[string]string{"gateway_mode_ipv4": "routed"} },
	} {
		w := betweenBridges()
		change(w.Facts)
		var a Answer
		w.noteKeptSource(&a)
		if strings.Contains(a.Differs, "weft network update default -o masquerade_bridges=true") != (name == "source kept") {
			t.Errorf("%s: got %q", name, a.Differs)
		}
	}
}
