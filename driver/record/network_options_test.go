package record

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var sameAddr = cmp.Comparer(func(a, b netip.Addr) bool { return a == b })
var samePrefix = cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })

func TestValidNetworkOptionsAreParsed(t *testing.T) {
	base := Options{ICC: true, Masquerade: true}
	with := func(f func(*Options)) Options {
		o := base
		f(&o)
		return o
	}
	for _, c := range []struct {
		generic map[string]any
		want    Options
	}{
		{nil, base},
		{map[string]any{"mode": "bridge"}, base},
		{map[string]any{"mtu": "1400"}, with(func(o *Options) { o.MTU = 1400 })},
		{map[string]any{"com.docker.network.driver.mtu": "9000", "mtu": "9000"}, with(func(o *Options) { o.MTU = 9000 })},
		{map[string]any{"fastpath": "true"}, with(func(o *Options) { o.FastPath = true })},
		{map[string]any{"fastpath": "false"}, base},
		{map[string]any{"masquerade_bridges": "true"}, with(func(o *Options) { o.Reply = ReplyBridges })},
		{map[string]any{"masquerade_bridges": "true", "reply": "same"}, with(func(o *Options) { o.Reply = ReplySame })},
		{map[string]any{"masquerade_bridges": "false"}, base},
		{map[string]any{"egress": "engine"}, with(func(o *Options) { o.Egress = "engine" })},
		{map[string]any{"com.docker.network.bridge.enable_icc": "false"}, with(func(o *Options) { o.ICC = false })},
		{map[string]any{"com.docker.network.bridge.default_bridge": "false"}, with(func(*Options) {})},
		{map[string]any{"com.docker.network.bridge.enable_icc": "0"}, with(func(o *Options) { o.ICC = false })},
		{map[string]any{"com.docker.network.bridge.enable_icc": false}, with(func(o *Options) { o.ICC = false })},
		{map[string]any{"com.docker.network.bridge.enable_ip_masquerade": "false"}, with(func(o *Options) { o.Masquerade = false })},
		{map[string]any{"bridge": "br0"}, with(func(o *Options) { o.Bridge, o.Masquerade = "br0", false })},
		{map[string]any{"bridge": "br0", "com.docker.network.bridge.enable_ip_masquerade": "true"}, with(func(o *Options) { o.Bridge = "br0" })},
		{map[string]any{"com.docker.network.bridge.name": "lan7"}, with(func(o *Options) { o.BridgeName = "lan7" })},
		{map[string]any{"com.docker.network.bridge.host_binding_ipv4": "192.0.2.1"},
			with(func(o *Options) { o.HostBinding = netip.MustParseAddr("192.0.2.1") })},
		{map[string]any{"com.docker.network.bridge.inhibit_ipv4": "true"}, with(func(o *Options) { o.InhibitIPv4 = true })},
		{map[string]any{"com.docker.network.bridge.gateway_mode_ipv4": "routed", "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected"},
			with(func(o *Options) { o.Gateway4, o.Gateway6 = "routed", "nat-unprotected" })},
		{map[string]any{"com.docker.network.bridge.trusted_host_interfaces": "a:b"}, with(func(o *Options) { o.Trusted = []string{"a", "b"} })},
		{map[string]any{"com.docker.network.container_iface_prefix": "lan"}, with(func(o *Options) { o.Prefix = "lan" })},
		{map[string]any{"com.docker.network.host_ipv4": "192.0.2.1", "com.docker.network.host_ipv6": "2001:db8::1"},
			with(func(o *Options) {
				o.Host4, o.Host6 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")
			})},
		{map[string]any{"routes": "10.0.0.0/8 via 10.1.0.254,fd00::/8  via  fd01::1"}, with(func(o *Options) {
			o.Routes = []Route{
				{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParseAddr("10.1.0.254")},
				{netip.MustParsePrefix("fd00::/8"), netip.MustParseAddr("fd01::1")}}
		})},
		{map[string]any{"ipv6_subnet": "fd45::/48"}, with(func(o *Options) { o.IPv6Subnet = netip.MustParsePrefix("fd45::/48") })},
		{map[string]any{"com.docker.network.advertise_addr_nmsgs": "3", "com.docker.network.advertise_addr_ms": "100",
			"com.docker.network.enable_ipv4": "true", "com.docker.network.enable_ipv6": "false"}, base},
		{map[string]any{"mode": "macvlan", "parent": "eth0.10", "macvlan_mode": "vepa", "probe": "false"},
			Options{ICC: true, Parent: "eth0.10", SubMode: "vepa", NoProbe: true}},
		{map[string]any{"mode": "ipvlan", "ipvlan_mode": "l3s", "ipvlan_flag": "private"}, Options{ICC: true, SubMode: "l3s", SubFlag: "private"}},
		{map[string]any{"mode": "macvlan", "host_access": "true", "host_address": "192.0.2.9, 2001:db8::9"}, Options{ICC: true, HostAccess: true,
			HostAddrs: []netip.Addr{netip.MustParseAddr("192.0.2.9"), netip.MustParseAddr("2001:db8::9")}}},
	} {
		n, err := ParseNetworkOptions(map[string]any{"com.docker.network.generic": c.generic}, []string{"bridge", "macvlan", "ipvlan"}, "bridge")
		if err != nil {
			t.Errorf("%v: %v", c.generic, err)
			continue
		}
		if diff := cmp.Diff(c.want, n.Options, sameAddr, samePrefix); diff != "" {
			t.Errorf("%v: %s", c.generic, diff)
		}
		want, ok := c.generic["mode"]
		if !ok {
			want = "bridge"
		}
		if n.Mode != want || n.Internal {
			t.Errorf("%v: mode %q, internal %t", c.generic, n.Mode, n.Internal)
		}
	}
	for _, raw := range []map[string]any{
		{"com.docker.network.internal": true},
		{"com.docker.network.generic": map[string]any{"com.docker.network.internal": "true"}},
	} {
		if n, err := ParseNetworkOptions(raw, []string{"bridge"}, "bridge"); err != nil || !n.Internal {
			t.Errorf("%v: internal %t, %v", raw, n.Internal, err)
		}
	}
}

func TestInvalidNetworkOptionsAreRejectedWithAdvice(t *testing.T) {
	for _, c := range []struct {
		key   string
		value any
		want  []string
	}{
		{"com.docker.network.bridge.enable_iccc", "true", []string{
			`"com.docker.network.bridge.enable_iccc"`, "mode bridge",
			`did you mean "com.docker.network.bridge.enable_icc"`, "docs/options.md lists all options",
		}},
		{"com.docker.network.bridge.enable_ipv6", "false", []string{"in mode bridge; Docker's drivers ignore unknown options, so remove it"}},
		{"enable_icc", "true", []string{`did you mean "com.docker.network.bridge.enable_icc"`}},
		{"gateway_mode_ipv4", "nat", []string{`did you mean "com.docker.network.bridge.gateway_mode_ipv4"`}},
		{"brigde", "br0", []string{`did you mean "bridge"`}},
		{"MTU", "1500", []string{`did you mean "mtu"`}},
		{"masquerade_bridges", "all", []string{"option masquerade_bridges", `"all"`}},
		{"masquerade", "false", []string{"enable_ip_masquerade", "masquerade_bridges"}},
		{"fastpath", "fast", []string{"option fastpath", `"fast"`}},
		{"mode", "macvlan", []string{`"macvlan"`, "valid are bridge, overlay"}},
		{"mtu", "575", []string{"option mtu", "576 to 65535", "IPv6 1280"}},
		{"mtu", "65536", []string{"576 to 65535"}},
		{"mtu", "1,500", []string{"1,500"}},
		{"mtu", "", []string{"576 to 65535"}},
		{"mtu", 1500.0, []string{"mtu", "1500", "not a string"}},
		{"egress", "host", []string{`"host"`, "driver, engine, none"}},
		{"com.docker.network.bridge.enable_icc", "maybe", []string{"enable_icc", `"maybe"`, "true or false"}},
		{"com.docker.network.bridge.default_bridge", "true", []string{"default_bridge", "leave it out"}},
		{"com.docker.network.bridge.enable_ip_masquerade", "", []string{"true or false"}},
		{"com.docker.network.bridge.gateway_mode_ipv4", "NAT44", []string{"nat, nat-unprotected, routed, isolated"}},
		{"com.docker.network.host_ipv4", "2001:db8::1", []string{"2001:db8::1", "not an IPv4 address"}},
		{"com.docker.network.host_ipv6", "192.0.2.1", []string{"not an IPv6 address"}},
		{"com.docker.network.host_ipv6", "fe80::1%eth0", []string{"not an IPv6 address"}},
		{"com.docker.network.bridge.host_binding_ipv4", "localhost", []string{"localhost"}},
		{"bridge", "a-name-of-16-byt", []string{"1 to 15 bytes"}},
		{"bridge", "", []string{"1 to 15 bytes"}},
		{"bridge", "a/b", []string{"a/b"}},
		{"com.docker.network.bridge.name", "..", []string{`".."`}},
		{"com.docker.network.container_iface_prefix", "fourteen-bytes", []string{"1 to 13 bytes"}},
		{"com.docker.network.bridge.trusted_host_interfaces", "a::b", []string{`""`}},
		{"routes", "", []string{"not a route"}},
		{"routes", "10.0.0.0/8", []string{"10.0.0.0/8", "via"}},
		{"routes", "10.0.0.1/8 via 10.1.0.1", []string{"10.0.0.0/8"}},
		{"routes", "10.0.0.0/8 via fd00::1", []string{"mixes"}},
		{"routes", "::ffff:10.0.0.0/104 via fd00::1", []string{"not a subnet"}},
		{"routes", "0.0.0.0/0 via 10.1.0.1", []string{"--gateway"}},
		{"routes", "10.0.0.0/8 via 10.1.0.1, 10.0.0.0/8 via 10.1.0.2", []string{"twice"}},
		{"routes", "10.0.0.0/8 via 0.0.0.0", []string{"0.0.0.0"}},
		{"routes", "10.0.0.0/8 dev eth0", []string{"via"}},
		{"com.docker.network.internal", "maybe", []string{"maybe"}},
		{"ipv6_subnet", "fd45::", []string{`"fd45::" is not an IPv6 subnet`, "fd45::/64"}},
		{"ipv6_subnet", "10.45.0.0/16", []string{"not an IPv6 subnet"}},
		{"ipv6_subnet", "::ffff:10.45.0.0/112", []string{"not an IPv6 subnet"}},
		{"ipv6_subnet", "fe80::/64", []string{"not an IPv6 subnet"}},
		{"ipv6_subnet", "ff05::/16", []string{"not an IPv6 subnet"}},
		{"ipv6_subnet", "fd45::1:0:0:0:1/112", []string{"too small", "use fd45:0:0:1::/64"}},
		{"ipv6_subnet", "fd45::1/64", []string{"outside its mask", "write fd45::/64"}},
	} {
		_, err := ParseNetworkOptions(map[string]any{"com.docker.network.generic": map[string]any{c.key: c.value}}, []string{"overlay", "bridge"}, "bridge")
		if err == nil {
			t.Errorf("%s=%v: accepted", c.key, c.value)
			continue
		}
		for _, w := range c.want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s=%v: error %q does not say %q", c.key, c.value, err, w)
			}
		}
	}
	for _, raw := range []map[string]any{{"com.docker.network.generic": "x"}, {"com.docker.network.internal": "yes"}} {
		for key := range raw {
			if _, err := ParseNetworkOptions(raw, []string{"bridge"}, "bridge"); err == nil || !strings.Contains(err.Error(), key) {
				t.Errorf("%v: %v", raw, err)
			}
		}
	}
}

func TestBridgeOptionIsRejectedInOverlayMode(t *testing.T) {
	_, err := ParseNetworkOptions(map[string]any{"com.docker.network.generic": map[string]any{"mode": "overlay", "bridge": "br0"}},
		[]string{"overlay", "bridge"}, "bridge")
	if err == nil || !strings.Contains(err.Error(), "mode overlay") || strings.Contains(err.Error(), "enable_icc") {
		t.Errorf("got %v", err)
	}
}

func FuzzParentName(f *testing.F) {
	for _, name := range []string{"eth0", "eth0.10", "eth0.10.20", "eth0.010", "eth0.", ".5", "eth0.4095", ""} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		list, err := VLANParts(name)
		if err != nil {
			return
		}
		if top := list[len(list)-1]; top.Name != name || len(list) > 3 {
			t.Errorf("%q is %v", name, list)
		}
		for i, p := range list[1:] {
			if p.Lower != list[i].Name || p.VLAN < 1 || p.VLAN > 4094 || p.Name != fmt.Sprintf("%s.%d", p.Lower, p.VLAN) {
				t.Errorf("%q is %v", name, list)
			}
		}
	})
}

func FuzzRoutesOptionRoundTrip(f *testing.F) {
	f.Add("10.0.0.0/8 via 10.1.0.254, fd00::/8 via fd01::1")
	f.Add("10.0.0.0/8 via 10.1.0.254,")
	f.Add("::ffff:10.0.0.0/104 via ::ffff:10.0.0.1")
	f.Fuzz(func(t *testing.T, text string) {
		routes, err := parseRoutes(text)
		if err != nil {
			return
		}
		var words []string
		for _, r := range routes {
			if r.Destination != r.Destination.Masked() || r.Destination.Bits() == 0 || r.NextHop.Is4() != r.Destination.Addr().Is4() {
				t.Errorf("%q has the route %v", text, r)
			}
			words = append(words, r.Destination.String()+" via "+r.NextHop.String())
		}
		again, err := parseRoutes(strings.Join(words, ", "))
		if err != nil || !slices.Equal(routes, again) {
			t.Errorf("%q is %v, and written out %v, %v", text, routes, again, err)
		}
	})
}

func FuzzEndpointOptions(f *testing.F) {
	f.Add([]byte(`{"com.docker.network.endpoint.macaddress":"AhEiM0RV",` +
		`"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":8080,"HostPortEnd":8090}]}`))
	f.Add([]byte(`{"mykey":"v"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var raw map[string]any
		if json.Unmarshal(text, &raw) != nil {
			return
		}
		_, err := ParseEndpointOptions("bridge", raw)
		if _, named := raw["com.docker.network.endpoint.ifname"]; named {
			return
		}
		// The variable users is set if a key is neither the engine's nor a DHCP option. The variable engines is set if
		// an unknown key has the engine's prefix; such a key may come from a newer engine or be misspelled.
		var users, engines bool
		for k := range raw {
			users = users || !strings.HasPrefix(k, engineKeys) && !slices.Contains(dhcpOptionNames, k) // mode bridge has no service addresses
			engines = engines || strings.HasPrefix(k, engineKeys) && !slices.Contains(endpointKeys, k)
		}
		if users && err == nil || !users && !engines && err != nil || err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v", text, err)
		}
	})
}

func TestCountOfEnginesAnnouncementsIsRefusedOutsideItsRange(t *testing.T) {
	for _, value := range []string{"", "-1", "4", "off"} {
		raw := map[string]any{"com.docker.network.generic": map[string]any{"com.docker.network.advertise_addr_nmsgs": value}}
		_, err := ParseNetworkOptions(raw, []string{ModeBridge}, ModeBridge)
		if err == nil || !strings.Contains(err.Error(), "write 0") {
			t.Errorf("%q: got %v", value, err)
		}
	}
}
