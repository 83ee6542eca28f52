//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// bootCluster has two hosts that joined by a token. The second one has the servers, and boots first.
type bootCluster struct {
	one, two *harness.Engine
	servers  []bootServer
}

// bootServer is a container with a restart policy.
type bootServer struct{ name, network, address string }

func newBootCluster(t *testing.T) *bootCluster {
	t.Helper()
	all := harness.NewMembers(t, 2)
	c := &bootCluster{one: all[0], two: all[1]}
	c.one.InstallPlugin(t, "UNDERLAY=lan0")
	c.one.WaitPlugin(t)
	token := "JOIN=" + strings.Fields(weftSays(t, c.one, "cluster token", "JOIN="))[0]
	c.two.InstallPlugin(t, "UNDERLAY=lan0", token)
	c.two.WaitPlugin(t)
	for _, e := range all {
		waittest.Until(t, e.Name+" has a peer", func() bool {
			peers, _ := e.Weft(t, "status", "peers")
			return strings.Contains(peers, " reachable")
		})
	}
	return c
}

func (c *bootCluster) runServer(t *testing.T, name, network string, args ...string) {
	t.Helper()
	c.two.Run(t, name, append(args, "--network", network, "--restart", "always")...)
	c.servers = append(c.servers, bootServer{name, network, c.two.Address(t, name, network)})
}

// wantServers checks that the servers run at their addresses.
func (c *bootCluster) wantServers(t *testing.T) {
	t.Helper()
	for _, s := range c.servers {
		awaitStart(t, c.two, s.name)
		if got := c.two.Address(t, s.name, s.network); got != s.address {
			t.Errorf("%s has %s, and had %s", s.name, got, s.address)
		}
	}
}

// awaitStart waits until the engine has started a container after a boot.
func awaitStart(t *testing.T, e *harness.Engine, name string) {
	t.Helper()
	waittest.For(t, name+" runs", func() error {
		state := e.Must(t, "inspect", "-f", "{{.State.Status}} {{.State.Error}}", name)
		if !strings.HasPrefix(state, "running") {
			return fmt.Errorf("it is %s", state)
		}
		return nil
	})
}

// bootInTurn shuts both hosts down. The first one stays off until the servers run on the second.
func (c *bootCluster) bootInTurn(t *testing.T) {
	t.Helper()
	c.one.RebootAfter(t, func() {
		c.two.Reboot(t)
		c.wantServers(t)
	})
	awaitStart(t, c.one, "client")
	for _, s := range c.servers {
		c.one.Dials(t, "client", s.address, s.name)
	}
}

func TestHostsBootInAnyOrder(t *testing.T) {
	t.Parallel()
	c := newBootCluster(t)
	for _, e := range []*harness.Engine{c.one, c.two} {
		weftSays(t, e, "network create blue --overlay --subnet 10.44.0.0/24", "blue")
		e.WeftNetwork(t, "closed", "-o", "mode=overlay", "-o", "vni=77", "--ipam-opt", "space=closed", "--subnet", "10.45.0.0/24",
			"-o", "policy=closed", "-o", "group=db", "-o", "allow=app -> db tcp 80; app -> db udp 53")
		e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=lan0", "--ipam-opt", "space=lan",
			"--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4)
	}
	c.one.Run(t, "client", "--restart", "always", "--network", "blue")
	c.one.Must(t, "network", "connect", "lan", "client")
	c.one.Must(t, "network", "connect", "--driver-opt", "group=app", "closed", "client")
	c.runServer(t, "web", "blue")
	c.runServer(t, "db", "closed")
	c.runServer(t, "camera", "lan")
	c.runServer(t, "fixed", "blue", "--ip", "10.44.0.9")

	c.bootInTurn(t)
	c.wantClosed(t, "db", c.one.Address(t, "client", "closed"))
	c.two.CheckIdle(t)

	c.returnAfterTakeover(t)
	for _, s := range c.servers {
		c.wantCutOff(t, s)
	}
	c.two.CheckIdle(t)
	c.one.Must(t, "rm", "-f", "new-fixed") // A fixed address moves back only if it is free.
	for _, s := range c.servers {
		followDoctor(t, c.two, "address-lost", s.name)
		c.one.Dials(t, "client", c.two.Address(t, s.name, s.network), s.name)
	}
	c.two.Dials(t, "web", c.servers[0].address, "new-web") // The returning host leads to the owner's container too.
}

// wantClosed checks that a server cannot connect to an address.
func (c *bootCluster) wantClosed(t *testing.T, server, address string) {
	t.Helper()
	out, err := harness.Container{Engine: c.two, Name: server}.Probe("dial", "-timeout", "500ms", "tcp", address+":80")
	if err == nil && strings.Contains(out, `"client"`) {
		t.Errorf("%s reaches %s against the policy: %s", server, address, out)
	}
}

// returnAfterTakeover cuts the second host's power, and gives the servers' addresses to containers of the first. The
// second host boots before its switch port forwards.
func (c *bootCluster) returnAfterTakeover(t *testing.T) {
	t.Helper()
	wire, port := c.two.LAN.Wire, "p-"+c.two.Name
	c.two.CutPower(t, func() { wire.Net(t, "ip", "link", "set", port, "nomaster") })
	c.wantServers(t)
	waittest.For(t, "the takeover", func() error {
		_, err := c.one.Weft(t, "address", "takeover", c.two.Name, "--force")
		return err
	})
	for _, s := range c.servers {
		c.one.Run(t, "new-"+s.name, "--network", s.network, "--ip", s.address)
	}
	wire.Net(t, "ip", "link", "set", port, "master", "sw0")
}

// wantCutOff checks that a server loses its address, and that the new owner's container is reached there.
func (c *bootCluster) wantCutOff(t *testing.T, s bootServer) {
	t.Helper()
	waittest.Until(t, s.name+" is cut off", func() bool {
		return slices.ContainsFunc(c.two.PluginLog(t), func(line string) bool { return strings.Contains(line, "cut off: its address "+s.address+" ") })
	})
	addresses, err := harness.Container{Engine: c.two, Name: s.name}.IP("address")
	if err != nil || strings.Contains(addresses, s.address+"/") {
		t.Errorf("%s still has %s: %v\n%s", s.name, s.address, err, addresses)
	}
	c.one.Dials(t, "client", s.address, "new-"+s.name)
	if s.network == "lan" {
		c.one.Sees(t, c.one.LAN.Client, s.address+":80", "new-"+s.name)
	}
}

func TestEncryptedOverlayReturnsInAnyBootOrder(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "hosts of an encrypted overlay that boot in turn")
	harness.NeedKind(t, "wireguard")
	c := newBootCluster(t)
	for _, e := range []*harness.Engine{c.one, c.two} {
		weftSays(t, e, "network create blue --overlay --encrypted", "Traffic between hosts is encrypted")
	}
	c.one.Run(t, "client", "--restart", "always", "--network", "blue")
	c.runServer(t, "web", "blue")
	c.bootInTurn(t)
}
