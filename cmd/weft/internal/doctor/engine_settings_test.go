package doctor

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

func TestUnfollowedEngineSettingsAreReported(t *testing.T) {
	const binding = "com.docker.network.bridge.host_binding_ipv4"
	defaults := func(driver, key, value string) string {
		return fmt.Sprintf(`"default-network-opts":{%q:{%q:%q}}`, driver, key, value)
	}
	loopback := defaults("bridge", binding, "127.0.0.1")
	option := func(key, value string) func(*Facts) {
		return func(f *Facts) { f.Engine.Networks[0].Options = map[string]string{key: value} }
	}
	pools := func(key, value string) func(*Facts) {
		return func(f *Facts) {
			f.EnginePools = []engine.Pool{{Base: netip.MustParsePrefix("10.201.0.0/16"), Size: 24}}
			f.Plugins[0].Settings = map[string]string{key: value}
		}
	}
	overlay := func(encrypted string) func(*Facts) {
		return func(f *Facts) {
			f.Plugins[0].Networks[0].Mode = record.ModeOverlay
			f.Plugins[0].Networks[0].Options = map[string]string{"encrypted": encrypted}
		}
	}
	noICC := defaults("bridge", "com.docker.network.bridge.enable_icc", "false")
	withPolicy := func(mode, policy string) func(*Facts) {
		return func(f *Facts) {
			f.Plugins[0].Networks[0].Mode = mode
			f.Plugins[0].Networks[0].Options = map[string]string{"policy": policy}
		}
	}
	lanPort := func(host string) func(*Facts) {
		return func(f *Facts) {
			f.Plugins[0].Networks[0].Mode = record.ModeMacvlan
			f.Plugins[0].Endpoints[0].Ports[0].Host = host
		}
	}
	byCompose := func(f *Facts) { f.Engine.Networks[0].Labels.ComposeVersion = "2.40.3" }
	for i, c := range []struct {
		config string
		change func(*Facts)
		want   string
	}{
		{"", nil, ""},
		{"", func(f *Facts) { f.EngineConfigError = "unreadable" }, "not known"},
		{"", pools("POOLS", ""), "weft set POOLS=10.201.128.0/17:24,10.201.0.0/17:24"},
		{"", pools("POOLS", "10.201.8.0/21:26"), ""},
		{"", pools("POOLS", "10.0.0.0/8:24"), "does not follow"},
		{"", pools("SCOPE", "global"), ""},
		{loopback, nil, "more open"},
		{loopback, func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"host_binding_ipv4": "127.0.0.1"} }, ""},
		{loopback, byCompose, binding + `: "127.0.0.1"`},
		{loopback, func(f *Facts) { f.Engine.Networks[0].Internal = true }, ""},
		{loopback, option(binding, "0.0.0.0"), ""},
		{loopback, option("egress", "engine"), "use egress=driver"},
		{loopback, overlay(""), ""},
		{loopback, byCompose, "run docker compose up -d --force-recreate"},
		{loopback, func(f *Facts) { f.EngineConfig.Rootless = true }, "use egress=driver"},
		{loopback, lanPort("0.0.0.0:8080"), "127.0.0.1:8080:80"},
		{loopback, lanPort("127.0.0.1:8080"), ""},
		{"", lanPort("0.0.0.0:8080"), ""},
		{noICC, withPolicy(record.ModeBridge, "open"), "more open"},
		{noICC, withPolicy(record.ModeBridge, "closed"), ""},
		{noICC, withPolicy(record.ModeRouted, ""), "more open"},
		{noICC, withPolicy(record.ModeRouted, "closed"), ""},
		{defaults("bridge", "com.docker.network.bridge.enable_icc", "true"), nil, ""},
		{defaults("bridge", "com.docker.network.enable_ipv6", "true"), nil, "does not follow"},
		{defaults("overlay", "encrypted", ""), overlay(""), "more open"},
		{defaults("overlay", "encrypted", ""), overlay("wireguard"), ""},
		{`"icc":false,"ip":"127.0.0.1","ip-masq":false,"mtu":1300`, nil, ""},
		{`"userland-proxy":false`, nil, ""},
		{`"userland-proxy":false`, func(f *Facts) { f.Plugins[0].Endpoints[0].Ports[0].Host = "[::]:8080" }, "more open"},
		{`"iptables":false`, nil, "masquerades"},
		{`"ip6tables":false`, nil, ""},
		{`"ip6tables":false`, func(f *Facts) { f.Engine.Networks[0].EnableIPv6 = true }, "masquerades"},
		{`"ip-forward":false`, nil, "forwarding on"},
		{`"ip-forward-no-drop":true`, nil, "weft set FORWARD_GUARD=off"},
		{`"allow-direct-routing":true`, nil, "trusted_host_interfaces"},
		{`"bridge-accept-fwmark":"1"`, nil, "opens no port"},
		{`"bridge-accept-fwmark":"0x10000000/0x10000000"`, nil, ""},
		{`"dns":["192.0.2.1"]`, nil, ""},
		{`"dns":["192.0.2.1"]`, func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"dns": "true"} }, "192.0.2.1"},
		{`"dns":["192.0.2.1"]`, func(f *Facts) {
			f.Plugins[0].Networks[0].Options = map[string]string{"dns": "true"}
			f.hostDNS = []netip.Addr{netip.MustParseAddr("192.0.2.1")}
		}, ""},
	} {
		f := hostWithUFW()
		f.Drivers = map[string]string{"id": "weft:latest"}
		f.Plugins[0].Socket = "/plugins/id/propagated-mount/admin.sock"
		f.Plugins[0].Networks[0].Egress = record.EgressDriver
		f.Engine.Networks = []engine.Network{{ID: netA, Name: "shop"}}
		if err := json.Unmarshal([]byte("{"+c.config+"}"), &f.EngineConfig); err != nil {
			t.Fatal(err)
		}
		if c.change != nil {
			c.change(&f)
		}
		list := checkEngineSettings(f)
		f.adviseForCompose(list)
		if (len(list) > 0) != (c.want != "") || !strings.Contains(fmt.Sprint(list), c.want) {
			t.Errorf("case %d, {%s}: found %v, want %q", i, c.config, list, c.want)
		}
	}
}
