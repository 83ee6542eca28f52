package driver

import (
	"net/netip"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// bypassesBridge sends bulk TCP between two containers in both IP families, and reports whether the bridge forwarded
// none of it.
func bypassesBridge(t *testing.T, host *netnstest.NS, from, to testPeer) bool {
	t.Helper()
	// The chain must come before br_netfilter: on Linux 6.1, one with its priority, 0, sees no IP packets.
	host.Exec("nft", "add table bridge count; add chain bridge count forward { type filter hook forward priority -200; }; "+
		"flush chain bridge count forward; add rule bridge count forward meta l4proto tcp meta length > 1000 counter")
	sendBulk(t, from.ns, to.ns, to.v4)
	sendBulk(t, from.ns, to.ns, to.v6)
	return strings.Contains(host.Exec("nft", "list", "table", "bridge", "count"), "counter packets 0 ")
}

func TestFramesBypassBridgeOnlyWithFastPath(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"true": true, "false": false} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			host := netnstest.Enter(t)
			h := newBridgeHost(t, host, "1", map[string]any{"fastpath": value})
			a := h.startContainer(ep1, 2, nil)
			b := h.startContainer(ep2, 3, nil)
			if got := bypassesBridge(t, host, a, b); got != want {
				t.Errorf("frames bypass the bridge: %t", got)
			}
			if shown := h.d.statusFromMemory().Networks[0].Options["fastpath"] == "true"; shown != want {
				t.Errorf("the status shows the option: %t", shown)
			}
		})
	}
}

// TestFastPathOfBridgeIsRepairedAndRemoved follows the fast path through a restart, changes of anti-spoofing, damage
// and the network's deletion.
func TestFastPathOfBridgeIsRepairedAndRemoved(t *testing.T) {
	t.Parallel()
	host := netnstest.Enter(t)
	h := newBridgeHost(t, host, "1", map[string]any{"fastpath": "true", record.OptionBridgeName: "lan.7"})
	a := h.startContainer(ep1, 2, nil)
	b := h.startContainer(ep2, 3, nil)
	h.restart()
	h.idle("restart")
	h.ok("anti-spoofing off", h.d.SetAntispoof(t.Context(), net1, false))
	h.ok("anti-spoofing on", h.d.SetAntispoof(t.Context(), net1, true))
	for _, damage := range []string{
		"delete table netdev weft",
		"flush table netdev weft",
		"flush map netdev weft here_" + record.BridgeName(net1),
	} {
		host.Exec("nft", damage)
		if bypassesBridge(t, host, a, b) {
			t.Errorf("frames bypass the bridge after %q", damage)
		}
		_, err := h.d.Reconcile(t.Context())
		h.ok("repair of "+damage, err)
		if !bypassesBridge(t, host, a, b) {
			t.Errorf("frames take the bridge after the repair of %q", damage)
		}
	}
	_, err := h.d.handleLeave(t.Context(), wire.LeaveRequest{NetworkID: net1, EndpointID: ep1})
	h.ok("Leave", err)
	_, err = h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
	h.ok("DeleteNetwork", err)
	if left := host.Exec("nft", "list", "tables", "netdev"); left != "" {
		t.Errorf("left behind: %s", left)
	}
}

// TestFastPathKeepsConnectionsThroughBridgeWorking checks connections whose requests take the bridge: the replies of a
// published port must return through NAT, and those to a second address through connection tracking.
func TestFastPathKeepsConnectionsThroughBridgeWorking(t *testing.T) {
	t.Parallel()
	for _, netfilter := range []string{"0", "1"} {
		t.Run("br_netfilter "+netfilter, func(t *testing.T) {
			t.Parallel()
			host := netnstest.Enter(t)
			h := newBridgeHost(t, host, netfilter, map[string]any{"fastpath": "true"})
			server := h.startContainer(ep1, 2, nil)
			client := h.startContainer(ep2, 3, map[string]any{"allowed_addresses": "10.1.0.50"})
			server.ns.Gateway(netip.MustParseAddr("10.1.0.1"))
			server.listen(t)
			_, err := h.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
			h.ok("Program", err)
			for _, from := range []testPeer{client, server} {
				for _, port := range []string{"10.1.0.1:8080", "[fd00:1::1]:8080"} {
					if !from.reaches(t, "tcp", port, true) {
						t.Errorf("%s does not reach the published port %s", from.v4, port)
					}
				}
			}
			host.Exec("nft", "table ip strict { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }")
			client.ns.Exec("ip", "addr", "add", "10.1.0.50/32", "dev", "eth0")
			sendBulk(t, server.ns, client.ns, "10.1.0.50")
			client.v4 = "10.1.0.50"
			if !client.reaches(t, "tcp", server.v4+":80", true) {
				t.Error("the client's second address does not reach the server")
			}
		})
	}
}

func TestFastPathRefusesLaterPolicyAndEndpointRates(t *testing.T) {
	t.Parallel()
	h := newBridgeHost(t, netnstest.Enter(t), "1", map[string]any{"fastpath": "true"})
	wantRefused := func(what string, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "fastpath=true") || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: got %v, want an error that names it and fastpath=true", what, err)
		}
		h.idle(what)
	}
	wantRefused("a policy", h.d.setPolicyLocked(t.Context(), h.d.networks[net1], record.PolicyChange{Policy: policy.Policy{Closed: true}, Set: 1}, NetworkDescription{}))
	for name, value := range map[string]string{"rate_in": "1mbit", "rate_out": "1mbit", "dscp": "ef", "priority": "5"} {
		_, err := h.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1,
			Options: map[string]any{name: value}, Interface: &wire.EndpointInterface{Address: "10.1.0.2/24"}})
		wantRefused(name, err)
	}
}
