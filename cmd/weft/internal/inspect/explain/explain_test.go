package explain

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

var (
	addr1, addr2 = netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("10.1.0.3")
	far          = netip.MustParseAddr("192.0.2.9")
)

// throughVPN changes the facts to those of a packet that passed the given hooks in the egress gateway and got no reply.
func throughVPN(f *Facts, hooks ...string) {
	f.Networks[0].Options = map[string]string{"egress": "group:vpn"}
	f.To, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, nettrace.Silent
	f.EgressGateway, f.Seen = Side{Name: "vpn", View: nettrace.View{Forwards: true}}, map[Where][]nettrace.Seen{}
	for _, h := range hooks {
		f.Seen[AtGateway] = append(f.Seen[AtGateway], nettrace.Seen{Family: "inet", Hook: h})
	}
}

// facts returns the facts of two containers on one network that reach each other.
func facts() Facts {
	side := func(name string, a netip.Addr, link int) Side {
		return Side{
			Kind: Container, Name: name, Named: true, State: "running", Addr: a,
			Endpoints: []engine.Endpoint{{ID: name, Network: "n1", NetworkName: "blue", IPv4: a}},
			View: nettrace.View{
				Links: []nettrace.Link{{
					Index: 2, Name: "eth0", Kind: "veth", Up: true, Carrier: true, Peer: link, Addrs: []netip.Prefix{netip.PrefixFrom(a, 24)},
				}},
				Route: nettrace.Route{Link: 2, Source: a},
			},
		}
	}
	return Facts{
		From: side("a", addr1, 10), To: side("b", addr2, 11), Outcome: nettrace.Answered, Back: nettrace.Route{Link: 5},
		Host: nettrace.View{Forwards: true, Route: nettrace.Route{Link: 5}, Links: []nettrace.Link{
			{Index: 5, Name: "br", Kind: "bridge", Up: true},
			{Index: 10, Name: "pa", Kind: "veth", Up: true, Master: 5, Peer: 2},
			{Index: 11, Name: "pb", Kind: "veth", Up: true, Master: 5, Peer: 2},
		}},
		Networks: []status.Network{{ID: "n1", Link: "br"}},
	}
}

func passes(back bool, hooks ...string) (out []nettrace.Seen) {
	for _, h := range hooks {
		out = append(out, nettrace.Seen{Hook: h, Back: back, Family: "inet"})
	}
	return out
}

// onLAN makes both containers macvlan interfaces on one parent.
func onLAN(f *Facts) {
	f.Host.Links[0] = nettrace.Link{Index: 5, Name: "eth9", Kind: "device", Up: true, Carrier: true}
	for _, s := range []*Side{&f.From, &f.To} {
		s.View.Links[0].Kind, s.View.Links[0].Peer = "macvlan", 5
	}
}

// A published port of this host may lead to a container on another host.
func TestPublishedPortResolvesToRemoteContainer(t *testing.T) {
	f := facts()
	f.To, f.Port = Side{Kind: ThisHost, Addr: far}, 8080
	f.Networks[0].Ports = []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.AddrPortFrom(addr2, 80)}}
	if got, ok := f.publishedTarget(); !ok || got != f.Networks[0].Ports[0].Container {
		t.Errorf("port 8080 leads to %v %t", got, ok)
	}
	if got := (&pathCheck{Facts: &f}).policyTestCommand(); got != "weft policy test a 10.1.0.3 tcp 80" {
		t.Errorf("to ask the policy: %s", got)
	}
	f.From = Side{Kind: Address, Name: "203.0.113.9"}
	f.Networks[0].Subnets = []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}
	src := Sources{Engine: &engine.Engine{Networks: []engine.Network{{ID: "n1", Name: "blue"}}}, Hosts: make([]hoststatus.Host, 1)}
	src.Hosts[0].Networks = f.Networks
	f.Networks = newCollector(src, Question{}).Networks
	if got := fmt.Sprint((&pathCheck{Facts: &f}).weftDropCause(nettrace.Seen{Chain: "into_network4"})); !strings.Contains(got, "policy of network blue does") {
		t.Errorf("a policy behind the port: %s", got)
	}
	f.From = facts().From
	site := Facts{From: f.From, To: Side{Kind: Address, Name: "example.com", Named: true, Addr: netip.MustParseAddr("192.0.2.7")}}
	if got := (&pathCheck{Facts: &site}).policyTestCommand(); got != "weft policy test a 192.0.2.7" {
		t.Errorf("to ask the policy about a site: %s", got)
	}
	f.Port = 8081
	if got, ok := f.publishedTarget(); ok {
		t.Errorf("port 8081 leads to %v", got)
	}
}

// A name with a dot that matches no container or several is an invalid argument, like a name without a dot.
func TestUnresolvableReceiverIsAUsageError(t *testing.T) {
	e := &engine.Engine{Containers: []engine.Container{{Name: "a", Service: "web.v2"}, {Name: "b", Service: "web.v2"}}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a canceled context prevents DNS queries
	for to, want := range map[string]string{"web.v2": "stands for a and b", "web.invalid": "no such container", "10.0.0.300": "no such container"} {
		_, err := Collect(ctx, Sources{Engine: e}, Question{From: "host", To: to})
		if !errors.As(err, new(QuestionError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %T %[2]v, want a QuestionError with %q", to, err, want)
		}
	}
}

// These cases cover the faults that the command's tests cannot set up on every kernel.
func TestExplainDerivesVerdictFromFacts(t *testing.T) {
	for name, c := range map[string]struct {
		change func(f *Facts)
		want   string // the expected result of Answer.Minimal
		text   string // a text that Answer.Verdict or Answer.Differs must contain
	}{
		"works": {func(*Facts) {}, "reachable", "a reaches b"},
		"parent down": {func(f *Facts) {
			onLAN(f)
			f.Outcome, f.Host.Links[0].Carrier = nettrace.Silent, false
		}, "network-cut eth9", "parent eth9 of network blue is down"},
		"no host access": {func(f *Facts) {
			onLAN(f)
			f.Outcome, f.From = nettrace.Silent, Side{Kind: ThisHost, Name: "host", Addr: far}
		}, "no-host-access blue", "network blue has no host access"},
		"no access to the host": {func(f *Facts) {
			onLAN(f)
			f.Outcome, f.To = nettrace.Silent, Side{Kind: ThisHost, Name: "host", Addr: far}
		}, "no-host-access blue", "network blue has no host access"},
		"host access": {func(f *Facts) {
			onLAN(f)
			f.From, f.Networks[0].Options = Side{Kind: ThisHost, Name: "host", Addr: far}, map[string]string{"host_access": "true"}
		}, "reachable", "host reaches b"},
		"the probe disagrees": {func(f *Facts) { f.Host.Links[0].Up = false }, "reachable", "although br, the bridge of network blue, is down"},
		"reachable by address only": {func(f *Facts) {
			f.To.Endpoints[0].Network, f.To.Endpoints[0].NetworkName = "n2", "red"
		}, "reachable", "but only by its address: a is on blue, and b on red"},
		"another host refuses": {func(f *Facts) {
			f.To, f.Port, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, 80, nettrace.Refused
		}, "not-listening 192.0.2.9:80", "192.0.2.9 refuses"},
		"a tunnel": {func(f *Facts) {
			f.To = Side{Kind: Address, Name: addr2.String(), Addr: addr2}
			f.Host.Neighbors = []nettrace.Neighbor{{Link: 5, Addr: addr2, MAC: "m"}, {Link: 6, MAC: "m", Tunnel: far}}
			f.Peers, f.Outcome = []cluster.Peer{{Name: "host2", VTEP: far, Unreachable: time.Unix(0, 0)}}, nettrace.Silent
		}, "host-unreachable host2", "host host2, which has 10.1.0.3, is unreachable since 1970"},
		"Docker keeps networks apart": {func(f *Facts) {
			f.Outcome, f.Seen = nettrace.Silent, map[Where][]nettrace.Seen{AtHost: {
				{Family: "ip", Table: "filter", Chain: "DOCKER-ISOLATION-STAGE-2", Rule: 1, Dropped: true},
			}}
		}, "filtered Docker", "dropped by Docker, not by weft: rule 1 of chain DOCKER-ISOLATION-STAGE-2"},
		"no egress gateway": {func(f *Facts) { throughVPN(f); f.EgressGateway = Side{} }, "no-way-out blue", "egress=group:vpn"},
		"past the gateway": {func(f *Facts) {
			f.To, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, nettrace.Silent
			f.Endpoints = []status.Endpoint{{ID: f.From.Endpoints[0].ID, PrivateOnly: true}}
		}, "no-way-out blue", "reaches no public address through network blue"},
		"the gateway is no router":        {func(f *Facts) { throughVPN(f); f.EgressGateway.View.Forwards = false }, "not-forwarded vpn", "net.ipv4.ip_forward is 0"},
		"the gateway has no route":        {func(f *Facts) { throughVPN(f, "arrived") }, "not-forwarded vpn", "no route to 192.0.2.9"},
		"the gateway has iptables-legacy": {func(f *Facts) { throughVPN(f, "arrived", "forwarding") }, "not-forwarded vpn", "iptables-legacy"},
		"the tunnel is dead": {func(f *Facts) { throughVPN(f, "arrived", "forwarding", "forwarded") },
			"no-answer-elsewhere vpn", "gets no reply"},
		"egress by name, a ping": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
			f.To, f.Outcome = Side{Kind: Address, Name: far.String(), Addr: far}, nettrace.Silent
			f.Seen = map[Where][]nettrace.Seen{AtHost: {{Family: "inet", Table: "weft", Chain: "confined_nat", Rule: 15, Dropped: true}}}
		}, "egress-refused blue", "egress_allow of network blue does not allow it"},
		"egress by name, a connection": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
			f.To, f.Port = Side{Kind: Address, Name: far.String(), Addr: far}, 443
		}, "reachable", "decides later, by the name that a program sends"},
		"egress by name, at a port without names": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
			f.To, f.Port = Side{Kind: Address, Name: far.String(), Addr: far}, 22
		}, "egress-refused blue", "egress_allow of network blue does not allow it"},
		"egress by name, a listed address": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com," + far.String()}
			f.To, f.Port = Side{Kind: Address, Name: far.String(), Addr: far}, 443
		}, "reachable", "a reaches 192.0.2.9:443"},
		"egress by name, a container of the network on another host": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
			f.Networks[0].Subnets = []status.Subnet{{Pool: netip.PrefixFrom(addr2, 24).Masked()}}
			f.To, f.Port = Side{Kind: Address, Name: addr2.String(), Addr: addr2}, 5432
		}, "reachable", "a reaches 10.1.0.3:5432"},
		"egress by name, an allowed site": {func(f *Facts) {
			f.Networks[0].Options = map[string]string{"egress_allow": "github.com"}
			f.To, f.Port = Side{Kind: Address, Name: "github.com", Named: true, Addr: far}, 443
		}, "reachable", "to try the site: weft explain host github.com:443"},
		"no trace": {func(f *Facts) { f.Outcome, f.Trace = nettrace.Silent, "operation not supported" }, "unexplained", "without a trace"},
		"arrived and ignored": {func(f *Facts) {
			f.Outcome, f.Seen = nettrace.Silent, map[Where][]nettrace.Seen{AtTo: passes(false, "arrived", "receiving", "received")}
		}, "unexplained", "it arrives in b, which does not answer"},
		"the answer is lost": {func(f *Facts) {
			f.Outcome, f.Seen = nettrace.Silent, map[Where][]nettrace.Seen{AtTo: append(passes(false, "received"), passes(true, "sent", "left")...)}
		}, "unexplained", "b has answered, and the answer does not arrive"},
		"no address": {func(f *Facts) { f.To.Addr, f.To.Endpoints, f.Outcome = netip.Addr{}, nil, "" }, "address-missing b", "b is on no network"},
	} {
		t.Run(name, func(t *testing.T) {
			f := facts()
			c.change(&f)
			a := Explain(f)
			if all := a.Verdict() + a.Differs; a.Minimal() != c.want || !strings.Contains(all, c.text) {
				t.Errorf("%s: %s\nwant %s: %s\n%+v", a.Minimal(), all, c.want, c.text, a.Steps)
			}
			if a.Reachable != (c.want == "reachable") || len(a.Steps) == 0 {
				t.Errorf("reachable: %v, steps %+v", a.Reachable, a.Steps)
			}
		})
	}
}

func TestParseSplitsTargetPortAndProtocol(t *testing.T) {
	for to, want := range map[string]Question{
		"web":          {To: "web"},
		"web:80":       {To: "web", Port: 80},
		"10.0.0.2":     {To: "10.0.0.2"},
		"10.0.0.2:443": {To: "10.0.0.2", Port: 443},
		"fd00::2":      {To: "fd00::2"},
		"[fd00::2]":    {To: "fd00::2"},
		"[fd00::2]:80": {To: "fd00::2", Port: 80},
		"web:80/tcp":   {To: "web", Port: 80},
		"web:53/udp":   {To: "web", Port: 53, UDP: true},
		"fd00::2/udp":  {},
		"web/udp":      {},
		"web:http":     {},
		"web:0":        {},
		":80":          {},
		"web:70000":    {},
	} {
		got, err := Parse("a", to)
		if want == (Question{}) {
			if err == nil || !strings.HasPrefix(err.Error(), to+": ") {
				t.Errorf("%s: %+v, %v", to, got, err)
			}
			continue
		}
		want.From = "a"
		if got != want || err != nil {
			t.Errorf("%s: %+v, %v", to, got, err)
		}
	}
}

// For a missing route, the host needs a different remedy than a container.
func TestMissingHostRouteRemedyIsNotARestart(t *testing.T) {
	host := Side{Kind: ThisHost, Name: "host", Addr: far, View: nettrace.View{Route: nettrace.Route{Error: "network is unreachable"}}}
	from, to := facts(), facts()
	from.From, to.To = host, host
	sender, receiver := &pathCheck{Facts: &from}, &pathCheck{Facts: &to}
	sender.checkSender()
	receiver.checkReturnRoute()
	for _, w := range []*pathCheck{sender, receiver} {
		if got := fmt.Sprint(w.stop); !strings.Contains(got, "ip route") || strings.Contains(got, "docker restart") {
			t.Error(got)
		}
	}
}

func TestDropOfLANContainerAtHostAdvisesHostAccess(t *testing.T) {
	w := &pathCheck{Facts: &Facts{}}
	for _, chain := range []string{"to_ports_only", "ports_only_sockets"} {
		if c := w.weftDropCause(nettrace.Seen{Chain: chain}); c.code != NoHostAccess {
			t.Errorf("chain %s: %v", chain, c)
		}
	}
}
