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
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	project = "home"
	// proxyNetwork is an ordinary network, and vaultNetwork an internal one. Both have IPv6.
	proxyNetwork, vaultNetwork = "proxy", "vault"
	// Each container serves both ports, and may publish the first.
	servicePort, privatePort = 80, 81
)

// container is one of the two containers of a case. The first publishes a port, and the second has --dns.
type container struct {
	Case
	name     string
	hostPort uint16
	ownDNS   bool
	sibling  *container

	pid            string
	addrs          []netip.Addr // on the network of the case
	proxyAddrs     []netip.Addr // on proxyNetwork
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
		server := &container{Case: c, name: c.Title() + "-a", hostPort: uint16(8001 + i)}
		client := &container{Case: c, name: c.Title() + "-b", ownDNS: true, sibling: server}
		server.sibling = client
		if c.Mode == Macvlan {
			server.hostPort = 0
		}
		for _, x := range []*container{server, client} {
			services[x.name] = x.service()
			s.containers = append(s.containers, x)
		}
	}
	text, err := json.Marshal(object{"networks": networks, "services": services})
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
	if c.setLater != "" {
		options["policy_name"] = c.Title()
		s.setPolicy(t, c, firstNamedPolicy, "--create")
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
	if c.ownDNS {
		service["dns"] = internetAddrs[0].String()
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

// AddSecondNetworks connects the first container of each case to an ordinary network, and the second to an internal one.
// Behind an egress gateway, it is the other way round, because an ordinary network takes --dns there.
func (s *Site) AddSecondNetworks(t *testing.T) {
	t.Helper()
	s.engine.WeftNetwork(t, proxyNetwork, "--ipv6")
	s.engine.WeftNetwork(t, vaultNetwork, "--ipv6", "--internal")
	s.engine.Run(t, proxyNetwork, "--network", proxyNetwork)
	for _, c := range s.containers {
		behindGateway := len(c.holdsOnSecondNetwork) > 0
		if behindGateway && !c.ownDNS {
			s.engine.Refuses(t, []string{"--dns"}, "network", "connect", proxyNetwork, c.name)
		}
		network := vaultNetwork
		if c.ownDNS == behindGateway {
			network = proxyNetwork
		}
		s.engine.Must(t, "network", "connect", network, c.name)
	}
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
		c.addrs = addrsOn(project + "_" + c.Title())
		c.proxyAddrs = addrsOn(proxyNetwork)
		c.onProxyNetwork = len(c.proxyAddrs) > 0
		c.onVaultNetwork = len(addrsOn(vaultNetwork)) > 0
		waittest.For(t, c.name+" listens", func() error {
			_, err := harness.Output(s.engine.Enter(c.pid, "/bin/busybox", "grep", "-q", fmt.Sprintf(":%04X ", privatePort), "/proc/1/net/tcp6"))
			return err
		})
	}
}
