//go:build e2e

package promises

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	project = "home"
	// vaultNetwork is an internal network with IPv6.
	vaultNetwork = "vault"
	// Each container serves both ports, and may publish the first.
	servicePort, privatePort = 80, 81
)

// ProxyNetworks are ordinary networks with IPv6. Docker gives the default route to the first network by name, and those of
// the project sort between these two.
var ProxyNetworks = []string{"proxy", "edge"}

// container is one of the two containers of a case. The server publishes a port, and usually the client has --dns.
type container struct {
	Case
	name     string
	hostPort uint16
	group    string // server or client; it is the container's option if the restriction has groups
	dns      string
	sibling  *container

	pid            string
	addrs          []netip.Addr // on the network of the case
	proxyAddrs     []netip.Addr // on the present one of ProxyNetworks
	hasRestarted   bool         // since its policy was set
	onProxyNetwork bool
	onVaultNetwork bool
}

type object = map[string]any

func (s *Site) projectFile() string { return filepath.Join(s.engine.Dir, "compose.yaml") }

// writeProject writes the Compose file, as JSON.
func (s *Site) writeProject(t *testing.T) {
	t.Helper()
	networks, services := object{}, object{}
	for i, c := range s.cases {
		networks[c.Title()] = s.defineNetwork(t, c, i+1)
		server := &container{Case: c, name: c.Title() + "-a", group: "server", hostPort: uint16(8001 + i)}
		client := &container{Case: c, name: c.Title() + "-b", group: "client", dns: internetAddrs[0].String(), sibling: server}
		server.sibling = client
		if c.Mode == Macvlan {
			server.hostPort = 0
		}
		if c.closesDNS {
			server.dns, client.dns = remedy.NoDNSServer, ""
		}
		for _, x := range []*container{server, client} {
			services[x.serviceName()] = x.service()
			s.containers = append(s.containers, x)
		}
	}
	text, err := json.Marshal(object{"x-needs": "Compose 2.27.1", "networks": networks, "services": services})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.projectFile(), text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// defineNetwork gives a network only the options of its restriction, and those that its mode requires.
func (s *Site) defineNetwork(t *testing.T, c Case, number int) object {
	t.Helper()
	options := map[string]string{}
	maps.Copy(options, c.options)
	switch {
	case c.changesLater() && s.namesPolicies:
		options["policy_name"] = c.Title()
		s.setPolicy(t, c, "deny "+firstRule+"\n", "--create")
	case c.changesLater():
		options["deny"] = firstRule
	case c.deniesService:
		return object{"driver": harness.Driver, "driver_opts": object{"deny": "server-of-" + c.Title() + " -> internet"}}
	}
	subnets := []object{{"subnet": fmt.Sprintf("10.%d.0.0/24", number)}, {"subnet": fmt.Sprintf("fd00:%d::/64", number)}}
	switch link := fmt.Sprint("side", number); c.Mode {
	case Bridge:
		subnets = nil
	case ExistingBridge:
		s.engine.Net(t, "sh", "-ec", "ip link add $0 up type bridge; ip addr add 10.$1.0.1/24 dev $0; ip addr add fd00:$1::1/64 dev $0 nodad",
			link, strconv.Itoa(number))
		options["bridge"] = link
	case Macvlan:
		s.engine.LAN.Client.Net(t, "sh", "-ec", `ip link add $0 up type veth peer name $0 netns $2
			ip addr add 10.$1.0.1/24 dev $0; ip addr add fd00:$1::1/64 dev $0 nodad`, link, strconv.Itoa(number), s.engine.PID())
		s.engine.Net(t, "ip", "link", "set", link, "up")
		options["mode"], options["parent"] = string(Macvlan), link
	default:
		options["mode"] = string(c.Mode)
	}
	ipam := object{"driver": harness.Driver}
	if subnets != nil {
		ipam["config"] = subnets
	}
	return object{"driver": harness.Driver, "driver_opts": options, "ipam": ipam, "internal": c.internal, "enable_ipv6": !c.ipv4Only}
}

func (c *container) serviceName() string { return c.group + "-of-" + c.Title() }

func (c *container) service() object {
	service := object{
		"image": harness.Image, "container_name": c.name, "hostname": c.name, "networks": []string{c.Title()},
		"command": []string{"/probe", "serve", fmt.Sprint("tcp:", servicePort), fmt.Sprint("udp:", servicePort), fmt.Sprint("tcp:", privatePort)},
	}
	if c.hostPort != 0 {
		mapping := fmt.Sprintf("%d:%d", c.hostPort, servicePort)
		if c.Mode == Routed {
			mapping = strconv.Itoa(servicePort)
		}
		service["ports"] = []string{mapping + "/tcp", mapping + "/udp"}
	}
	if c.dns != "" {
		service["dns"] = c.dns
	}
	if c.hasGroups {
		service["networks"] = object{c.Title(): object{"driver_opts": object{"group": c.group}}}
	}
	return service
}

func (s *Site) compose(t *testing.T, args ...string) {
	t.Helper()
	if err := s.engine.Compose(s.projectFile(), project, append([]string{"--parallel", "4"}, args...)...); err != nil {
		t.Fatal(err)
	}
}

func (s *Site) up(t *testing.T) {
	t.Helper()
	s.compose(t, "up", "--detach")
	s.inspect(t)
}

// DownAndUp removes the project's containers and networks, and creates them again.
func (s *Site) DownAndUp(t *testing.T) {
	t.Helper()
	s.compose(t, "down")
	s.up(t)
}

// Restart restarts all containers, so that they get the routes of their present policies and networks.
func (s *Site) Restart(t *testing.T) {
	t.Helper()
	s.compose(t, "restart")
	for _, c := range s.containers {
		c.hasRestarted = true
	}
	s.inspect(t)
}

// AddSecondNetworks connects the server of each case to one of ProxyNetworks, in place of an earlier one, and the client to
// an internal network. Behind an egress gateway, it is the other way round, because an ordinary network takes --dns there.
func (s *Site) AddSecondNetworks(t *testing.T, proxyNetwork string) {
	t.Helper()
	s.engine.WeftNetwork(t, proxyNetwork, "--ipv6")
	s.engine.Run(t, proxyNetwork, "--network", proxyNetwork)
	isFirst := s.proxyNetwork == ""
	if isFirst {
		s.engine.WeftNetwork(t, vaultNetwork, "--ipv6", "--internal")
	}
	for _, c := range s.containers {
		if c.isBehindGateway() && c.dns == "" && harness.Suite.Version.Major >= 28 {
			s.engine.Refuses(t, []string{"--dns"}, "network", "connect", proxyNetwork, c.name)
		}
		switch {
		case (c.group == "client") == c.isBehindGateway():
			s.engine.Must(t, "network", "connect", proxyNetwork, c.name)
		case isFirst:
			s.engine.Must(t, "network", "connect", vaultNetwork, c.name)
		}
		if c.onProxyNetwork {
			s.engine.Must(t, "network", "disconnect", s.proxyNetwork, c.name)
		}
	}
	s.proxyNetwork = proxyNetwork
	s.inspect(t)
}

// inspect reads the containers' processes and addresses, and waits until their servers listen.
func (s *Site) inspect(t *testing.T) {
	t.Helper()
	args := []string{"inspect"}
	for _, c := range s.containers {
		args = append(args, c.name)
	}
	var list []struct {
		State           struct{ Pid int }
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress, GlobalIPv6Address netip.Addr }
		}
	}
	if err := json.Unmarshal([]byte(s.engine.Must(t, args...)), &list); err != nil {
		t.Fatal(err)
	}
	for i, c := range s.containers {
		addrsOn := func(network string) (valid []netip.Addr) {
			endpoint := list[i].NetworkSettings.Networks[network]
			for _, a := range []netip.Addr{endpoint.IPAddress, endpoint.GlobalIPv6Address} {
				if a.IsValid() {
					valid = append(valid, a)
				}
			}
			return valid
		}
		c.pid = strconv.Itoa(list[i].State.Pid)
		c.addrs = addrsOn(c.network())
		c.proxyAddrs = addrsOn(s.proxyNetwork)
		c.onProxyNetwork = len(c.proxyAddrs) > 0
		c.onVaultNetwork = len(addrsOn(vaultNetwork)) > 0
		waittest.For(t, c.name+" listens", func() error {
			_, err := harness.Output(s.engine.Enter(c.pid, "/bin/busybox", "grep", "-q", fmt.Sprintf(":%04X ", privatePort), "/proc/1/net/tcp6"))
			return err
		})
	}
}
