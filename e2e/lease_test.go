//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// onMacvlan has the options for a macvlan network on the host's network card.
var onMacvlan = []string{"-o", "mode=macvlan", "-o", "parent=lan0"}

// TestContainersLeaseAddressesFromDHCPServer gets addresses from the LAN's DHCP server, for each kind of network that
// supports it.
//
//tier:everyday/the_host_is_on_the_LAN addresses from the LAN's DHCP server
func TestContainersLeaseAddressesFromDHCPServer(t *testing.T) {
	t.Parallel()
	e := newLANWorld(t).Engine
	for _, x := range []struct {
		name string
		run  func(t *testing.T, e *harness.Engine)
	}{
		{"the host is on the LAN", leaseOnHostsLAN},
		{"the host has no address there", leaseElsewhere},
		{"a wanted address", leaseWanted},
		{"a server that pings", leasePinged},
		{"two networks", leaseTwice},
		{"internal", leaseInternal},
		{"both families", leaseBoth},
		{"a station has the address", leaseConflict},
		{"Docker's own macvlan", leaseForeign},
		{"no server at first", leaseLater},
		{"bridge", leaseBridge}, // This case comes last, because it rebuilds the host's network.
	} {
		t.Run(x.name, func(t *testing.T) {
			x.run(t, e)
			e.RemoveAll(t)
			e.CheckClean(t)
		})
	}
}

// runLeased starts a container and checks that docker, the server and the LAN agree on its address and
// MAC address.
func runLeased(t *testing.T, e *harness.Engine, s *harness.Dnsmasq, name, network string, args ...string) harness.Place {
	t.Helper()
	e.Run(t, name, append([]string{"--network", network}, args...)...)
	p := e.PlaceOf(t, name, network)
	if mac := s.Leases(t)[p.IPAddress]; mac != p.MacAddress {
		t.Errorf("%s has %s with MAC %s, which the server has leased to %q", name, p.IPAddress, p.MacAddress, mac)
	}
	e.Sees(t, e.LAN.Client, p.IPAddress+":80", name)
	return p
}

func leaseOnHostsLAN(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "-o", "host_access=true")...)
	s.Has(t) // Learning the subnet must not lease an address.
	p := runLeased(t, e, s, "alpha", "lan", "-p", "8080:80")
	if !strings.HasPrefix(p.IPAddress, "198.51.100.") || p.Gateway != harness.Client4 {
		t.Errorf("%+v", p)
	}
	e.Sees(t, e.Machine, p.IPAddress+":80", "alpha")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "alpha")
	// Recreate the container, and start another one meanwhile.
	e.Must(t, "stop", "alpha")
	s.Has(t)
	e.Must(t, "start", "alpha")
	if again := e.PlaceOf(t, "alpha", "lan"); again != p {
		t.Errorf("started again: %+v, before %+v", again, p)
	}
	other := runLeased(t, e, s, "beta", "lan")
	s.Has(t, p.IPAddress, other.IPAddress)
	e.Must(t, "rm", "-f", "alpha", "beta")
	s.Has(t)
}

func leaseElsewhere(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHome(t)
	s.Stop()
	s.Args = append(s.Args, "--dhcp-option=26,1400", "--dhcp-option=121,10.80.0.0/12,192.168.178.2,203.0.113.0/25,192.168.178.2,0.0.0.0/0,"+harness.Home4)
	s.Start(t)
	e.LeaseNetwork(t, "lan", "lan0", onMacvlan...)
	have := e.Must(t, "network", "inspect", "-f", "{{range .IPAM.Config}}{{.Subnet}} {{.Gateway}}{{end}}", "lan")
	if have != harness.HomeNet+" "+harness.Home4+"/24" && have != harness.HomeNet+" "+harness.Home4 {
		t.Errorf("the engine knows the network as %q", have)
	}
	if p := runLeased(t, e, s, "alpha", "lan"); !strings.HasPrefix(p.IPAddress, "192.168.178.") || p.Gateway != harness.Home4 {
		t.Errorf("%+v", p)
	}
	// The container gets the server's routes and MTU, and can still join any network.
	e.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "203.0.113.0/24", "inner")
	e.Must(t, "rm", "-f", "alpha")
	e.Run(t, "alpha", "--network", "inner")
	e.Must(t, "network", "connect", "--driver-opt", "hostname=door", "--driver-opt", "client_id=0x0a0b0c", "lan", "alpha")
	said := ""
	for _, args := range [][]string{{"/bin/ip", "route"}, {"/bin/ip", "link"}} {
		c, err := e.In("alpha", args...)
		if err != nil {
			t.Fatal(err)
		}
		out, err := harness.Output(c)
		if err != nil {
			t.Error(err)
		}
		said += out
	}
	if !strings.Contains(said, "10.80.0.0/12 via 192.168.178.2 ") || !strings.Contains(said, "mtu 1400 ") || strings.Contains(said, "203.0.113.0/25") {
		t.Errorf("in the container:\n%s", said)
	}
	if log := s.Log(t); !strings.Contains(log, "client provides name: door") {
		t.Error("the endpoint's options did not reach the server")
	}
	s.Has(t, e.PlaceOf(t, "alpha", "lan").IPAddress)
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
	e.Must(t, "network", "rm", "inner")
}

func leaseWanted(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	_, err := e.Docker("network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp=lan0", "--subnet", "198.51.100.0/25", "lan")
	if text := harness.LastLine(err); !strings.Contains(text, "198.51.100.0/24, not of 198.51.100.0/25") {
		t.Errorf("another subnet than the server's: %q", text)
	}
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4)...)
	const want = "198.51.100.185"
	if p := runLeased(t, e, s, "alpha", "lan", "--ip", want); p.IPAddress != want {
		t.Errorf("--ip %s: the container has %s", want, p.IPAddress)
	}
	refusedAddress(t, e, "--ip", want, "of this host has it")
	refusedAddress(t, e, "--ip", "198.51.100.150", "refused") // This address is outside the server's range.
	s.Has(t, want)
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
}

// leasePinged has a server with dnsmasq's default settings, which pings an address for 3 s before it offers it.
// With --subnet alone, the gateway is still the server's.
func leasePinged(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	s.Stop()
	s.Args = slices.DeleteFunc(s.Args, func(arg string) bool { return arg == "--no-ping" })
	s.Start(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4)...)
	if p := runLeased(t, e, s, "alpha", "lan"); p.Gateway != harness.Client4 {
		t.Errorf("%+v", p)
	}
}

// leaseTwice has two networks with the same LAN subnet, which no other IPAM driver allows.
func leaseTwice(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "-o", "host_access=true")...)
	e.LeaseNetwork(t, "lan2", "lan0", onMacvlan...)
	a, b := runLeased(t, e, s, "alpha", "lan"), runLeased(t, e, s, "beta", "lan2")
	s.Has(t, a.IPAddress, b.IPAddress)
	e.Sees(t, e.Machine, a.IPAddress+":80", "alpha")
	// Removing one network releases its leases and leaves the other network's alone.
	e.Must(t, "rm", "-f", "beta")
	e.Must(t, "network", "rm", "lan2")
	s.Has(t, a.IPAddress)
	e.Sees(t, e.Machine, a.IPAddress+":80", "alpha")
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
}

// leaseBoth adds DHCPv6, which names no router. weft chooses no IPv6 gateway, and tells engines that request one that
// there is none.
func leaseBoth(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	s.Stop()
	s.Args = append(s.Args, "--dhcp-range=2001:db8:1::600,2001:db8:1::6ff,64,2m")
	s.Start(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--ipv6", "--subnet", "2001:db8:1::/64")...)
	e.Run(t, "alpha", "--network", "lan")
	const format = "{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.GlobalIPv6Address}} {{.Gateway}} {{.IPv6Gateway}}{{end}}"
	f := strings.Fields(e.Must(t, "inspect", "-f", format, "alpha"))
	if len(f) != 3 || !strings.HasPrefix(f[1], "2001:db8:1::6") || f[2] != harness.Client4 {
		t.Errorf("it has %q, want an address of each family and the IPv4 gateway", f)
	}
	e.Sees(t, e.LAN.Client, f[0]+":80", "alpha")
	e.Sees(t, e.LAN.Client, "["+f[1]+"]:80", "alpha")
}

func leaseInternal(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--internal")...)
	p := runLeased(t, e, s, "alpha", "lan")
	c, err := e.In("alpha", "/bin/ip", "route")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := harness.Output(c); err != nil || strings.Contains(out, "default") || !strings.Contains(out, lan4) {
		t.Errorf("routes of %+v: %s %v", p, out, err)
	}
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
}

// leaseConflict has a LAN device take the address that the server is about to lease again.
func leaseConflict(t *testing.T, e *harness.Engine) {
	t.Helper()
	// After a decline, dnsmasq offers the address after the one that it hashes for the client. A name of another test
	// might bring just that address along.
	const name = "displaced"
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", onMacvlan...)
	p := runLeased(t, e, s, name, "lan")
	e.Must(t, "rm", "-f", name)
	e.LAN.Station(t, "squatter", p.IPAddress+"/24")
	// Restart the plugin, because it caches the result of the last ARP probe for 15 s.
	e.KillPlugin(t)
	e.WaitPlugin(t)
	other := runLeased(t, e, s, name, "lan")
	if other.IPAddress == p.IPAddress {
		t.Errorf("%s is a station's, and was given to a container", p.IPAddress)
	}
	if log := s.Log(t); !strings.Contains(log, "DHCPDECLINE(lan0) "+p.IPAddress) {
		t.Errorf("the server was not told that %s is in use:\n%s", p.IPAddress, log)
	}
	e.Must(t, "rm", "-f", name)
	s.Has(t)
}

// leaseForeign uses weft's IPAM with the built-in macvlan driver. That driver chooses the container's MAC address, so
// the server knows the lease under a different one.
func leaseForeign(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	e.Must(t, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--ipam-driver", harness.Driver, "--ipam-opt", "dhcp=lan0", "--subnet", lan4, "theirs")
	e.Run(t, "alpha", "--network", "theirs")
	p := e.PlaceOf(t, "alpha", "theirs")
	mac := s.Leases(t)[p.IPAddress]
	if mac == "" || mac == p.MacAddress {
		t.Errorf("the container has %+v, the server knows %q", p, mac)
	}
	e.LAN.Client.Net(t, "ip", "neigh", "flush", "all") // The built-in driver sends no gratuitous ARP.
	e.Sees(t, e.LAN.Client, p.IPAddress+":80", "alpha")
	e.Must(t, "restart", "alpha")
	if again := e.PlaceOf(t, "alpha", "theirs"); again.IPAddress != p.IPAddress {
		t.Errorf("started again: %s, before %s", again.IPAddress, p.IPAddress)
	}
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
	e.Must(t, "network", "rm", "theirs")
}

// leaseLater starts the DHCP server only after the network was created. The container has no lease from earlier cases.
func leaseLater(t *testing.T, e *harness.Engine) {
	t.Helper()
	s := e.LAN.DHCPHost(t)
	s.Stop()
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4, "--gateway", harness.Client4)...)
	if err := e.TryRun("newcomer", "--network", "lan"); !strings.Contains(harness.LastLine(err), "no DHCP server answered on lan0") {
		t.Errorf("no server: %v", err)
	}
	s.Start(t)
	e.Must(t, "start", "newcomer")
	p := e.PlaceOf(t, "newcomer", "lan")
	s.Has(t, p.IPAddress)
	e.Sees(t, e.LAN.Client, p.IPAddress+":80", "newcomer")
	e.Must(t, "rm", "-f", "newcomer")
	s.Has(t)
}

// leaseBridge has containers on a bridge of the host.
func leaseBridge(t *testing.T, e *harness.Engine) {
	t.Helper()
	bridgeLAN(t, e)
	s := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "br0", "-o", "mode=bridge", "-o", "bridge=br0")
	p := runLeased(t, e, s, "alpha", "lan")
	if p.Gateway != harness.Client4 {
		t.Errorf("%+v", p)
	}
	e.Sees(t, e.Machine, p.IPAddress+":80", "alpha")
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
}
