package driver

import (
	"fmt"
	"net"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/handover"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// webOptions returns the endpoint options of a container with --dns and published ports.
func webOptions() map[string]any {
	return map[string]any{plugin.OptionPortMap: realPorts[plugin.OptionPortMap], plugin.OptionDNSServers: []any{"1.1.1.1"}}
}

// TestSecondNetworkDoesNotBypassEgressGateway has the container web behind a gateway that forwards nothing, and on the
// network of a proxy. That network has the ports of web, and carries the gateway's own traffic.
func TestSecondNetworkDoesNotBypassEgressGateway(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{1, 2}, {2, 1}} {
		t.Run(fmt.Sprint("networks ", order), func(t *testing.T) {
			t.Parallel()
			h := newLeakHost(t)
			networks := map[int]string{1: net1, 2: net2}
			h.network(net1, 1, map[string]any{"egress": "group:vpn"})
			h.network(net2, 2, map[string]any{})
			endpoints := map[int]string{}
			for _, i := range order {
				endpoints[i] = h.attach(h.web, networks[i], i, 2, "/web", webOptions())
			}
			_, err := h.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net2, EndpointID: endpoints[2], Options: realPorts})
			h.ok("Program", err)
			h.web.Exec("sh", "-ec", "ip route del default via 10.1.0.1; ip route del default via fd00:1::1")
			proxy := netnstest.New(t)
			h.attach(proxy, net2, 2, 3, "/proxy", nil)
			h.attach(h.vpn, net1, 1, 4, "/vpn", inGroup)
			h.attach(h.vpn, net2, 2, 4, "/vpn", nil)
			h.listen(h.web, ":80")
			h.listen(h.router, ":81")
			works := func(when string) {
				t.Helper()
				h.send(h.web, "eth2", privateSites, "53")
				h.wantOnly(when, h.web, "eth2", privateSites, sites)
				h.wantOnly(when+", the gateway", h.vpn, "eth2", sites, nil)
				h.wantConnection(proxy, "", "10.2.0.2:80")
				h.wantConnection(proxy, "", "[fd00:2::2]:80")
				for _, private := range privateSites {
					h.wantConnection(h.web, "", net.JoinHostPort(private, "81"))
				}
				h.wantPublishedPort()
				h.idle(when)
			}
			works("at first")
			resolver := h.listen(h.host, ":53")
			h.wantConnection(proxy, "", "10.2.0.1:53")
			wantReached(t, "the host's DNS server", false, connection{h.web, "10.2.0.1:53"}, connection{h.web, "[fd00:2::1]:53"})
			h.check("stop the host's DNS server", resolver.Close())

			h.endPlugin()
			h.flush()
			h.wantOnly("after a flush without the plugin", h.web, "eth2", privateSites, sites)
			h.start()
			works("after the plugin's start")

			h.host.Exec("sh", "-ec", "ip rule del from 10.2.0.2; ip -6 rule del from fd00:2::2")
			h.wantOnly("without the routing rules", h.web, "eth2", privateSites, sites)
			h.repair()
			h.idle("the repair")

			_, err = h.d.handleLeave(t.Context(), wire.LeaveRequest{NetworkID: net1, EndpointID: endpoints[1]})
			h.ok("leave the gateway's network", err)
			h.wantOnly("on the second network alone", h.web, "eth2", sites, nil)
			h.wantTableUnused(record.RoutingTable(endpoints[2]))
		})
	}
}

func TestContainerBehindEgressGatewayNeedsOwnDNSForSecondNetwork(t *testing.T) {
	t.Parallel()
	h := newLeakHost(t)
	const stored, closed = net3, "4444444444444444444444444444444444444444444444444444444444444444"
	networks := map[int]string{1: net1, 2: net2, 3: stored, 4: closed}
	h.network(net1, 1, map[string]any{"egress": "group:vpn"})
	h.network(net2, 2, map[string]any{})
	h.network(stored, 3, map[string]any{"egress": "group:vpn"})
	h.network(closed, 4, map[string]any{"egress": "none"})
	h.check("remove the mark, which an earlier release did not write", h.nets.Delete(t.Context(), ownDNSPrefix+stored))
	h.restart()

	plain := map[string]any{plugin.OptionPortMap: []any{}}
	withDNS := map[string]any{plugin.OptionPortMap: []any{}, plugin.OptionDNSServers: []any{"1.1.1.1"}}
	gateway := map[string]any{plugin.OptionPortMap: []any{}, "group": "vpn"}
	for i, c := range []struct {
		name          string
		first, second int
		options       map[string]any
		refused       bool
	}{
		{"the gateway's network first", 1, 2, plain, true},
		{"the gateway's network last", 2, 1, plain, true},
		{"with --dns", 2, 1, withDNS, false},
		{"the gateway itself", 2, 1, gateway, false},
		{"a second network without a default route", 4, 1, plain, false},
		{"a stored network", 2, 3, plain, false},
	} {
		last := 10 + i
		_, err := h.connect(nil, networks[c.first], c.first, last, "/"+c.name, c.options)
		h.ok(c.name, err)
		_, err = h.connect(nil, networks[c.second], c.second, last, "/"+c.name, c.options)
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "--dns 1.1.1.1") {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestUpdatedNetworkStillNeedsOwnDNS(t *testing.T) {
	t.Parallel()
	h := newLeakHost(t)
	h.network(net1, 1, map[string]any{"egress": "group:vpn"})
	h.network(net2, 2, map[string]any{})
	exported, err := h.d.ExportNetwork(t.Context(), handover.ExportRequest{Network: net1, Removing: true})
	h.check("export the network", err)
	_, err = h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
	h.ok("delete the network", err)
	h.d.ExpectSuccessor(handover.Successor{})
	h.network(net3, 3, map[string]any{"egress": "group:vpn"})
	h.check("import the network", h.d.ImportNetwork(t.Context(), handover.ImportRequest{Network: net3, State: exported.State}))
	h.restart()

	withoutDNS := map[string]any{plugin.OptionPortMap: []any{}}
	_, err = h.connect(nil, net3, 3, 10, "/app", withoutDNS)
	h.ok("connect to the successor", err)
	_, err = h.connect(nil, net2, 2, 10, "/app", withoutDNS)
	if !strings.Contains(fmt.Sprint(err), "--dns 1.1.1.1") {
		t.Errorf("the second network: got %v, want a refusal", err)
	}
}
