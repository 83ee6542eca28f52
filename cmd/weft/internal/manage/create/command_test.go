package create

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
)

func prefixes(text string) (list []netip.Prefix) {
	for word := range strings.FieldsSeq(text) {
		list = append(list, netip.MustParsePrefix(word))
	}
	return list
}

// testCommand returns a command on a host whose best default routes lead into VPNs.
func testCommand() Command {
	link := func(name, kind, addrs string) hostinfo.Link {
		return hostinfo.Link{Name: name, Kind: kind, Up: true, Carrier: true, Ethernet: kind != "wireguard", Wireless: name == "wlan0", Addrs: prefixes(addrs)}
	}
	via := func(name, router string) hostinfo.Gateway {
		return hostinfo.Gateway{Link: name, Router: netip.MustParseAddr(router)}
	}
	return Command{
		Driver:         "weft:latest",
		StoredPolicies: func(context.Context) ([]status.StoredPolicy, error) { return nil, nil },
		Host: hostinfo.Topology{
			Links: []hostinfo.Link{
				link("wg0", "wireguard", "10.9.0.2/24"), link("tap0", "tuntap", "10.8.0.2/24"), link("docker0", "bridge", "172.17.0.1/16"),
				link("wlan0", "device", "192.168.2.200/24"), link("br0", "bridge", "fe80::1/64 10.1.0.1/24 192.168.1.11/24"),
				link("bond0.20", "vlan", "192.168.20.11/24"), {Name: "bond0", Ethernet: true, PortOf: "br0"},
			},
			Gateways: []hostinfo.Gateway{{Link: "wg0"}, via("tap0", "10.8.0.1"), via("br0", "192.168.1.254"), via("wlan0", "192.168.2.1")},
		},
		Docker: func(args ...string) steps.Step {
			return steps.Step{Line: steps.Line("docker", args...), Do: func(context.Context) error { return nil }}
		},
		ProbeDHCP: func(context.Context, string, bool) error { return nil },
		Policies:  func(context.Context) ([]matrix.Network, error) { return nil, nil },
	}
}

// expect creates the network blue, and looks for texts in the output, which ends with the error.
func expect(t *testing.T, c Command, f Flags, wanted ...string) {
	t.Helper()
	var out strings.Builder
	c.Runner.Out = &out
	f.Plugin = cmp.Or(f.Plugin, DefaultPlugin)
	r, err := f.Parse("blue")
	if err == nil {
		err = c.Run(t.Context(), r)
	}
	got := fmt.Sprintf("^%serror: %v", &out, err)
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("%+v: %q is missing in\n%s", f, want, got)
		}
	}
}

func TestLANIsReadFromHost(t *testing.T) {
	for want, f := range map[string]Flags{
		"host_access=true -o mode=macvlan -o parent=br0 --subnet 192.168.1.0/24 --gateway 192.168.1.254 --ipam-opt dhcp=br0 blue": {},

		"mode=ipvlan -o parent=wlan0 --subnet 192.168.2.0/24": {Parent: "wlan0"},
		"parent=bond0.20 --subnet 192.168.20.0/24 --ipam-opt": {Range: "192.168.20.64/27"},
		"parent=bond0.30 --subnet 10.30.0.0/24":               {Parent: "bond0.30", Subnet: "10.30.0.0/24"},
		"add --subnet and --gateway":                          {Parent: "bond0.30"},
		"write --parent br0":                                  {Parent: "bond0"},
		"neither Ethernet nor Wi-Fi":                          {Parent: "wg0"},
		"with --parent: wlan0, br0, bond0.20":                 {Parent: "eth9"},
		"not within 192.168.1.0/24":                           {Range: "192.168.1.200-192.168.2.5"},
		"includes the router, 192.168.1.254":                  {Range: "192.168.1.200-254"},
		"includes this host, 192.168.1.11":                    {Range: "192.168.1.2-20"},
		"as in --range 192.168.2.160-192.168.2.191":           {Range: "192.168.2.200"},
		"begins at 192.168.1.192":                             {Range: "192.168.1.200/27"},
		"outside the subnet":                                  {Gateway: "192.168.3.1"},
		"--lan takes macvlan or ipvlan":                       {Options: []string{"mode=bridge"}},
		"--encrypted: only for":                               {Encrypted: true},
	} {
		f.LAN = true
		expect(t, testCommand(), f, want)
	}
	c := testCommand()
	c.Host.Gateways = c.Host.Gateways[:2]
	expect(t, c, Flags{LAN: true}, "^error: --lan: no default route")
}

func TestRangesAreReadAsRoutersShowThem(t *testing.T) {
	for _, end := range []string{"-192.168.1.220", "-220", " - 192.168.1.220 ", " ~ 220", " to 192.168.1.220", " – 220"} {
		expect(t, testCommand(), Flags{LAN: true, Range: "192.168.1.200" + end}, ".254 --ipam-opt range=192.168.1.200-192.168.1.220 blue")
	}
}

func TestDHCPServerMustAnswer(t *testing.T) {
	c := testCommand()
	c.ProbeDHCP = func(context.Context, string, bool) error { return dhcp.ErrSilent }
	expect(t, c, Flags{LAN: true}, "^error: no DHCP server answered on br0", "--range 192.168.1.192-192.168.1.223")
}

func TestMacvlanWarnsOfFilteringHypervisor(t *testing.T) {
	for _, tc := range []struct{ vendor, mode, want string }{
		{"VMware, Inc.", "macvlan", "forged transmits in the port group, or use -o mode=ipvlan"},
		{"Microsoft Corporation", "macvlan", "MAC address spoofing"},
		{"VMware, Inc.", "ipvlan", ""},
		{"QEMU", "macvlan", ""},
	} {
		var got string
		c := testCommand()
		c.Host.Vendor = tc.vendor
		c.Warn = func(line string) { got += line }
		expect(t, c, Flags{LAN: true, Options: []string{"mode=" + tc.mode}}, "Created blue")
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s on %s: warning %q, want %q", tc.mode, tc.vendor, got, tc.want)
		}
	}
}

func TestExistingNetworkMustMatch(t *testing.T) {
	n := engine.Network{Name: "blue", Driver: "weft:latest",
		Options: map[string]string{"mode": "macvlan", "parent": "br0"}}
	n.IPAM.Options = map[string]string{"range": "192.168.1.200-220"}
	c := testCommand()
	c.Networks = []engine.Network{n}
	expect(t, c, Flags{LAN: true, Range: "192.168.1.200-192.168.1.220"}, "^Network blue exists already", "error: <nil>")
	expect(t, c, Flags{LAN: true, Range: "192.168.1.200-210"}, "^error", "without the range")
	expect(t, c, Flags{LAN: true, Parent: "wlan0"}, "^error", "without -o parent=wlan0")
	expect(t, c, Flags{LAN: true}, "^error", "without DHCP")
	expect(t, c, Flags{}, "^error", "with mode=macvlan")
}

// clustered returns a command that gets these answers from the cluster, and then the last one again.
func clustered(answers ...cluster.Survey) Command {
	c := testCommand()
	c.Survey = func(context.Context, uint32) (cluster.Survey, error) {
		s := answers[0]
		s.Clustered = true
		if len(answers) > 1 {
			answers = answers[1:]
		}
		return s, nil
	}
	return c
}

func advertised(subnets string, space cluster.Space) cluster.Survey {
	return cluster.Survey{Hosts: []cluster.Settings{{Name: "one", Port: 5000, Encryption: "ipsec", Subnets: prefixes(subnets), Spaces: []cluster.Space{space}}}}
}

// Hosts of all releases must derive these values from the name.
func TestFirstHostDerivesSettingsFromName(t *testing.T) {
	c := clustered(cluster.Survey{})
	expect(t, c, Flags{Overlay: true, Encrypted: true},
		"-o encrypted=true -o mode=overlay -o vni=13072008 --subnet 10.168.128.0/20 --gateway 10.168.128.1 --ipam-opt space=blue blue",
		"  weft network create blue --overlay\n")
	c.HasNames = true
	c.Host.Routes = []hostinfo.Route{{To: netip.MustParsePrefix("10.168.0.0/16")}}
	expect(t, c, Flags{Overlay: true}, "-o dns=true", "--dns 10.169.0.1 nginx")
	c.Host.Routes[0].To = netip.MustParsePrefix("10.0.0.0/8")
	c.HasUFW = true
	expect(t, c, Flags{Overlay: true}, "--subnet 172.16.128.0/20", "ufw allow in on wfb+ to any port 53")
	c.Host.Routes = append(c.Host.Routes, hostinfo.Route{To: netip.MustParsePrefix("172.16.0.0/12")})
	expect(t, c, Flags{Overlay: true}, "^error", "as in --subnet")
}

func TestHintAboutDockersSocketNamesPluginAndRisk(t *testing.T) {
	c := clustered(cluster.Survey{})
	c.SwapsAddresses = true
	expect(t, c, Flags{Overlay: true, Plugin: "two"}, "--docker-socket --plugin two\n", "controls the host")
}

func TestOverlayNamesNeedSocketOnlyBeforeDocker29(t *testing.T) {
	c := clustered(cluster.Survey{})
	named := Flags{Overlay: true, Options: []string{"dns=true"}}
	expect(t, c, Flags{Overlay: true}, "on each host:\n  weft network update blue -o dns=true\n")
	expect(t, c, named, "--dns 10.168.128.1 nginx", "join`:\n  weft network create blue --overlay -o dns=true\n", "Aliases")
	c.SwapsAddresses = true
	expect(t, c, named, "^error: -o dns=true: before Docker 29", "weft install --docker-socket")
	c.HasNames = true
	expect(t, c, named, "--dns 10.168.128.1 nginx")
}

func TestDNSOptionWarnsOfLostServers(t *testing.T) {
	var warnings []string
	c := clustered(cluster.Survey{})
	c.Warn = func(line string) { warnings = append(warnings, line) }
	c.EngineConfig.DNS = []string{"192.0.2.1", "192.0.2.2", "2001:DB8::1"}
	c.HostDNS = []netip.Addr{netip.MustParseAddr("192.0.2.2")}
	expect(t, c, Flags{Overlay: true}, "Created")
	expect(t, c, Flags{Overlay: true, Options: []string{"dns=true"}}, "Created")
	if len(warnings) != 1 || !strings.Contains(warnings[0], "lose 192.0.2.1, 2001:db8::1 of") {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestSecondHostWaitsAndFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		away := cluster.Survey{Incomplete: "host one does not answer"}
		expect(t, clustered(away, away, advertised("10.44.0.0/16 fd00::/64", "blue/A")), Flags{Overlay: true},
			"--ipv6 -o encrypted=ipsec -o mode=overlay -o port=5000", "--subnet 10.44.0.0/16 --subnet fd00::/64", "shared with one.")
		expect(t, clustered(away), Flags{Overlay: true}, "^error", away.Incomplete)
		expect(t, clustered(away), Flags{Overlay: true, IPAMOptions: []string{"space.first=true"}}, "Created blue")
	})
}

func TestSecondHostLeavesPortOfEncryptedNetworkToPlugin(t *testing.T) {
	s := advertised("10.44.0.0/16", "blue/A")
	s.Hosts[0].Encryption = "wireguard"
	s.Hosts[0].Port = datapath.EncryptedPort
	c := clustered(s)
	c.Runner.DryRun = true
	expect(t, c, Flags{Overlay: true}, "-o encrypted=wireguard -o mode=overlay -o vni=", "error: <nil>")
}

func TestUnusableAdvertisementsAreRefused(t *testing.T) {
	for want, s := range map[string]cluster.Survey{
		"overlaps 10.9.0.0/24 of interface wg0": advertised("10.9.0.0/20", "blue/A"),
		"unusable subnet":                       advertised("127.0.0.0/8", "blue/A"),
		"VNI of that name for red":              advertised("10.44.0.0/16", "red/A"),
		"without one pool":                      advertised("10.44.0.0/16", "a,server=b/A"),
		"use docker network create":             advertised("", "blue/A"),
	} {
		expect(t, clustered(s), Flags{Overlay: true}, "^error", want)
	}
	plain := advertised("10.44.0.0/16", "blue/A")
	plain.Hosts[0].Encryption = unencrypted
	expect(t, clustered(plain), Flags{Overlay: true, Encrypted: true}, "^error", "encryption none, not wireguard")
}

func TestSeparateCreationIsUndone(t *testing.T) {
	for _, s := range []cluster.Survey{advertised("10.45.0.0/16", "blue/A"), advertised("10.44.0.0/16", "blue/B")} {
		s.Own = &advertised("10.44.0.0/16", "blue/A").Hosts[0]
		expect(t, clustered(cluster.Survey{}, s), Flags{Overlay: true}, "+ docker network rm blue\nerror", "created it separately")
	}
}

func TestComposeBlockIsSafeWithoutIPAMOptions(t *testing.T) {
	const external = `{"networks":{"no":{"external":true}}}`
	for _, c := range []struct {
		flags Flags
		drops bool
		want  string
	}{
		{Flags{LAN: true}, false, `"ipam":{"driver":"weft:latest","options":{"dhcp":"br0"}}`},
		{Flags{LAN: true}, true, external},
		{Flags{LAN: true, Subnet: "192.168.1.0/24"}, false, external},
		{Flags{LAN: true, Range: "192.168.1.200-220"}, false, external},
		{Flags{LAN: true, Range: "192.168.1.192-223"}, true, `"ip_range":"192.168.1.192/27","subnet":"192.168.1.0/24"}],"driver":"weft:latest"}`},
		{Flags{Overlay: true, Options: []string{"allow=a\nb: c\u2028d: e"}}, false, external},
		{Flags{Options: []string{"a=on", "b=* $x\n#", "c=1400"}}, true, `{"a":"on","b":"* $$x\n#","c":"1400"}`},
	} {
		r, err := c.flags.Parse("no")
		if err != nil {
			t.Fatal(err)
		}
		block, err := testCommand().composeBlock(r, c.drops)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := yaml.YAMLToJSON([]byte(block)); err != nil || !strings.Contains(string(got), c.want) {
			t.Errorf("%+v: got %s, %v; want %s", c.flags, got, err, c.want)
		}
	}
}

func TestLANWarnsIfEngineSwapsAddresses(t *testing.T) {
	c := testCommand()
	c.SwapsAddresses = true
	c.ProbeDHCP = func(context.Context, string, bool) error { return nil }
	expect(t, c, Flags{LAN: true}, "may swap addresses", "weft address pin --network blue\n")
	c.Host.Links = []hostinfo.Link{{Name: "eth1", Up: true, Ethernet: true}}
	expect(t, c, Flags{LAN: true, Parent: "eth1"}, "may swap addresses", "create the network with --subnet")
}

func TestShortRangeIsCompletedFromTheLAN(t *testing.T) {
	expect(t, testCommand(), Flags{LAN: true, Range: "200 - 220"}, ".254 --ipam-opt range=192.168.1.200-192.168.1.220 blue")
	expect(t, testCommand(), Flags{LAN: true, Range: "20-30", Parent: "wlan0"}, "range=192.168.2.20-192.168.2.30")
	expect(t, testCommand(), Flags{LAN: true, Range: "200-300"}, "^error: --range")
	expect(t, testCommand(), Flags{LAN: true, Range: "20-30", Parent: "bond0.30", Subnet: "10.30.0.0/16"}, "^error", "ambiguous")
}

func TestIPVLANIsChosenWhereMacvlanCannotWork(t *testing.T) {
	c := testCommand()
	c.Networks = []engine.Network{{Name: "old", Driver: "ipvlan"}}
	c.Networks[0].Options = map[string]string{"parent": "br0"}
	expect(t, c, Flags{LAN: true}, "mode=ipvlan -o parent=br0")
	for kind, want := range map[string]string{"bond": "mode=ipvlan", "bridge": "mode=macvlan"} {
		c.Host.Links = []hostinfo.Link{{Name: "up0", Kind: kind, Up: true, Ethernet: true}, {Name: "wlan0", Wireless: true, PortOf: "up0"}}
		expect(t, c, Flags{LAN: true, Parent: "up0"}, want)
	}
}

func TestDryRunFindsWhatThePluginWouldRefuse(t *testing.T) {
	c := clustered(cluster.Survey{})
	c.Runner.DryRun = true
	for want, f := range map[string]Flags{
		`did you mean "mtu"`:  {Options: []string{"mtuu=1400"}},
		`did you mean "keep"`: {LAN: true, IPAMOptions: []string{"kep=1h"}},
		"outside the subnet":  {Subnet: "10.99.0.0/24", Gateway: "10.98.0.1"},
		"by docker0":          {Subnet: "172.17.0.0/24"},
		"lose its gateway":    {Subnet: "192.168.1.128/25"},
	} {
		expect(t, c, f, "error: this would fail", want)
	}
	for _, f := range []Flags{
		{}, {LAN: true}, {LAN: true, Range: "200-220"}, {Overlay: true, Encrypted: true},
		{Subnet: "172.17.0.0/24", IPAMOptions: []string{"tenant=red"}},
		{Subnet: "192.168.1.64/26"},
		{Subnet: "192.168.1.0/24", Options: []string{"bridge=br0"}},
	} {
		expect(t, c, f, "error: <nil>")
	}
}

func FuzzFlagsYieldAValidComposeBlock(f *testing.F) {
	f.Add("200-220", "", "a -> b")
	f.Add("192.168.1.192/27", "192.168.1.0/24", "# $x\n")
	f.Fuzz(func(t *testing.T, addresses, subnet, option string) {
		var out strings.Builder
		c := testCommand()
		c.Runner.Out = &out
		r, err := Flags{LAN: true, Plugin: DefaultPlugin, Range: addresses, Subnet: subnet, Options: []string{"allow=" + option}}.Parse("lan")
		if err != nil || c.PrintCompose(r, false) != nil {
			return
		}
		var file map[string]map[string]any
		if err := yaml.Unmarshal([]byte(out.String()), &file); err != nil || len(file) != 1 || len(file["networks"]) != 1 {
			t.Errorf("%v in\n%s", err, &out)
		}
	})
}

func TestDefaultNetworkIsNamedByScope(t *testing.T) {
	c := testCommand()
	expect(t, c, Flags{}, "a bridge network on this host")
	c.ForSwarm = true
	expect(t, c, Flags{}, "an overlay network for the swarm")
}

func TestIPv6AddsSubnetOfPlaceholders(t *testing.T) {
	c := testCommand()
	flags := Flags{LAN: true, IPv6: true, Plugin: DefaultPlugin}
	expect(t, c, flags, " --ipv6 ", "--subnet 192.168.1.0/24", "--subnet fec0:7766:", "router's advertisements")
	expect(t, c, Flags{IPv6: true}, "--ipv6: only for LAN networks")

	r, err := flags.Parse("blue")
	if err != nil {
		t.Fatal(err)
	}
	for dropsOptions, want := range map[bool]string{true: "blue --lan --ipv6", false: "config:\n        - subnet: fec0:7766:"} {
		if block, err := c.composeBlock(r, dropsOptions); err != nil || !strings.Contains(block, want) {
			t.Errorf("%q is missing in\n%s%v", want, block, err)
		}
	}
	c.Networks = []engine.Network{{Name: "blue", Driver: c.Driver}}
	c.Networks[0].Options = map[string]string{"mode": "macvlan"}
	expect(t, c, flags, "exists already, without IPv6")
}

func TestExistingNetworkIsUpdatedWherePossible(t *testing.T) {
	c := testCommand()
	c.Networks = []engine.Network{{ID: "n1", Name: "blue", Driver: c.Driver}}
	c.Networks[0].Options = map[string]string{"mode": "overlay"}
	expect(t, c, Flags{Overlay: true, Options: []string{"dns=true", "antispoof=false"}}, "weft network update blue -o antispoof=false -o dns=true")
	expect(t, c, Flags{Overlay: true, Options: []string{"dns=true", "mtu=1300"}}, "docker network rm blue")
	expect(t, c, Flags{Options: []string{"dns=true"}}, "docker network rm blue")
}
