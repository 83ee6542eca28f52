//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// combined is a host that combines the set-ups of several tests: an existing bridge, a passthru parent, a LAN network
// with host access, a container on two networks, one that shares another's network namespace, and a second instance
// with its own network.
type combined struct {
	*harness.Engine
	second *harness.Engine
}

// onHost sets up the host's networking, as its own configuration would at each boot.
func (c combined) onHost(tb testing.TB) {
	tb.Helper()
	c.Net(tb, "ip", "link", "add", "br7", "type", "bridge")
	c.Net(tb, "ip", "addr", "add", "10.217.0.1/24", "dev", "br7")
	c.Net(tb, "ip", "link", "set", "br7", "up")
	c.Net(tb, "ip", "link", "add", "pass0", "type", "veth", "peer", "name", "pass0p")
	c.Net(tb, "ip", "addr", "add", "10.218.0.1/24", "dev", "pass0p")
	c.Net(tb, "ip", "link", "set", "pass0p", "up")
	c.Net(tb, "ip", "link", "set", "pass0", "up")
}

// check connects to every container over every path and verifies the name in its reply.
func (c combined) check(t *testing.T, when string) {
	t.Helper()
	for to, name := range map[string]string{
		harness.Host4 + ":8081": "web", harness.Host4 + ":8082": "station", "[" + harness.Host6 + "]:8082": "station",
		harness.Host4 + ":8083": "both", harness.Host4 + ":8084": "both", harness.Host4 + ":8090": "their-web",
	} {
		c.Sees(t, c.LAN.Client, to, name)
	}
	station := strings.Fields(c.Must(t, "inspect", "-f", "{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}", "station"))
	for _, a := range []string{station[0], "[" + station[1] + "]"} {
		c.Sees(t, c.LAN.Client, a+":80", "station")
		c.Sees(t, c.Machine, a+":80", "station")
		c.Sees(t, c.LAN.Client, a+":80", client4or6(a))
	}
	c.Sees(t, c.Machine, "10.218.0.2:80", "alone")
	c.Dials(t, "both", c.Address(t, "beside1", "net1"), "beside1")
	c.Dials(t, "both", c.Address(t, "beside2", "net2"), "beside2")
	out, err := c.In("station", "/probe", "dial", "-wait", harness.Patience(), "tcp", harness.Client4+":7000")
	if err != nil {
		t.Fatal(err)
	}
	if said, err := harness.Output(out); err != nil || strings.Contains(said, `"err"`) {
		t.Errorf("station to the LAN: %s %v", said, err)
	}
	if t.Failed() {
		t.Fatalf("%s", when)
	}
}

// client4or6 returns the client's address of the same family as a.
func client4or6(a string) string {
	if strings.HasPrefix(a, "[") {
		return harness.Client6
	}
	return harness.Client4
}

// started starts the containers that the engine could not start yet, such as the one that shares another's network
// namespace.
func (c combined) started(t *testing.T) {
	t.Helper()
	for _, n := range []string{"web", "station", "alone", "both", "beside1", "beside2", "their-web", "joined"} {
		waittest.For(t, n+" runs", func() error {
			_, err := c.Docker("start", n)
			return err
		})
	}
}

// TestMixedNetworksSurviveKillsAndReboot applies typical events to a combined host: containers that come and go on a
// second network, a killed plugin, a killed engine whose containers keep running, and a reboot.
func TestMixedNetworksSurviveKillsAndReboot(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "many restarts; in make test-all, see TestGuaranteesHoldInGeneratedHistories")
	c := combined{Engine: harness.NewEngine(t, map[string]any{"live-restore": true})}
	c.InstallPlugin(t)
	c.second = newNeighbor(t, c.Engine).Engine
	c.onHost(t)
	c.LAN.Client.Serve(t, "tcp:7000")
	c.WeftNetwork(t, "existing", "--subnet", "10.217.0.0/24", "--gateway", "10.217.0.1", "--ip-range", "10.217.0.128/25", "-o", "bridge=br7")
	c.WeftNetwork(t, "pass", "--subnet", "10.218.0.0/24", "--gateway", "10.218.0.1",
		"-o", "mode=macvlan", "-o", "parent=pass0", "-o", "macvlan_mode=passthru", "-o", "probe=false")
	c.WeftNetwork(t, "lan", lan6Args("-o", "mode=macvlan", "-o", "host_access=true", "-o", "probe=false")...)
	c.WeftNetwork(t, "net1", "--subnet", net1)
	c.WeftNetwork(t, "net2", "--subnet", net2)
	c.Run(t, "web", "--network", "existing", "-p", "8081:80", "-p", "8053:53/udp")
	c.Run(t, "alone", "--network", "pass")
	c.Run(t, "station", "--network", "lan", "-p", "8082:80")
	c.Run(t, "both", "--network", "net1", "-p", "8083:80", "-p", "8084:81")
	c.Must(t, "network", "connect", "net2", "both")
	c.Run(t, "beside1", "--network", "net1")
	c.Run(t, "beside2", "--network", "net2")
	c.Must(t, "run", "-d", "--name", "joined", "--network", "container:both", harness.Image, "/probe", "serve", "tcp:81")
	c.check(t, "at first")

	for _, n := range []string{"net2", "net1"} {
		c.Must(t, "network", "disconnect", n, "both")
		c.Sees(t, c.LAN.Client, harness.Host4+":8083", "both")
		c.Sees(t, c.LAN.Client, harness.Host4+":8084", "both")
		c.Must(t, "network", "connect", n, "both")
		c.check(t, "off "+n+" and on it again")
	}
	s := harness.StartStream(t, c.LAN.Client, harness.Host4+":8081")
	lan := harness.StartStream(t, c.LAN.Client, c.Address(t, "station", "lan")+":80")
	flow := harness.StartFlow(t, c.LAN.Client, harness.Host4+":8053")
	lanFlow := harness.StartFlow(t, c.LAN.Client, c.Address(t, "station", "lan")+":53")
	for _, p := range []*harness.Engine{c.Engine, c.second} {
		p.KillPlugin(t)
		p.WaitPlugin(t)
		c.check(t, p.Plugin+" killed")
	}
	c.Kill(t)
	c.Start(t)
	c.second.Daemon = c.Daemon
	c.WaitPlugin(t)
	c.second.WaitPlugin(t)
	c.check(t, "the engine killed")
	flow.CheckNoLoss(t)
	lanFlow.CheckNoLoss(t)
	s.Finish(t, "published on a bridge of the host: plugins and engine killed")
	lan.Finish(t, "macvlan: plugins and engine killed")
	// The container "joined" shares the network namespace of "both", and loses it when "both" stops.
	c.Must(t, "restart", "web", "alone", "station", "both", "joined", "beside1", "beside2", "their-web")
	c.check(t, "restarted")
	c.CutPower(t, func() { c.onHost(t) })
	c.second.Daemon = c.Daemon
	c.WaitPlugin(t)
	c.second.WaitPlugin(t)
	c.started(t)
	c.check(t, "booted")

	c.Must(t, "rm", "-f", "web", "alone", "station", "joined", "both", "beside1", "beside2")
	if err := c.RemoveNetworks(t, []string{"existing", "pass", "lan", "net1", "net2"}); err != nil {
		t.Fatal(err)
	}
	c.Sees(t, c.LAN.Client, harness.Host4+":8090", "their-web")
	c.Must(t, "rm", "-f", "their-web")
	c.Must(t, "network", "rm", "theirs")
	for _, p := range []*harness.Engine{c.Engine, c.second} {
		p.CheckClean(t)
	}
	if _, err := harness.Output(c.InNet("ip", "link", "show", "br7")); err != nil {
		t.Error(errors.Join(fmt.Errorf("the host's own bridge is gone"), err))
	}
}
