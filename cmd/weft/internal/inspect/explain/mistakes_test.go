package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func TestMissingGatewayIsNamedOnlyAsAQuestion(t *testing.T) {
	running := func(name string, networks ...string) engine.Container {
		c := engine.Container{ID: name, Name: name, State: engine.ContainerState{Status: "running"}}
		for _, n := range networks {
			c.Endpoints = append(c.Endpoints, engine.Endpoint{Network: n})
		}
		return c
	}
	gluetun := running("gluetun", "private", "outside")
	for want, containers := range map[string][]engine.Container{
		"Is gluetun the gateway now?":   {gluetun, running("app", "private", "db"), running("other", "outside")},
		"-o egress=container:CONTAINER": {gluetun, running("web", "private", "outside")},
		"docker restart vpn":            {running("vpn", "private", "outside")},
		"or connect it":                 {running("vpn", "outside")},
	} {
		e := &engine.Engine{Containers: containers, Networks: []engine.Network{
			{ID: "private", Name: "private"}, {ID: "outside"}, {ID: "db", Internal: true},
		}}
		wantText(t, MissingGatewayAdvice(e, status.Network{ID: "private", Options: map[string]string{"egress": "container:vpn"}}, nil), want)
	}
}

func TestStoppedSidecarStartsOnlyWithItsOwner(t *testing.T) {
	for owner, want := range map[string]string{"site": "once site runs: docker start side", "removed": "create side again"} {
		e := &engine.Engine{Containers: []engine.Container{{Name: "side"}, {Name: "site"}}}
		e.Containers[0].HostConfig.NetworkMode = "container:" + owner
		f := facts()
		f.From, f.Outcome = containerSide(e, &e.Containers[0]), ""
		wantText(t, Explain(f).Do, want)
	}
}

func TestHostWithoutAddressIsNotBlamedOnAVPN(t *testing.T) {
	for key, value := range map[string]string{plugin.OptionInhibitIPv4: "true", plugin.OptionGateway4: "isolated"} {
		f := facts()
		f.From, f.Outcome, f.Host.Route = Side{Kind: ThisHost, Name: "host", Addr: far}, nettrace.Silent, nettrace.Route{}
		f.engineNetworks = []engine.Network{{ID: "n1"}}
		f.engineNetworks[0].Options = map[string]string{key: value}
		wantText(t, Explain(f).Why, "this host has no address on network blue")
	}
}

func TestPolicyAdviceHasTheNarrowestRule(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"unless a deny rule decides, add the line `allow web -> db tcp 80`": func(*Facts) {},

		"`allow web -> db icmp`":          func(f *Facts) { f.Port = 0 },
		"`allow host -> db tcp 80`":       func(f *Facts) { f.From = Side{Kind: ThisHost} },
		"`allow web -> 192.0.2.9 tcp 80`": func(f *Facts) { f.To = Side{Kind: Address, Addr: far} },
		"has lost its group web":          func(f *Facts) { f.Endpoints[0].Groups, f.Endpoints[0].FormerGroups = nil, []string{"web"} },
		"* is every container":            func(f *Facts) { f.Endpoints[0].Groups = nil },
		"`allow 192.0.2.9 -> db tcp 80`": func(f *Facts) {
			f.From, f.To, f.Port = Side{Kind: Address, Addr: far}, Side{Kind: ThisHost, Addr: far.Next()}, 8080
		},
	} {
		f := facts()
		f.Port = 80
		f.Networks[0].Name, f.Networks[0].Subnets = "blue", []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}
		f.Endpoints = []status.Endpoint{
			{Network: "n1", Addrs: []netip.Prefix{netip.PrefixFrom(addr1, 24)}, Groups: []string{"metrics", "web"}},
			{
				Network: "n1", Addrs: []netip.Prefix{netip.PrefixFrom(addr2, 24)}, Groups: []string{"db", "metrics"},
				Ports: []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.AddrPortFrom(addr2, 80)}},
			},
		}
		change(&f)
		wantText(t, (&pathCheck{Facts: &f}).weftDropCause(nettrace.Seen{Chain: "into_network4"}).do, want)
	}
}

func TestDropByOwnRulesOfTheHostGetsMoreThanAListing(t *testing.T) {
	for _, c := range []struct {
		hook string
		drop nettrace.Seen
		want string
	}{
		{"forwarding", nettrace.Seen{Family: "ip", Table: "filter", Chain: "DOCKER-USER", Rule: 1},
			"dropped by rule 1 of chain DOCKER-USER in table ip filter, not by weft; iptables -vnL DOCKER-USER --line-numbers"},
		{"forwarding", nettrace.Seen{Family: "inet", Table: "own", Chain: "forward"}, "`weft doctor`"},
		{"receiving", nettrace.Seen{Family: "ip", Table: "filter", Chain: "INPUT"}, "iptables -A INPUT -i br -p tcp --dport 4796 -j ACCEPT"},
		{"receiving", nettrace.Seen{Family: "inet", Table: "own", Chain: "input"}, "port 4795 (UDP and TCP) and TCP port 4796 of this host, so open them on bridge br;"},
	} {
		f := facts()
		f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
		f.To, f.Port = Side{Kind: Address, Addr: far}, 443
		f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, c.hook)}
		w := &pathCheck{Facts: &f}
		w.explainDrop(AtHost, c.drop)
		wantText(t, w.stop.why+"; "+w.stop.do, c.want)
	}
}

func TestPublishedPortIsNotPublishedAgain(t *testing.T) {
	f := vlanFacts("false")
	f.From, f.Outcome = Side{Kind: ThisHost, Name: "host", Addr: far}, nettrace.Silent
	f.Endpoints = []status.Endpoint{{Ports: []status.Port{{Proto: "tcp", Host: "127.0.0.1:32768", Container: netip.AddrPortFrom(addr2, 80)}}}}
	wantText(t, Explain(f).Do, "use the published port, 127.0.0.1:32768; or, to let all")
}

func TestPolicyAdviceIsSureOnlyIfOneMoreRuleOpensThePath(t *testing.T) {
	for rules, want := range map[string]string{
		"policy=closed\nallow db -> web": "; add the line `allow web -> db tcp 80` to the policy file, and run `weft policy set blue FILE`",
		"deny web -> db":                 "a deny rule decides, and no allow rule overrides it",
		"policy=open":                    "unless a deny rule decides",
	} {
		f := facts()
		f.Port, f.Networks[0].Name = 80, "blue"
		f.Endpoints = []status.Endpoint{
			{Network: "n1", Addrs: []netip.Prefix{netip.PrefixFrom(addr1, 24)}, Groups: []string{"web"}},
			{Network: "n1", Addrs: []netip.Prefix{netip.PrefixFrom(addr2, 24)}, Groups: []string{"db"}},
		}
		f.policies = []matrix.Network{{ID: "n1", Policy: rules, Members: []matrix.Member{
			{Groups: []string{"web"}, Addrs: []netip.Addr{addr1}}, {Groups: []string{"db"}, Addrs: []netip.Addr{addr2}},
		}}}
		w := &pathCheck{Facts: &f}
		wantText(t, w.policyAdvice("blue"), want)
		if w.advisedEndpoint != addr1 {
			t.Errorf("the advice is for the plugin of %s, want that of %s", w.advisedEndpoint, addr1)
		}
	}
}

func TestOwnNetworkAdviceNamesThePolicyThatItBypasses(t *testing.T) {
	f := facts()
	wantText(t, f.joinAdvice(), "at all ports: docker network create")
	f.Networks[0].Options = map[string]string{"policy": "closed"}
	wantText(t, f.joinAdvice(), "at all ports, whatever the policy of network blue says: docker network create")
}
