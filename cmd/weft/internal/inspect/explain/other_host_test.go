package explain

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

// acrossOverlay returns the facts of a probe from the group web to port 6379 of db on the host h2, which gets no reply.
func acrossOverlay(rules string) Facts {
	f := facts()
	f.To, f.Port, f.Outcome = Side{Kind: Address, Name: "db", Named: true, Addr: addr2}, 6379, nettrace.Silent
	f.Seen = map[Where][]nettrace.Seen{AtHost: passes(false, "left")}
	f.Networks = []status.Network{{
		ID: "n1", Name: "blue", Mode: "overlay", VNI: 40, Link: "br", Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}},
	}}
	f.Endpoints = []status.Endpoint{{Network: "n1", Addrs: []netip.Prefix{netip.PrefixFrom(addr1, 24)}, Groups: []string{"web"}}}
	f.policies = []matrix.Network{{ID: "n1", VNI: 40, Policy: rules, Members: []matrix.Member{
		{Groups: []string{"web"}, Addrs: []netip.Addr{addr1}},
		{Groups: []string{"backup", "db"}, Addrs: []netip.Addr{addr2}, Host: "h2", Names: []string{"db"}},
		{Groups: []string{"backup"}, Addrs: []netip.Addr{addr2.Next()}, Host: "h3"},
	}}}
	return f
}

func TestSilentContainerOfAnotherHostIsExplainedByPolicyOrTunnel(t *testing.T) {
	blocked := func(host, encryption string) func(*Facts) {
		return func(f *Facts) {
			f.clusterWarnings = []cluster.Warning{{Peer: host, Tunnel: encryption, Reason: "its packets do not arrive", Remedy: "open UDP port 4793"}}
		}
	}
	groupsThere := func(groups ...string) func(*Facts) {
		return func(f *Facts) { f.policies[0].Members[1].Groups = groups }
	}
	closedThere := func(f *Facts) {
		f.policies[0].OtherPolicies = []matrix.OtherPolicy{{Hosts: []string{"h2"}, Policy: "policy=closed"}}
	}
	const allowed = "policy=closed\nallow web -> db tcp 6379"
	for name, c := range map[string]struct {
		rules   string
		change  func(*Facts)
		code    health.Code
		why, do string
	}{
		"no rule": {
			"policy=closed", nil, Policy, "db is on host h2, and the policy of network blue does not allow it (policy=closed)",
			"; add the line `allow web -> db tcp 6379` to the policy file",
		},
		"a deny rule":          {"deny web -> backup", nil, Policy, "(deny web -> backup)", "narrow that rule"},
		"another policy there": {allowed, closedThere, Policy, "(policy=closed on h2)", "both must allow `web -> db tcp 6379`"},
		"no group there":       {allowed, groupsThere(), Policy, "(policy=closed)", "give db the endpoint option group=db; or"},
		"a lost group there":   {allowed, groupsThere("_db"), Policy, "(policy=closed)", "has lost its group db"},
		"a keyword as a group": {allowed, groupsThere("any"), Policy, "(policy=closed)", "`allow web -> * tcp 6379`"},
		"the tunnel":           {allowed, blocked("h2", "none"), health.HostRefused, "the tunnel to host h2, which has db, is blocked", "open UDP port 4793"},
		"another tunnel":       {allowed, blocked("h2", "wireguard"), NoAnswerElsewhere, "no answer came back", "db is on host h2"},
		"another host":         {allowed, blocked("h3", "none"), NoAnswerElsewhere, "no answer came back", "db is on host h2"},
		"an answer":            {"policy=closed", func(f *Facts) { f.Outcome = nettrace.Answered }, Reachable, "", ""},
	} {
		f := acrossOverlay(c.rules)
		if c.change != nil {
			c.change(&f)
		}
		if a := Explain(f); a.Code != c.code || !strings.Contains(a.Why, c.why) || !strings.Contains(a.Do, c.do) {
			t.Errorf("%s: %s: %s\nDo: %s", name, a.Code, a.Why, a.Do)
		}
	}
}

func TestLiveRequestIsJudgedByPolicyOfAnotherHost(t *testing.T) {
	f := acrossOverlay("policy=closed\nallow web -> db tcp 53")
	f.Port = 0
	if a, dropped := explainRemoteDrop(f, nettrace.Connection{Proto: "tcp", Port: 53}); dropped {
		t.Errorf("an allowed request: %s", a.Why)
	}
	a, dropped := explainRemoteDrop(f, nettrace.Connection{Proto: "udp", Port: 53})
	if !dropped || a.To != "db:53/udp" || !strings.Contains(a.Do, "`allow web -> db udp 53`") {
		t.Errorf("a refused request: %t, %+v", dropped, a)
	}
}

func TestContainersWithoutGroupsAreAdvisedARuleForThemAlone(t *testing.T) {
	f := acrossOverlay("policy=closed")
	f.From.alias = "worker"
	f.Endpoints[0].Groups, f.policies[0].Members[0].Groups, f.policies[0].Members[1].Groups = nil, nil, nil
	wantText(t, Explain(f).Do, "; give a the endpoint option group=worker and db the endpoint option group=db, "+
		"and add the line `allow worker -> db tcp 6379`; or add the line `allow * -> * tcp 6379`")
}

func TestSenderOfAnotherHostIsFoundByName(t *testing.T) {
	f := acrossOverlay("policy=open")
	var host hoststatus.Host
	host.Networks = f.Networks
	local := engine.Container{Name: "web", Endpoints: f.From.Endpoints}
	src := Sources{Engine: &engine.Engine{Containers: []engine.Container{local}}, Hosts: []hoststatus.Host{host}, Policies: f.policies}
	for from, want := range map[string]string{"db": addr2.String(), "web": "web", "host": "host", "nobody": "nobody"} {
		if got := src.withRemoteSender(Question{From: from, To: "web"}).From; got != want {
			t.Errorf("%s became %s, want %s", from, got, want)
		}
	}
}

func TestForgottenHostIsNotBlamedOnTheTunnel(t *testing.T) {
	c := collector{Facts: acrossOverlay("policy=open")}
	c.Peers = []cluster.Peer{{ID: "id2", Name: "h2", Networks: []uint32{40}}}
	c.probeTunnel = func(context.Context, uint32, string) cluster.TunnelProbe { return cluster.TunnelProbe{} }
	for id, want := range map[string]health.Code{"id2": health.HostForgotten, "id3": NoAnswerElsewhere} {
		c.clusterWarnings = []cluster.Warning{{ID: id, Forgotten: true}}
		c.blockedTunnel = nil
		c.checkTunnel(t.Context())
		if a := Explain(c.Facts); a.Code != want {
			t.Errorf("forgotten by %s: %s: %s", id, a.Code, a.Why)
		}
	}
}
