//go:build e2e

package adminrules

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// DockersNetwork is the name of the network that would move.
const DockersNetwork = "dockers"

// These are the positions of the containers' addresses in their subnets. The position 2 is free, as if the first
// container had been removed, so a move that numbers the containers anew gives them other addresses.
const (
	serverPosition  = 3
	siblingPosition = 4
)

// party is a machine or a container.
type party struct {
	namespace string    // the path of its network namespace
	addrs     [2]string // for IPv4 and IPv6
}

// network is a bridge network with a server and a sibling.
type network struct {
	name        string
	subnets     [2]string      // for IPv4 and IPv6
	published   map[string]int // the host's port for each container's port 80
	forwardedAt [2]string      // the host's addresses at which a rule may forward a port to the server
	containers  map[string]party
}

// address returns the address at a position of a subnet. The gateway has the position 1.
func (n *network) address(family, position int) string {
	addr := netip.MustParsePrefix(n.subnets[family]).Addr()
	for range position {
		addr = addr.Next()
	}
	return addr.String()
}

// nameOf returns a name for an address of the network, which is the same on its twin. Other addresses stay as they are.
func (n *network) nameOf(addr string) string {
	for name, c := range n.containers {
		if addr == c.addrs[0] || addr == c.addrs[1] {
			return name
		}
	}
	if addr == n.address(0, 1) || addr == n.address(1, 1) {
		return "gateway"
	}
	return addr
}

func (n *network) subnetFlags() []string {
	return []string{"--ipv6", "--subnet", n.subnets[0], "--subnet", n.subnets[1]}
}

func (n *network) containerName(role string) string { return n.name + "-" + role }

// run starts the server or the sibling of a network.
func (s *Site) run(t *testing.T, n *network, role string, flags ...string) {
	t.Helper()
	flags = append(flags, "--network", n.name, "--hostname", role, "-p", fmt.Sprint(n.published[role], ":80"))
	s.Run(t, n.containerName(role), append(flags, harness.Image, "/probe", "serve", "tcp:80", "tcp:81")...)
}

// findContainers notes the present namespaces and addresses of a network's containers.
func (s *Site) findContainers(t *testing.T, n *network) {
	t.Helper()
	n.containers = map[string]party{}
	for role := range n.published {
		n.containers[role] = s.findContainer(t, n.containerName(role), n.name)
	}
}

func (s *Site) findContainer(t *testing.T, name, network string) party {
	t.Helper()
	addrs := s.Addresses(t, name, network)
	if len(addrs) != 2 {
		t.Fatalf("%s has the addresses %q on %s, want one of each IP family", name, addrs, network)
	}
	c := party{s.File("/proc", s.ContainerPID(t, name), "ns/net"), [2]string(addrs)}
	c.shell(t, harness.NeighborDelay, neighborLifetime)
	return c
}

// neighborLifetime keeps the paths open although a rule drops neighbor discovery, which would close them at a random time.
const neighborLifetime = "36000"

func (p party) shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if _, err := harness.Output(inNetworkOf(p.namespace, append([]string{"sh", "-ec", script}, args...)...)); err != nil {
		t.Fatal(err)
	}
}

// addTwin creates the network as an ideal move would leave it, but beside Docker's.
func (s *Site) addTwin(t *testing.T) {
	t.Helper()
	n := s.twin
	s.WeftNetwork(t, n.name, append(n.subnetFlags(), "-o", "masquerade_bridges=true")...)
	for role, position := range map[string]int{server: serverPosition, sibling: siblingPosition} {
		s.run(t, n, role, "--ip", n.address(0, position), "--ip6", n.address(1, position))
	}
	s.findContainers(t, n)
}

// addDockersNetwork creates the network that would move. Docker chooses its containers' addresses.
func (s *Site) addDockersNetwork(t *testing.T) {
	t.Helper()
	n := s.dockers
	s.networkID = s.Must(t, append([]string{"network", "create", n.name}, n.subnetFlags()...)...)
	s.Must(t, "network", "connect", "--gw-priority=-1", n.name, other) // It takes the first address for a while.
	s.run(t, n, server)
	s.run(t, n, sibling)
	s.Must(t, "network", "disconnect", n.name, other)
	s.findContainers(t, n)
	if got, want := n.containers[server].addrs, [2]string{n.address(0, serverPosition), n.address(1, serverPosition)}; got != want {
		t.Fatalf("the server has the addresses %s, want %s", got, want)
	}
}

// bridge returns the name that Docker has given the bridge of its network.
func (s *Site) bridge() string { return "br-" + s.networkID[:12] }
