//go:build e2e

package reachability

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Drivers says which networks of a site are weft's, by their names. All others are Docker's.
type Drivers struct {
	Weft       []string
	HostAccess []string // the LAN networks with host_access
	Masquerade bool     // whether weft's bridges have masquerade_bridges
}

// IsWeft reports whether a network is weft's.
func (d Drivers) IsWeft(n *Network) bool { return slices.Contains(d.Weft, n.Name) }

// HasDockerBridgeWithIPv6 reports whether Docker has turned IPv6 forwarding on, for a bridge of its own.
func (d Drivers) HasDockerBridgeWithIPv6() bool { return !d.IsWeft(app) || !d.IsWeft(proxy) }

// HasHostAccess reports whether a node is a container on a network with host_access.
func (d Drivers) HasHostAccess(n *Node) bool {
	return n.Container && slices.Contains(d.HostAccess, n.Networks[0].Name)
}

// Plan is what the sites of a comparison have in common.
type Plan struct {
	Layout
	Bundle   string                            // the plugin to install, if not build/plugin
	Firewall func(*testing.T, *harness.Engine) // runs on the host before Docker starts; may be nil
	Explain  bool                              // whether the test checks weft explain too
	// FirewallDropsForwarded is set if Firewall gives FORWARD the policy DROP in both IP families, as ufw does.
	FirewallDropsForwarded bool
}

// Site is a running host with its containers and the devices around it.
type Site struct {
	Plan
	drivers  Drivers
	engine   *harness.Engine
	machines map[*Node]*harness.Machine
	pids     map[*Node]string      // of the containers
	results  map[Condition]Results // of the sweeps so far
}

// Build starts a site with Docker 29. It ends with the test.
func Build(t *testing.T, plan Plan, drivers Drivers) *Site {
	t.Helper()
	s := &Site{
		Plan: plan, drivers: drivers,
		machines: map[*Node]*harness.Machine{}, pids: map[*Node]string{}, results: map[Condition]Results{},
	}
	s.startHost(t)
	s.connectRouter(t)
	s.connectDevices(t)
	if len(drivers.Weft) > 0 {
		s.installPlugin(t)
	}
	for _, network := range s.networks {
		s.createNetwork(t, network)
	}
	for _, container := range s.containers {
		s.startContainer(t, container)
	}
	s.awaitAddresses(t)
	for node, machine := range s.machines {
		machine.Serve(t, listeners(node)...)
	}
	s.awaitServers(t)
	return s
}

func (s *Site) startHost(t *testing.T) {
	t.Helper()
	version, err := harness.ChooseVersion("29")
	if err != nil {
		t.Fatal(err)
	}
	wire := harness.NewLANOf(t, lan.Link, prefixes(router, lan)...)
	config := map[string]any{"bip": prefixes(s.host, docker0)[0]}
	s.engine = wire.HostOf(t, version, s.host.Name, prefixes(s.host, lan), config, func(e *harness.Engine) {
		if s.Firewall != nil {
			s.Firewall(t, e)
		}
	})
	s.machines[s.host] = s.engine.Machine
	s.setGateway(t, s.host, routerNumber)
}

func (s *Site) installPlugin(t *testing.T) {
	t.Helper()
	if s.Bundle != "" {
		s.engine.Must(t, "plugin", "rm", harness.PluginName)
		s.engine.Must(t, "plugin", "create", harness.PluginName, s.Bundle)
	}
	s.engine.InstallPlugin(t)
	s.engine.Allow(" -I FORWARD ", 0, harness.HookMoves, "Docker's networks and the test change FORWARD while the plugin runs")
}

func (s *Site) createNetwork(t *testing.T, n *Network) {
	t.Helper()
	var args []string
	builtin, gateway := harness.Builtin, byte(hostNumber)
	switch {
	case n.Kind == LAN:
		builtin, gateway = s.lanMode, routerNumber
		args = []string{"-o", "parent=" + s.parent(n)}
	case n.Kind == Internal:
		args = []string{"--internal"}
	case n.Link != "":
		args = []string{"-o", "com.docker.network.bridge.name=" + n.Link}
	}
	for _, subnet := range n.Subnets {
		args = append(args, "--subnet", subnet.String(), "--gateway", addressIn(subnet, gateway).String())
		if subnet.Addr().Is6() {
			args = append(args, "--ipv6")
		}
	}
	if s.drivers.IsWeft(n) {
		s.engine.WeftNetwork(t, n.Name, append(args, s.weftOptions(n)...)...)
		return
	}
	s.engine.Must(t, append([]string{"network", "create", n.Name, "-d", builtin}, args...)...)
}

func (s *Site) weftOptions(n *Network) (args []string) {
	if n.Kind == LAN {
		args = append(args, "-o", "mode="+s.lanMode)
	}
	if n.Kind == Bridge && s.drivers.Masquerade {
		args = append(args, "-o", "masquerade_bridges=true")
	}
	if slices.Contains(s.drivers.HostAccess, n.Name) {
		args = append(args, "-o", "host_access=true")
	}
	return args
}

func (s *Site) startContainer(t *testing.T, c *Node) {
	t.Helper()
	var args []string
	for _, network := range c.Networks {
		args = append(args, "--network", attachment(c, network))
	}
	for _, proto := range []string{"tcp", "udp"} {
		if c.Port != 0 {
			args = append(args, "-p", fmt.Sprintf("%d:%d/%s", c.Port, servicePort, proto))
		}
		if c.LoopbackPort != 0 {
			mapping := fmt.Sprintf("%d:%d/%s", c.LoopbackPort, servicePort, proto)
			args = append(args, "-p", "127.0.0.1:"+mapping, "-p", "[::1]:"+mapping)
		}
	}
	s.engine.Run(t, c.Name, slices.Concat(args, []string{harness.Image, "/probe", "serve"}, listeners(c))...)
	s.pids[c] = s.engine.ContainerPID(t, c.Name)
}

// attachment returns the value of --network that gives a container its addresses.
func attachment(c *Node, n *Network) string {
	if n == docker0 {
		return n.Name // Its only container gets the first free address.
	}
	value := "name=" + n.Name
	for _, subnet := range n.Subnets {
		key := ",ip="
		if subnet.Addr().Is6() {
			key = ",ip6="
		}
		value += key + addressIn(subnet, c.number).String()
	}
	return value
}

// listeners returns the arguments of a node's server. Machines have a UDP socket for each address, as DNS servers do,
// so that a reply comes from the address that the client used.
func listeners(n *Node) (specs []string) {
	for _, port := range []uint16{servicePort, privatePort} {
		specs = append(specs, fmt.Sprint("tcp:", port))
		if n.Container {
			specs = append(specs, fmt.Sprint("udp:", port))
			continue
		}
		for _, network := range n.Networks {
			for _, subnet := range network.Subnets {
				specs = append(specs, "udp:"+netip.AddrPortFrom(addressIn(subnet, n.number), port).String())
			}
		}
	}
	return specs
}

// awaitAddresses waits for the end of duplicate address detection. Until then, the kernel chooses other sources.
func (s *Site) awaitAddresses(t *testing.T) {
	t.Helper()
	for node, machine := range s.machines {
		waittest.Until(t, node.Name+" has no tentative address", func() bool {
			return machine.Net(t, "ip", "-6", "-o", "addr", "show", "scope", "global", "tentative") == ""
		})
	}
}

// awaitServers waits until each node replies to its gateway. Two sites where nothing works would be equal too.
func (s *Site) awaitServers(t *testing.T) {
	t.Helper()
	pending := slices.DeleteFunc(s.paths(), func(p Path) bool {
		switch {
		case p.To.IsHost():
			return true
		case p.Network.Kind == LAN:
			return p.From != router
		}
		return !p.From.IsHost()
	})
	waittest.For(t, "all servers reply", func() error {
		results := s.sweep(t, pending, sweepTimeout)
		pending = slices.DeleteFunc(pending, func(p Path) bool { return results[p].Server == p.Server.Name })
		if len(pending) > 0 {
			return fmt.Errorf("no reply: %v", pending)
		}
		return nil
	})
}
