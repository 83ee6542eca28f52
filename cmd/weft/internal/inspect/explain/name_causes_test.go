package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func endpointOn(network string) []engine.Endpoint {
	return []engine.Endpoint{{Network: network, NetworkName: network}}
}

func failedLookup() *lookup {
	sender := &engine.Container{Name: "a", Endpoints: endpointOn("blue")}
	return &lookup{Status: stubresolver.NotFound, name: "b", sender: sender, embedded: true}
}

func TestUnresolvedContainerNameGetsItsRemedy(t *testing.T) {
	for want, change := range map[string]func(*lookup, *engine.Container){
		"docker restart a":      func(*lookup, *engine.Container) {},
		"--force-recreate":      func(l *lookup, _ *engine.Container) { l.name = "db" },
		"do not mount":          func(l *lookup, _ *engine.Container) { l.embedded = false },
		"b.NETWORK":             func(l *lookup, _ *engine.Container) { l.Addrs = []netip.Addr{far} },
		"--network-alias":       func(_ *lookup, to *engine.Container) { to.Endpoints = nil },
		"--add-host b:10.1.0.3": func(_ *lookup, to *engine.Container) { to.Endpoints = endpointOn("host") },
		"connect a-to-b b":      func(_ *lookup, to *engine.Container) { to.Endpoints = endpointOn("red") },
		"connect a-to-b a": func(l *lookup, to *engine.Container) {
			l.sender.Endpoints, to.Endpoints = endpointOn("bridge"), endpointOn("bridge")
		},
	} {
		l, to := failedLookup(), &engine.Container{Name: "b", Service: "db", Endpoints: endpointOn("blue")}
		change(l, to)
		l.facts.From = containerSide(&engine.Engine{}, l.sender)
		l.facts.To = Side{Name: to.Name, Named: true, Endpoints: to.Endpoints}
		if c := l.containerCause(to, addr2); !strings.Contains(c.do, want) {
			t.Errorf("%+v, want %q", c, want)
		}
	}
}

func TestUnresolvedSiteGetsTheRemedyOfItsNetwork(t *testing.T) {
	for want, n := range map[string]status.Network{
		"a server that it reaches": {},
		"only that site":           {Internal: true},
		"a public address":         {Options: map[string]string{"egress_allow": "a.test"}},
		"--dns 10.1.0.1":           {Options: map[string]string{"dns": "true"}, Subnets: []status.Subnet{{Gateway: "10.1.0.1"}}},
	} {
		l := failedLookup()
		l.networks = []status.Network{n}
		if c := l.settingsCause(); !strings.Contains(c.do, want) {
			t.Errorf("%+v, want %q", c, want)
		}
	}
}

func TestUnresolvedHostAliasNeedsAddHost(t *testing.T) {
	l := failedLookup()
	l.name, l.servers = "Host.Docker.Internal.", []netip.Addr{far}
	if c, ok := l.hostAliasCause(); !ok || !strings.Contains(c.do, "--add-host host.docker.internal:host-gateway") {
		t.Errorf("%+v, %t", c, ok)
	}
	if c, ok := failedLookup().hostAliasCause(); ok {
		t.Errorf("another name: %+v", c)
	}
}

func TestDNSForwardingIsSuspectedOnlyOnOldDockerWithoutGateway(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*lookup, *stubresolver.Config)
		want   bool
	}{
		"SERVFAIL":        {func(*lookup, *stubresolver.Config) {}, true},
		"NXDOMAIN":        {func(l *lookup, _ *stubresolver.Config) { l.Status = stubresolver.NotFound }, false},
		"a gateway":       {func(l *lookup, _ *stubresolver.Config) { l.sender.Endpoints[0].Gateway4 = "10.1.0.1" }, false},
		"a second server": {func(_ *lookup, c *stubresolver.Config) { c.Servers = append(c.Servers, far) }, false},
	} {
		l := failedLookup()
		l.Status = stubresolver.Failed
		config := stubresolver.Config{Servers: []netip.Addr{embeddedDNS}}
		c.change(l, &config)
		if got := l.mayLackForwarding(&engine.Engine{Version: "26.1.2"}, config); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
		if l.mayLackForwarding(&engine.Engine{Version: "26.1.3"}, config) {
			t.Errorf("%s: suspected on an engine that forwards", name)
		}
	}
}

func TestUnforwardedDNSQueryGetsAdviceOnResolvConf(t *testing.T) {
	l := failedLookup()
	l.Status = stubresolver.Failed
	l.mayWithhold = true
	if c := l.serverCause(t.Context(), Sources{}); !strings.Contains(c.do, "--dns alone may not be enough") {
		t.Errorf("without --dns: %+v", c)
	}
	l.withheldFrom = netip.MustParseAddr("192.0.2.53")
	c := l.serverCause(t.Context(), Sources{})
	for _, want := range []string{
		`printf 'nameserver %s\n' 127.0.0.11 192.0.2.53 >weft-resolv.conf`,
		`run a with -v "$PWD/weft-resolv.conf:/etc/resolv.conf:ro"`,
	} {
		if !strings.Contains(c.do, want) {
			t.Errorf("%+v, want %q", c, want)
		}
	}
}

func TestUnforwardedDNSQueryWithLimitedEgressGetsAdviceOnDefaultRoute(t *testing.T) {
	for option, value := range map[string]string{"egress": "group:vpn", "egress_allow": "example.com"} {
		l := failedLookup()
		l.networks = []status.Network{{Options: map[string]string{option: value}}}
		l.withheldFrom = netip.MustParseAddr("192.0.2.53")
		c := l.serverCause(t.Context(), Sources{})
		if !strings.HasSuffix(c.do, "weft set DNS_DEFAULT_ROUTE=true; once that is set: docker restart a") {
			t.Errorf("%s: %+v", option, c)
		}
	}
}
