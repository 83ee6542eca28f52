//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/reachability"
)

// intendedDifferences has all paths on which weft may differ from Docker's drivers.
var intendedDifferences = []reachability.Difference{
	{Row: "published port, used from another network", Want: sourceStaysBetweenBridges},
	{Row: "published port, used from the server's own network, behind ufw", Want: hairpinNeedsNoInputRule},
	{Row: "published port, used by the host at the gateway of another network", Want: hostKeepsGatewayAsSource},
	{Row: "published port of a container without IPv6, used by IPv6 from an internal network", Want: proxyRefusesInternalNetworks},
	{Row: "from a container to another program's bridge, such as `virbr0`", Want: forwardChainDecidesAboutOtherBridges},
	{Row: "IPv6 between such a bridge and the host's cards, if the driver has turned forwarding on", Want: guardSparesOtherBridges},
	{Row: "the host, and containers on its bridges", Want: hostAccessAdmitsHostAndBridges},
	{Row: "clients on the host's tunnels and other bridges", Want: hostAccessLeavesVirtualMachinesToFirewall},
	{Row: "from a container to the host", Want: hostAccessLeadsToHost},
	{Row: "`-p`", Want: lanContainersPublishPorts},
}

func TestIntendedDifferencesAreRowsOfParityPage(t *testing.T) {
	page, err := os.ReadFile("../docs/parity.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range intendedDifferences {
		if !strings.Contains(string(page), "\n| "+d.Row+" |") {
			t.Errorf("docs/parity.md has no row %q", d.Row)
		}
	}
}

// translatedToWeftBridge reports whether weft's DNAT, and not its proxy, leads to a container on a bridge.
func translatedToWeftBridge(c reachability.Case) bool {
	onWeftBridge := c.Server.IsContainerOn(reachability.Bridge) && c.IsWeft(c.Server.Networks[0])
	return c.Published() && !c.LoopbackOnly() && onWeftBridge && c.HasFamily(c.Server)
}

func sourceStaysBetweenBridges(c reachability.Case) (reachability.Want, bool) {
	client := c.SourceNetwork()
	fromWeft := c.From.IsContainerOn(reachability.Bridge) && c.IsWeft(client)
	masqueraded := c.Masquerade || c.Server.IsOn(client)
	want := reachability.Want{Open: c.Docker[c.Path].Open(), Source: c.From.Name + "@" + client.Name}
	return want, fromWeft && translatedToWeftBridge(c) && !masqueraded
}

func hairpinNeedsNoInputRule(c reachability.Case) (reachability.Want, bool) {
	own := c.Server.Networks[0]
	return reachability.Want{Open: true, Source: "host@" + own.Name}, c.From.Container && c.SourceNetwork() == own && translatedToWeftBridge(c)
}

func hostKeepsGatewayAsSource(c reachability.Case) (reachability.Want, bool) {
	atOtherGateway := c.From.IsHost() && c.Network.Kind == reachability.Bridge && c.Network != c.Server.Networks[0]
	mayLoseReply := c.Server.IsOn(c.Network) && (c.Proto == "udp" || c.Target.Addr().Is6())
	want := reachability.Want{Open: true, Source: "host@" + c.Network.Name, OrClosed: mayLoseReply}
	return want, atOtherGateway && c.IsWeft(c.Network) && translatedToWeftBridge(c)
}

func proxyRefusesInternalNetworks(c reachability.Case) (reachability.Want, bool) {
	proxied := c.Published() && c.IsWeft(c.Server.Networks[0]) && !c.HasFamily(c.Server)
	return reachability.Want{}, proxied && c.From.IsContainerOn(reachability.Internal)
}

func forwardChainDecidesAboutOtherBridges(c reachability.Case) (reachability.Want, bool) {
	fromWeft := c.From.IsContainerOn(reachability.Bridge) && c.IsWeft(c.From.Networks[0])
	return reachability.Want{OrDocker: true}, fromWeft && c.To.IsVM() && !c.DropRules
}

func guardSparesOtherBridges(c reachability.Case) (reachability.Want, bool) {
	betweenDevices := !c.From.Container && !c.To.Container && !c.From.IsHost() && !c.To.IsHost()
	crossesBridge := c.From.IsVM() != c.To.IsVM()
	return reachability.Want{Open: true, OrDocker: true}, betweenDevices && crossesBridge && c.Target.Addr().Is6() && !c.DropRules
}

func hostAccessAdmitsHostAndBridges(c reachability.Case) (reachability.Want, bool) {
	admitted := c.From.IsHost() || c.From.IsContainerOn(reachability.Bridge)
	return reachability.Want{Open: c.HasFamily(c.From)}, admitted && c.HasHostAccess(c.To)
}

// hostAccessLeavesVirtualMachinesToFirewall follows the policy of FORWARD. Docker always sets DROP for IPv4. For IPv6,
// it does so only if one of its own bridges has IPv6, and otherwise weft's guard spares the virtual machine's bridge.
func hostAccessLeavesVirtualMachinesToFirewall(c reachability.Case) (reachability.Want, bool) {
	policyAccepts := c.Target.Addr().Is6() && !c.HasDockerBridgeWithIPv6() && !c.FirewallDropsForwarded
	return reachability.Want{Open: policyAccepts && !c.DropRules}, c.From.IsVM() && c.HasHostAccess(c.To)
}

// hostAccessLeadsToHost wants a container to reach on the host what a device on the LAN reaches.
func hostAccessLeadsToHost(c reachability.Case) (reachability.Want, bool) {
	model := c.FromLaptop()
	if publishedOnWeftLAN(c) && !c.LoopbackOnly() {
		model = model.ToBridgePort()
	}
	want := reachability.Want{Open: c.Docker[model].Open(), OrDocker: c.Network.Kind != reachability.LAN}
	return want, c.HasHostAccess(c.From) && c.To.IsHost()
}

// lanContainersPublishPorts wants a port to be open for the bridges, and for whoever reaches a port of Docker's bridge
// at the same address.
func lanContainersPublishPorts(c reachability.Case) (reachability.Want, bool) {
	bound := !c.LoopbackOnly() || c.Network.Kind == reachability.Loopback
	fromBridge := c.From.IsContainerOn(reachability.Bridge) && c.HasFamily(c.From)
	return reachability.Want{Open: bound && (fromBridge || c.Docker[c.ToBridgePort()].Open())}, publishedOnWeftLAN(c)
}

func publishedOnWeftLAN(c reachability.Case) bool {
	return c.Published() && c.Server.IsContainerOn(reachability.LAN) && c.IsWeft(c.Server.Networks[0])
}
