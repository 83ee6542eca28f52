package neutron

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/contrib/weft-ipam/server/servertest"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

type request = ipamapi.Request

var office = netip.MustParsePrefix("10.20.0.0/24")

// The test runs against the real Neutron from Debian's packages.
func TestBackendWorksWithRealNeutron(t *testing.T) {
	s := newSite(t)
	n := add(t, s.Cloud, "network", fields{"name": "office", "mtu": 1400})
	add(t, s.Cloud, "subnet", fields{
		"network_id": n, "ip_version": 4, "cidr": office, "gateway_ip": "10.20.0.254",
		"host_routes": []fields{{"destination": "10.30.0.0/16", "nexthop": "10.20.0.253"}},
	})
	add(t, s.Cloud, "subnetpool", fields{"name": "four", "prefixes": []string{"10.40.0.0/16"}, "is_default": true})
	add(t, s.Cloud, "subnetpool", fields{"name": "six", "prefixes": []string{"fd00:40::/48"}})

	t.Run("Contract", func(t *testing.T) {
		servertest.Run(t, servertest.Site{Backend: s, NamesHolder: true, Name: "office", Subnet: office})
	})
	t.Run("Bind", s.bind)
	t.Run("Families", s.families)
	t.Run("OtherProject", s.otherProject)
	t.Run("Shared", s.shared)
	t.Run("LostAnswers", s.lostAnswers)

	if left := all[network](t, s, "network", "project_id", "lab"); len(left) != 1 || left[0].ID != n {
		t.Errorf("the networks are %+v, want only the one that was there", left)
	}
	if left := all[port](t, s, "port", "project_id", "lab"); len(left) > 0 {
		t.Errorf("ports are left: %+v", left)
	}
}

func (s *site) bind(t *testing.T) {
	web, db := add(t, s.Cloud, "security-group", fields{"name": "web"}), add(t, s.Cloud, "security-group", fields{"name": "db"})
	byDefault := all[resource](t, s, "security-group", "name", "default")[0].ID
	id := all[network](t, s, "network", "name", "office")[0].ID
	n := must(t, s.Network, request{Host: "a", Key: "n", NetworkName: id})
	route := ipamapi.Route{Destination: netip.MustParsePrefix("10.30.0.0/16"), NextHop: netip.MustParseAddr("10.20.0.253")}
	if n.Subnet != office || n.Gateway.String() != "10.20.0.254" || n.MTU != 1400 || !slices.Equal(n.Routes, []ipamapi.Route{route}) {
		t.Errorf("the network is %+v", n)
	}
	// The plugin may request a network that it already has, and never releases that second request.
	must(t, s.Network, request{Host: "a", Key: "again", Subnet: office})
	if claims := all[port](t, s, "port", "device_owner", claimOwner); len(claims) != 1 {
		t.Errorf("the claims are %+v, want one", claims)
	}
	first := must(t, s.Take, request{Host: "a", Key: "1", Network: n.Network})
	q := request{Host: "a", HostName: "h1", Network: n.Network, Address: first.Address, Endpoint: "e", MAC: first.MAC, Name: "shop"}
	bound := func(name, mac string, groups ...string) {
		t.Helper()
		p := all[port](t, s, "port", "id", must(t, s.Bind, q).Labels["iface-id"])[0]
		slices.Sort(groups)
		slices.Sort(p.Groups)
		if p.FixedIPs[0].Address != q.Address || p.Name != name || p.MAC != mac || p.Host != "h1" || p.VIFType != "ovs" || !slices.Equal(p.Groups, groups) {
			t.Errorf("after %+v, the port is %+v", q, p)
		}
	}
	q.HostName = "agentless"
	for _, q.OVSBridge = range []string{"", "br0"} {
		must(t, s.Bind, q)
	}
	q.OVSBridge = "br-int"
	refused(t, s.Bind, q, "(binding_failed); check that `openstack network agent list --host agentless`")
	if left := all[port](t, s, "port", "device_owner", portOwner); len(left) != 1 || left[0].Name != "" || left[0].VIFType != "unbound" {
		t.Errorf("after a failed binding, the ports are %+v, want one unbound spare", left)
	}
	q.HostName = "h1"
	q.Options = map[string]string{groupsOption: "web+" + db + ",web"}
	bound("shop", first.MAC, web, db)
	q.Options[groupsOption] = "wep"
	refused(t, s.Bind, q, `no security group "wep"`)
	q.Options, q.Endpoint, q.MAC, q.Name = nil, "", "", ""
	bound("", first.MAC, web, db)

	const fixed = "02:00:00:00:00:2a"
	q.Endpoint, q.MAC = "f", fixed
	bound("f", fixed, byDefault)
	q.Address = must(t, s.Take, request{Host: "a", Key: "2", Network: n.Network}).Address
	bound("f", fixed, byDefault) // the container's MAC address moves to the port of its new IP address

	for _, key := range []string{"3", "4"} {
		must(t, s.Take, request{Host: "a", Key: key, Network: n.Network})
	}
	if got := must(t, s.List, q).Addresses; len(got) != 4 {
		t.Errorf("a list of two pages has %v, want four addresses", got)
	}
	must(t, s.ReleaseNetwork, q)
}

// families tests two hosts that share a network, each with a different IP family.
func (s *site) families(t *testing.T) {
	four := must(t, s.Network, request{Host: "a", Key: "4", NetworkName: "both", Subnet: netip.MustParsePrefix("10.50.0.0/24")})
	q := request{Host: "a", Key: "6", NetworkName: "both", IPv6: true, PrefixLength: 64, Options: map[string]string{poolOption: "six"}}
	refused(t, s.Network, q, string(errDualStack))
	refused(t, s.Network, request{Host: "a", Key: "6", IPv6: true, PrefixLength: 64}, "name a pool with server.subnet_pool")
	q.Host = "b"
	if six := must(t, s.Network, q); six.Subnet.String() != "fd00:40::/64" || six.Network[:36] != four.Network[:36] {
		t.Errorf("got %+v, want a subnet of the pool beside %+v", six, four)
	}
	must(t, s.ReleaseNetwork, q)
	if left := all[subnet](t, s, "subnet", "name", "both"); len(left) != 1 || left[0].CIDR != four.Subnet {
		t.Errorf("the subnets are %+v, want only %s", left, four.Subnet)
	}

	// Without a network name, only the Bind call shows that an IPv4 and an IPv6 subnet belong to one Docker network.
	q.Host, q.NetworkName = "a", ""
	six := must(t, s.Network, q)
	a4, a6 := must(t, s.Take, request{Host: "a", Key: "t4", Network: four.Network}), must(t, s.Take, request{Host: "a", Key: "t6", Network: six.Network})
	must(t, s.Bind, request{Host: "a", HostName: "h1", Network: six.Network, Address: a6.Address, Endpoint: "e", MAC: a4.MAC})
	refused(t, s.Bind, request{Host: "a", Network: four.Network, Address: a4.Address, Endpoint: "e", MAC: a4.MAC}, string(errDualStack))
	must(t, s.ReleaseNetwork, q)

	// A network that a host created is not deleted while it has a port that does not belong to weft.
	vm := add(t, s.Cloud, "port", fields{"network_id": four.Network[:36]})
	must(t, s.ReleaseNetwork, request{Host: "a", Network: four.Network})
	if len(all[port](t, s, "port", "network_id", four.Network[:36])) != 1 {
		t.Error("want only the other port")
	}
	if err := s.remove(t.Context(), "port", vm); err != nil {
		t.Fatal(err)
	}
	must(t, s.ReleaseNetwork, request{Host: "a", Network: four.Network})
}

// otherProject checks that hosts cannot use another project's private networks, even if the credentials could reach
// them.
func (s *site) otherProject(t *testing.T) {
	other, err := s.open(t, "other")
	if err != nil {
		t.Fatal(err)
	}
	n := add(t, other, "network", fields{"name": "theirs"})
	sub := add(t, other, "subnet", fields{"network_id": n, "ip_version": 4, "cidr": "10.60.0.0/24"})
	refused(t, s.Network, request{Host: "a", Key: "k", NetworkName: "theirs"}, "the project has no network")
	refused(t, s.Network, request{Host: "a", Key: "k", NetworkName: n, PrefixLength: 24}, "the project has no network")
	refused(t, s.Take, request{Host: "a", Key: "k", Network: n + "/" + sub}, "the project has no network")
}

// shared uses a provider network: it belongs to another project, has no port security, and has SLAAC beside IPv4.
func (s *site) shared(t *testing.T) {
	provider, err := s.open(t, "provider")
	if err != nil {
		t.Fatal(err)
	}
	n := add(t, provider, "network", fields{"name": "lan", "shared": true, "port_security_enabled": false})
	add(t, provider, "subnet", fields{"network_id": n, "ip_version": 6, "cidr": "fd00:70::/64", "ipv6_address_mode": "slaac"})
	refused(t, s.Network, request{Host: "a", Key: "k", NetworkName: "lan", PrefixLength: 24}, "has no IPv4 subnet")
	refused(t, s.Network, request{Host: "a", Key: "k", NetworkName: "lan", IPv6: true}, "address mode slaac")
	add(t, provider, "subnet", fields{"network_id": n, "ip_version": 4, "cidr": "10.70.0.0/24"})
	q := request{Host: "a", HostName: "h1", Key: "k", Endpoint: "e", MAC: "02:00:00:00:00:2a"}
	q.Network = must(t, s.Network, request{Host: "a", Key: "k", NetworkName: "lan"}).Network
	q.Address = must(t, s.Take, q).Address
	if !q.Address.Is4() {
		t.Errorf("got address %s", q.Address)
	}
	must(t, s.Bind, q)
	q.Options = map[string]string{groupsOption: "default"}
	refused(t, s.Bind, q, "no port security")
	must(t, s.ReleaseNetwork, q)
}

// lostAnswers interrupts each call after every change that it makes, as a crash would.
func (s *site) lostAnswers(t *testing.T) {
	tiertest.OnlyNightly(t, "repeats each call to Neutron for every change that it makes")
	// cut drops the response to a call's nth change, and reports whether the call got that far.
	cut := func(n int32, f call, q request) bool {
		t.Helper()
		s.lose.Store(n)
		defer s.lose.Store(0)
		_, err := f(t.Context(), q)
		if lost := s.lose.Load() <= 0; lost != (err != nil) || errors.As(err, new(server.Refusal)) {
			t.Fatalf("%+v, cut after %d changes: error %v", q, n, err)
		}
		return err != nil
	}
	// A repeated call makes only the missing changes, so repeatWithFaults interrupts the call after each change in
	// turn.
	repeatWithFaults := func(f call, q request, changes int) ipamapi.Answer {
		t.Helper()
		for range changes {
			if !cut(1, f, q) {
				t.Fatalf("%+v: want %d changes", q, changes)
			}
		}
		return must(t, f, q)
	}
	count := func(networks, ports int) {
		t.Helper()
		n, sub := all[network](t, s, "network", "description", createdMark), all[subnet](t, s, "subnet", "description", createdMark)
		if p := all[port](t, s, "port", "device_id", device("c")); len(n) != networks || len(sub) != networks || len(p) != ports {
			t.Fatalf("got networks %+v, subnets %+v and ports %+v; want %d, %[4]d and %d", n, sub, p, networks, ports)
		}
	}
	q := request{Host: "c", Key: "k", PrefixLength: 28}
	repeatWithFaults(s.Take, request{Host: "c", Key: "t", Network: repeatWithFaults(s.Network, q, 3).Network}, 1)
	count(1, 2)
	repeatWithFaults(s.ReleaseNetwork, q, 3)
	count(0, 0)
	for n := range int32(2) { // this time, the host releases the network instead of repeating the call
		cut(n+1, s.Network, q)
		must(t, s.ReleaseNetwork, q)
		count(0, 0)
	}
}
