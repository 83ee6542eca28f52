//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// combined is a host that combines the set-ups of several tests: an existing bridge, a passthru parent, a LAN network
// with host access, a container on two networks, one that shares another's network namespace, and a second instance
// with its own network.
type combined struct {
	*engine
	second *engine
}

// onHost sets up the host's networking, as its own configuration would at each boot.
func (c combined) onHost(tb testing.TB) {
	tb.Helper()
	c.net(tb, "ip", "link", "add", "br7", "type", "bridge")
	c.net(tb, "ip", "addr", "add", "10.217.0.1/24", "dev", "br7")
	c.net(tb, "ip", "link", "set", "br7", "up")
	c.net(tb, "ip", "link", "add", "pass0", "type", "veth", "peer", "name", "pass0p")
	c.net(tb, "ip", "addr", "add", "10.218.0.1/24", "dev", "pass0p")
	c.net(tb, "ip", "link", "set", "pass0p", "up")
	c.net(tb, "ip", "link", "set", "pass0", "up")
}

// check connects to every container over every path and verifies the name in its reply.
func (c combined) check(t *testing.T, when string) {
	t.Helper()
	for to, name := range map[string]string{
		host4 + ":8081": "web", host4 + ":8082": "station", "[" + host6 + "]:8082": "station",
		host4 + ":8083": "both", host4 + ":8084": "both", host4 + ":8090": "twin",
	} {
		c.sees(t, c.lan.client, to, name)
	}
	station := strings.Fields(c.must(t, "inspect", "-f", "{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}", "station"))
	for _, a := range []string{station[0], "[" + station[1] + "]"} {
		c.sees(t, c.lan.client, a+":80", "station")
		c.sees(t, c.machine, a+":80", "station")
		c.sees(t, c.lan.client, a+":80", client4or6(a))
	}
	c.sees(t, c.machine, "10.218.0.2:80", "alone")
	c.dials(t, "both", c.address(t, "beside1", "net1"), "beside1")
	c.dials(t, "both", c.address(t, "beside2", "net2"), "beside2")
	out, err := c.in("station", "/probe", "dial", "-wait", patience(), "tcp", client4+":7000")
	if err != nil {
		t.Fatal(err)
	}
	if said, err := output(out); err != nil || strings.Contains(said, `"err"`) {
		t.Errorf("station to the LAN: %s %v", said, err)
	}
	if t.Failed() {
		t.Fatalf("%s", when)
	}
}

// client4or6 returns the client's address of the same family as a.
func client4or6(a string) string {
	if strings.HasPrefix(a, "[") {
		return client6
	}
	return client4
}

// started starts the containers that the engine could not start yet, such as the one that shares another's network
// namespace.
func (c combined) started(t *testing.T) {
	t.Helper()
	for _, n := range []string{"web", "station", "alone", "both", "beside1", "beside2", "twin", "joined"} {
		waittest.For(t, n+" runs", func() error {
			_, err := c.docker("start", n)
			return err
		})
	}
}

// TestMixedNetworksSurviveKillsAndReboot applies typical events to a combined host: containers that come and go on a
// second network, a killed plugin, a killed engine whose containers keep running, and a reboot.
func TestMixedNetworksSurviveKillsAndReboot(t *testing.T) {
	t.Parallel()
	c := combined{engine: newEngine(t, map[string]any{"live-restore": true})}
	c.installPlugin(t)
	c.second = c.neighbor(t).engine
	c.onHost(t)
	c.lan.client.serve(t, "tcp:7000")
	c.oursNetwork(t, "existing", "--subnet", "10.217.0.0/24", "--gateway", "10.217.0.1", "--ip-range", "10.217.0.128/25", "-o", "bridge=br7")
	c.oursNetwork(t, "pass", "--subnet", "10.218.0.0/24", "--gateway", "10.218.0.1",
		"-o", "mode=macvlan", "-o", "parent=pass0", "-o", "macvlan_mode=passthru", "-o", "probe=false")
	c.oursNetwork(t, "lan", lan6Args("-o", "mode=macvlan", "-o", "host_access=true", "-o", "probe=false")...)
	c.oursNetwork(t, "net1", "--subnet", net1)
	c.oursNetwork(t, "net2", "--subnet", net2)
	c.run(t, "web", "--network", "existing", "-p", "8081:80", "-p", "8053:53/udp")
	c.run(t, "alone", "--network", "pass")
	c.run(t, "station", "--network", "lan", "-p", "8082:80")
	c.run(t, "both", "--network", "net1", "-p", "8083:80", "-p", "8084:81")
	c.must(t, "network", "connect", "net2", "both")
	c.run(t, "beside1", "--network", "net1")
	c.run(t, "beside2", "--network", "net2")
	c.must(t, "run", "-d", "--name", "joined", "--network", "container:both", image, "/probe", "serve", "tcp:81")
	c.check(t, "at first")

	for _, n := range []string{"net2", "net1"} {
		c.must(t, "network", "disconnect", n, "both")
		c.sees(t, c.lan.client, host4+":8083", "both")
		c.sees(t, c.lan.client, host4+":8084", "both")
		c.must(t, "network", "connect", n, "both")
		c.check(t, "off "+n+" and on it again")
	}
	s := startStream(t, c.lan.client, host4+":8081")
	lan := startStream(t, c.lan.client, c.address(t, "station", "lan")+":80")
	flow := startFlow(t, c.lan.client, host4+":8053")
	lanFlow := startFlow(t, c.lan.client, c.address(t, "station", "lan")+":53")
	for _, p := range []*engine{c.engine, c.second} {
		p.killPlugin(t)
		p.waitPlugin(t)
		c.check(t, p.plugin+" killed")
	}
	c.kill(t)
	c.start(t)
	c.second.daemon = c.daemon
	c.waitPlugin(t)
	c.second.waitPlugin(t)
	c.check(t, "the engine killed")
	flow.checkNoLoss(t)
	lanFlow.checkNoLoss(t)
	s.finish(t, "published on a bridge of the host: plugins and engine killed")
	lan.finish(t, "macvlan: plugins and engine killed")
	// The container "joined" shares the network namespace of "both", and loses it when "both" stops.
	c.must(t, "restart", "web", "alone", "station", "both", "joined", "beside1", "beside2", "twin")
	c.check(t, "restarted")
	c.cutPower(t, func() { c.onHost(t) })
	c.second.daemon = c.daemon
	c.waitPlugin(t)
	c.second.waitPlugin(t)
	c.started(t)
	c.check(t, "booted")

	c.must(t, "rm", "-f", "web", "alone", "station", "joined", "both", "beside1", "beside2")
	if err := c.removeNetworks(t, []string{"existing", "pass", "lan", "net1", "net2"}); err != nil {
		t.Fatal(err)
	}
	c.sees(t, c.lan.client, host4+":8090", "twin")
	c.must(t, "rm", "-f", "twin")
	c.must(t, "network", "rm", "theirs")
	for _, p := range []*engine{c.engine, c.second} {
		p.checkClean(t)
	}
	if _, err := output(c.inNet("ip", "link", "show", "br7")); err != nil {
		t.Error(errors.Join(fmt.Errorf("the host's own bridge is gone"), err))
	}
}
