package overlay

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/cluster"
)

// TestCheckDNS: a network is rejected if its containers could not query the resolver.
func TestCheckDNS(t *testing.T) {
	with := []record.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24"), Gateway: netip.MustParsePrefix("10.1.0.1/24")}}
	for _, c := range []struct {
		id, want string
		subnets  []record.Subnet
	}{
		{blue(1).ID, "", with},
		{blue(1).ID, "--gateway", nil},
		{"n3rbq4trs8vhx1y0kgm2dpc5w", "swarm", with},
	} {
		n := record.Network{ID: c.id, Subnets: c.subnets}
		if err := checkDNS(n); err != nil {
			t.Errorf("without the option: %v", err)
		}
		n.Options.DNS = true
		if err := checkDNS(n); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", c.id, err, c.want)
		}
	}
	allow, err := allowlist.Parse("site.example")
	if err != nil {
		t.Fatal(err)
	}
	n := record.Network{ID: blue(1).ID, Subnets: with, Options: record.Options{DNS: true, EgressAllow: allow}}
	if err := checkDNS(n); err == nil || !strings.Contains(err.Error(), "egress_allow") {
		t.Errorf("two resolvers for one question: %v", err)
	}
}

// TestNames: a container resolves the names on all hosts of its network, and nobody else can.
func TestNames(t *testing.T) {
	b := newBench(t)
	n := blue(4242)
	n.Options.DNS = true
	n.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("10.0.0.0/16"), Gateway: netip.MustParsePrefix("10.0.0.1/16")}}
	if err := b.c.Admit(t.Context(), &n); err == nil || !strings.Contains(err.Error(), "engine.source") {
		t.Errorf("nobody knows the names: %v", err)
	}
	second := blue(4243)
	second.ID = strings.Repeat("0b", 32)
	b.names = func(_ context.Context, network string) (map[string]Task, error) {
		if network == second.ID {
			return map[string]Task{"both": {Container: "c1", Names: []string{"web"}, Network: "green"}, "other": {Container: "c2", Names: []string{"store"}, Network: "green"}}, nil
		}
		return map[string]Task{"here": {Container: "c1", Names: []string{"Web", "not a name"}, Network: "Blue"}}, nil
	}
	b.start(JoinConfig{})
	if err := b.c.Admit(t.Context(), &n); err != nil {
		t.Fatal(err)
	}
	here, there := netip.MustParseAddr("10.0.1.2"), netip.MustParseAddr("10.0.2.2")
	b.c.Publish(n, []record.Endpoint{{ID: "here", MAC: mac(1), Timestamp: 1, Addrs: []netip.Prefix{netip.PrefixFrom(here, 16)}}})
	b.c.readTasks(t.Context(), n.VNI, n.ID)
	other := netip.MustParseAddr("10.1.0.3")
	second.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/16")}}
	b.c.Publish(second, []record.Endpoint{
		{ID: "both", MAC: mac(3), Timestamp: 1, Addrs: prefixed("10.1.0.2/16")},
		{ID: "other", MAC: mac(4), Timestamp: 1, Addrs: prefixed("10.1.0.3/16")},
	})
	b.c.readTasks(t.Context(), second.VNI, second.ID)
	p := advertise(1, n.VNI)
	p.Version, p.Port, p.MTU = 1, n.Port, n.MTU
	p.Endpoints = []cluster.Endpoint{{MAC: mac(2), Timestamp: 1, Addrs: []netip.Addr{there}, Names: []string{"db", "x.blue"}}}
	b.c.table.Heard(p.Host, p.Name)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
		t.Fatal(err)
	}
	c := b.c.answers(n)
	for name, want := range map[string]netip.Addr{"web": here, "db": there, "db.blue": there, "x.blue": there, "x": {}, "db.red": {}, "blue": {}, "store": other, "store.green": other} {
		list, ok := c.Find(name, here)
		if want.IsValid() && !slices.Equal(list, []netip.Addr{want}) || ok != want.IsValid() {
			t.Errorf("%s: %v, %t", name, list, ok)
		}
	}
	for a, want := range map[netip.Addr]string{here: "web.blue", there: "db.blue", other: "store.green", netip.MustParseAddr("10.0.9.9"): ""} {
		if name, ok := c.Name(a, here); name != want || !ok {
			t.Errorf("%s: %q, %t", a, name, ok)
		}
	}
	if _, ok := b.c.answers(second).Find("db", other); ok {
		t.Error("a container knows names on a network that it is not on")
	}
	if _, ok := c.Name(netip.MustParseAddr("192.0.2.1"), here); ok {
		t.Error("an address elsewhere is not for the host's resolvers")
	}
	for a, want := range map[netip.Addr]bool{here: true, there: false, netip.MustParseAddr("10.0.0.1"): false, {}: false} {
		if c.Asks(a) != want {
			t.Errorf("%s may ask: %t", a, !want)
		}
	}
	if !c.Forward {
		t.Error("other names are not looked up")
	}
	n.Options.Egress = record.EgressNone
	if b.c.answers(n).Forward {
		t.Error("an internal network asks the outside")
	}
}

// TestPlaces: a recreated network, perhaps an internal one this time, gets a new resolver.
func TestPlaces(t *testing.T) {
	b := newBench(t)
	b.start(JoinConfig{})
	n := blue(4242)
	n.Options.DNS = true
	n.Subnets = []record.Subnet{{Pool: netip.MustParsePrefix("10.0.0.0/16"), Gateway: netip.MustParsePrefix("10.0.0.1/16")}}
	b.c.Publish(n, nil)
	before := b.c.listeners()
	b.c.Withdraw(n)
	n.ID, n.Options.Egress = strings.Repeat("0c", 32), record.EgressNone
	b.c.Publish(n, nil)
	after := b.c.listeners()
	if len(before) != 1 || len(after) != 1 {
		t.Fatalf("%d places, then %d", len(before), len(after))
	}
	for p := range after {
		if _, ok := before[p]; ok {
			t.Error("the resolver of the former network stays, and asks the outside")
		}
	}
}

func prefixed(p string) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix(p)} }
