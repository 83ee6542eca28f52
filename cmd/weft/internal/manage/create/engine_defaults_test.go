package create

import (
	"errors"
	"strings"
	"testing"
)

func TestBridgeTakesDefaultsOfEngine(t *testing.T) {
	const (
		binding    = "com.docker.network.bridge.host_binding_ipv4"
		masquerade = "com.docker.network.bridge.enable_ip_masquerade"
		icc        = "com.docker.network.bridge.enable_icc"
		mtu        = "com.docker.network.driver.mtu"
	)
	type options = map[string]string
	loopback := options{binding: "127.0.0.1"}
	ofLink := options{mtu: "1400", "com.docker.network.enable_ipv4": "false", "com.docker.network.enable_ipv6": "true"}
	with := func(option string) Flags { return Flags{Options: []string{option}} }
	for name, x := range map[string]struct {
		bridge, own   options
		flags         Flags
		rootless      bool
		err           error
		args, warning string
	}{
		"taken":            {bridge: loopback, args: "-o " + binding + "=127.0.0.1 blue", warning: "blue takes " + binding},
		"given":            {bridge: loopback, flags: with(binding + "=0.0.0.0"), args: "-o " + binding + "=0.0.0.0 blue"},
		"other spelling":   {bridge: options{mtu: "1400"}, flags: with("mtu=1300"), args: "-o mtu=1300 blue"},
		"plugin's default": {bridge: loopback, own: options{binding: "192.0.2.1"}, args: "blue"},
		"no effect":        {bridge: options{masquerade: "true", "mtu": "1300"}, args: "blue"},
		"no egress":        {bridge: loopback, flags: with("egress=none"), args: "-o egress=none blue"},
		"routes":           {bridge: loopback, flags: with("routes=10.8.0.0/24 via 10.7.0.9"), args: "-o " + binding, warning: "takes"},
		"engine publishes": {bridge: loopback, flags: with("egress=engine"), args: "-o egress=engine blue", warning: "more open"},
		"engine's NAT":     {bridge: options{masquerade: "false"}, flags: with("egress=engine"), args: "-o egress=engine blue", warning: "more open"},
		"tenant":           {bridge: loopback, flags: Flags{IPAMOptions: []string{"tenant=a"}}, args: "--ipam-opt", warning: "more open"},
		"unknown option":   {bridge: options{"com.docker.network.new": "1"}, args: "blue", warning: "differs"},
		"LAN":              {bridge: loopback, flags: Flags{LAN: true}, args: "-o com.docker.network.advertise_addr_nmsgs=0 -o follow_router=true -o host_access"},
		"existing bridge":  {bridge: ofLink, flags: with("bridge=br0"), args: "-o bridge=br0 blue"},
		"closed":           {bridge: options{icc: "false"}, flags: with("policy=closed"), args: "-o policy=closed blue"},
		"egress gateway":   {bridge: options{masquerade: "false"}, flags: with("egress=group:vpn"), args: "-o egress=group:vpn blue"},
		"rootless":         {bridge: loopback, rootless: true, args: "blue", warning: "more open"},
		"rootless NAT":     {bridge: options{masquerade: "false"}, rootless: true, args: "blue", warning: "more open"},
		"rootless driver":  {bridge: loopback, rootless: true, flags: with("egress=driver"), args: "-o " + binding, warning: "takes"},
		"unread":           {err: errors.New("permission denied"), args: "blue", warning: "permission denied"},
	} {
		t.Run(name, func(t *testing.T) {
			c := testCommand()
			c.EngineConfig.NetworkOptions = map[string]options{"bridge": x.bridge, c.Driver: x.own}
			c.EngineConfigErr = x.err
			c.EngineConfig.Rootless = x.rootless
			warned := ""
			c.Warn = func(line string) { warned += line }
			expect(t, c, x.flags, "--ipam-driver weft:latest "+x.args, "error: <nil>")
			if (warned == "") != (x.warning == "") || !strings.Contains(warned, x.warning) {
				t.Errorf("warned %q, want %q", warned, x.warning)
			}
		})
	}
}
