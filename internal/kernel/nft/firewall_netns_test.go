package nft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// sample returns an element for every set, and more for sets with edge cases.
func sample() []datapath.Element {
	els := []datapath.Element{
		{Set: datapath.SetBridges, Link: "wf0123456789ab"},
		{Set: datapath.SetPass, Link: "wf0123456789ab", Out: "wf0123456789ab"},
		{Set: datapath.SetPass, Link: "fifteen-letters", Out: "x"},
		{Set: datapath.SetInternal, Link: "wfi"},
		{Set: datapath.SetConfined, Link: "wfc"},
		{Set: datapath.SetTunnels, Port: 4793},
		{Set: datapath.SetVPNLinks, Link: "wg0"},
		{Set: datapath.SetPorts, Link: "wfv0123456789ab"},
		{Set: datapath.SetFrameRecorded, Link: "wfv0123456789ab"},
		{Set: datapath.SetSenders, Link: "wfv0123456789ab", MAC: datapath.MAC{2, 0, 0, 0, 0, 1}},
		{Set: datapath.SetRemotePorts, Net: anyHost[0], Proto: datapath.TCP, Port: 80, To: netip.MustParseAddr("10.1.0.2"), ToPort: 8080},
		{
			Set: datapath.SetRemotePorts, Net: anyHost[0], Proto: datapath.TCP, Port: 80, Slot: datapath.RemotePortSlots - 1,
			To: netip.MustParseAddr("10.1.0.3"), ToPort: 8080,
		},
		{Set: datapath.SetProxied, Net: anyHost[1], Proto: datapath.TCP, Port: 80},
		{Set: datapath.SetProxied, Net: netip.MustParsePrefix("fd00::1/128"), Proto: datapath.UDP, Port: 80},
		{Set: datapath.SetProxied, Net: anyHost[1], Proto: datapath.UDP, Port: 90, More: 9},
		{Set: datapath.SetLANEndpoints, Net: netip.MustParsePrefix("192.0.2.60/32")},
		{Set: datapath.SetPortsOnlyEndpoints, Net: netip.MustParsePrefix("192.0.2.60/32")},
		{Set: datapath.SetPortsOnlyEndpoints, Net: netip.MustParsePrefix("2001:db8::60/128")},
		{Set: datapath.SetLANParents, Link: "eth0", Out: "wfs0123456789ac"},
		{Set: datapath.SetPortsOnly, Link: "wfs0123456789ab"},
		{Set: datapath.SetHairpinAs, Link: "wfa", Net: netip.MustParsePrefix("0.0.0.0/0"), To: netip.MustParseAddr("192.0.2.1")},
		{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.0.0.0/24")},
		{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.0.1.0/24")}, // this subnet is adjacent to 10.0.0.0/24
		{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.0.4.0/22")},
		{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("255.255.255.0/24")}, // this subnet reaches the end of the address space
	}
	els = append(els, policySample()...)
	for i, every := range anyHost {
		host, to := subnet(200, 1)[i].Addr(), subnet(1, 2)[i].Addr()
		net := subnet(1, 0)[i].Masked()
		els = append(els,
			datapath.Element{Set: datapath.SetOpen, Link: "wfo", Net: every},
			datapath.Element{Set: datapath.SetRouted, Link: "wfr", Net: every},
			datapath.Element{Set: datapath.SetExposed, Net: hostPrefix(to), Proto: datapath.SCTP, Port: 65535},
			datapath.Element{Set: datapath.SetTrusted, Link: "fifteen-letters", Net: hostPrefix(to), Proto: datapath.UDP, Port: 1},
			datapath.Element{Set: datapath.SetMasquerade, Net: net},
			datapath.Element{Set: datapath.SetSNAT, Net: net, To: host},
			datapath.Element{Set: datapath.SetHairpin, Net: net, Link: "wfa"},
			datapath.Element{Set: datapath.SetHairpin, Net: net, Link: "wfb"}, // one subnet on two bridges
			datapath.Element{Set: datapath.SetOtherSubnets, Net: net, To: to},
			datapath.Element{Set: datapath.SetOtherSubnets, Net: net, To: to.Next()},
			datapath.Element{Set: datapath.SetSharedSubnets, Net: net, Link: "wfb", To: to},
			datapath.Element{Set: datapath.SetSharedSubnets, Net: net, Link: "wfb", To: to.Next()},
			datapath.Element{Set: datapath.SetRecorded, Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetNoDefaultRoute, Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetHasRoute, Net: net, To: to},
			datapath.Element{Set: datapath.SetHasRoute, Net: net, To: to.Next()},
			datapath.Element{Set: datapath.SetMemberAlias, Link: "wfb", Net: hostPrefix(to), Class: 7},
			datapath.Element{Set: datapath.SetMasqueradeBridges, Link: "wfa", Net: every},
			datapath.Element{Set: datapath.SetHome, Net: net, Link: "br0"},
			datapath.Element{Set: datapath.SetMembers, Net: hostPrefix(host), Port: 4793},
			datapath.Element{Set: datapath.SetMembers, Net: hostPrefix(host), Port: 65535},
			datapath.Element{Set: datapath.SetVPNMembers, Net: hostPrefix(host), Port: 4793},
			datapath.Element{Set: datapath.SetRelay, Net: hostPrefix(host), Port: 21504, To: to, ToPort: 7957},
			datapath.Element{Set: datapath.SetRelayed, Net: hostPrefix(host), To: to, Port: 7957},
			datapath.Element{Set: datapath.SetRelayAs, Net: hostPrefix(host), To: to},
			datapath.Element{Set: datapath.SetDirect, Net: hostPrefix(host), Port: 21504, To: to},
			datapath.Element{Set: datapath.SetDirectPort, Net: hostPrefix(to), Port: 21504, ToPort: 7957},
			datapath.Element{Set: datapath.SetConfinedAt, Link: "wfc", Net: every, To: host},
			datapath.Element{Set: datapath.SetDNS, Link: "wfa", Net: hostPrefix(host)},
			datapath.Element{Set: datapath.SetReach, Link: "wfc", Net: net},
			datapath.Element{Set: datapath.SetReachHost, Link: "wfc", Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetLANSource, Link: "wfs0", Net: hostPrefix(to), To: host},
			datapath.Element{Set: datapath.SetAttached, Link: "br0", Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetSources, Link: "wfv0123456789ab", Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetBindings, Link: "wfv0123456789ab", MAC: datapath.MAC{2, 0, 0, 0, 0, 1}, Net: hostPrefix(to)},
			datapath.Element{Set: datapath.SetSourceNets, Link: "wfv0123456789ab", Net: net},
			datapath.Element{Set: datapath.SetPublished, Net: every, Proto: datapath.TCP, Port: 80, To: to, ToPort: 8080},
			datapath.Element{Set: datapath.SetPublished, Net: hostPrefix(host), Proto: datapath.UDP, Port: 80, To: to, ToPort: 8080},
		)
	}
	return els
}

func lines(els []datapath.Element) []string {
	s := make([]string, len(els))
	for i, e := range els {
		s[i] = e.String()
	}
	slices.Sort(s)
	return s
}

func openFirewall(tb testing.TB) *Firewall {
	tb.Helper()
	f, err := NewFirewall(quiet(), "weft", nil)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(f.Close)
	return f
}

// newFirewall returns a Firewall in a new namespace, which the test does not enter. A goroutine that is locked to its
// thread takes twice the processor time to talk to nftables.
func newFirewall(tb testing.TB) (f *Firewall, ns *netnstest.NS) {
	tb.Helper()
	ns = netnstest.New(tb)
	ns.Do(func() { f = openFirewall(tb) })
	return f, ns
}

func mustAdd(tb testing.TB, f *Firewall, els ...datapath.Element) []string {
	tb.Helper()
	changed, err := f.Add(tb.Context(), els)
	if err != nil {
		tb.Fatal(err)
	}
	return changed
}

func wantOwned(tb testing.TB, f *Firewall, want []datapath.Element) {
	tb.Helper()
	got, err := f.Owned(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	if d := cmp.Diff(lines(want), lines(got)); d != "" {
		tb.Errorf("owned (-want +got):\n%s", d)
	}
}

func TestFirewallAddsAndRemovesEveryKindOfElement(t *testing.T) {
	f, _ := newFirewall(t)
	wantOwned(t, f, nil)
	els := sample()
	changed := mustAdd(t, f, append(els, els[0])...)
	want := append([]string{"nft add table inet weft", "nft add table bridge weft"}, lines(els)...)
	got := append(changed[:2:2], slices.Sorted(slices.Values(changed[2:]))...)
	if !slices.Equal(got, want) {
		t.Errorf("changed %q", changed)
	}
	wantOwned(t, f, els)
	if changed := mustAdd(t, f, els...); len(changed) != 0 {
		t.Errorf("the second time changed %q", changed)
	}
	// Each element can also be removed and added by itself.
	for i, e := range els {
		if err := f.Remove(t.Context(), []datapath.Element{e}); err != nil {
			t.Fatal(err)
		}
		if err := f.Remove(t.Context(), []datapath.Element{e}); err != nil {
			t.Fatalf("absent: %v", err)
		}
		wantOwned(t, f, slices.Delete(slices.Clone(els), i, i+1))
		if changed := mustAdd(t, f, els...); len(changed) != 1 || changed[0] != e.String() {
			t.Errorf("changed %q, want %s", changed, e)
		}
	}
	if err := f.Remove(t.Context(), els); err != nil {
		t.Fatal(err)
	}
	wantOwned(t, f, nil)
}

func TestFirewallUpdatesMapsWhenHostAddressChanges(t *testing.T) {
	f, _ := newFirewall(t)
	host := netip.MustParsePrefix("192.0.2.7/32")
	for n, a := range []string{"192.0.2.1", "192.0.2.9"} {
		to := netip.MustParseAddr(a)
		els := []datapath.Element{
			{Set: datapath.SetHairpinAs, Link: "wfa", Net: netip.MustParsePrefix("0.0.0.0/0"), To: to},
			{Set: datapath.SetRelay, Net: host, Port: 21504, To: to, ToPort: 7957},
			{Set: datapath.SetRelayAs, Net: host, To: to},
			{Set: datapath.SetDirect, Net: host, Port: 21504, To: to},
			{Set: datapath.SetDirectPort, Net: host, Port: 21504, ToPort: uint16(7957 + n)},
		}
		mustAdd(t, f, els...)
		wantOwned(t, f, els)
	}
}

func TestFirewallRejectsInvalidElementsAtomically(t *testing.T) {
	f, _ := newFirewall(t)
	els := sample()
	mustAdd(t, f, els...)
	good := datapath.Element{Set: datapath.SetBridges, Link: "good"}
	to := netip.MustParseAddr("10.1.0.9")
	for _, tt := range []struct {
		name string
		e    datapath.Element
		want string
	}{
		{"set", datapath.Element{Set: "sets", Link: "x"}, "no such set"},
		{"long name", datapath.Element{Set: datapath.SetBridges, Link: "sixteen-letters-"}, "not a link name"},
		{"no name", datapath.Element{Set: datapath.SetBridges, Link: "a\x00b"}, "not a link name"},
		{"not a subnet", datapath.Element{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.9.0.1/24")}, "not a subnet"},
		{"no subnet", datapath.Element{Set: datapath.SetMasquerade}, "not a subnet"},
		{"not a host", datapath.Element{Set: datapath.SetAttached, Link: "x", Net: netip.MustParsePrefix("10.9.0.0/24")}, "fields"},
		{"other family", datapath.Element{Set: datapath.SetSNAT, Net: netip.MustParsePrefix("fd09::/64"), To: to}, "same family"},
		{"no target", datapath.Element{Set: datapath.SetPublished, Net: anyHost[0], Proto: datapath.TCP, Port: 1}, "same family"},
		{"mapped", datapath.Element{Set: datapath.SetExposed, Net: netip.MustParsePrefix("::ffff:10.0.0.1/128"), Proto: datapath.TCP, Port: 1}, "ambiguous"},
		{"field too many", datapath.Element{Set: datapath.SetBridges, Link: "x", Port: 1}, "fields"},
		{"family too much", datapath.Element{Set: datapath.SetBridges, Link: "x", Net: anyHost[1]}, "no such set"},
		{"part of a family", datapath.Element{Set: datapath.SetOpen, Link: "x", Net: netip.MustParsePrefix("10.0.0.0/8")}, "fields"},
		{
			"key taken", datapath.Element{Set: datapath.SetPublished, Net: anyHost[0], Proto: datapath.TCP, Port: 80, To: to, ToPort: 1},
			"tcp . 80 : 10.1.0.2 . 8080 } is there already",
		},
		{"overlap", datapath.Element{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.0.0.0/16")}, "masquerade { 10.0."},
		{"inside", datapath.Element{Set: datapath.SetMasquerade, Net: netip.MustParsePrefix("10.0.5.0/24")}, "10.0.4.0/22 } is there already"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := f.Add(t.Context(), []datapath.Element{good, tt.e})
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got error %v, want one with %q", err, tt.want)
			}
			wantOwned(t, f, els) // the valid element of the failed call must not have been added either
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := f.Add(ctx, []datapath.Element{good}); err == nil {
		t.Error("a cancelled call succeeded")
	}
	ctx, cancel = context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	defer cancel()
	if err := f.Remove(ctx, els); err == nil {
		t.Error("a call past its deadline succeeded")
	}
	wantOwned(t, f, els)
	mustAdd(t, f, good)
	wantOwned(t, f, append(els, good))
}

// damages has changes that other programs may make to weft's table, and how they are noticed.
var damages = []struct {
	name, do string
	lost     int // the number of elements that Owned no longer returns; -1 means all
}{
	{"flush ruleset", "flush ruleset", -1},
	{"delete table", "delete table inet weft", -1},
	{"flush table", "flush table inet weft", -1},
	{"flush chain", "flush chain inet weft ok", -1},
	{"delete rule", "delete rule inet weft forward handle 1RULE", -1},
	{"replace rule", "replace rule inet weft forward handle 1RULE accept", -1},
	{"insert rule", "insert rule inet weft to_bridge accept", -1},
	{"add chain", "add chain inet weft mine", -1},
	{"chain policy", "add chain inet weft forward { policy drop; }", -1},
	{"odd element", "add element inet weft masquerade4 { 10.9.0.1-10.9.0.2 }", -1},
	{"chain and set", "add chain inet weft mine; add set inet weft odd { type ether_addr; }", -1},
	{"delete element", `delete element inet weft bridges { "wf0123456789ab" }`, 1},
	{"flush set", `flush set inet weft pass`, 2},
	{"flush map", `flush map inet weft published_any6`, 1},
}

var firstRule = regexp.MustCompile(`(?m)chain forward \{[^}]*?# handle \d+\n[^\n]*\n[^\n]*# handle (\d+)`)

func TestFirewallRepairsDamagedTable(t *testing.T) {
	t.Parallel()
	for _, tt := range damages {
		if !tiertest.All(t) && !slices.Contains([]string{"flush ruleset", "replace rule", "delete element"}, tt.name) {
			continue
		}
		t.Run(tt.name, func(t *testing.T) {
			f, ns := newFirewall(t)
			if err := f.SetFamilies(t.Context(), ruleset.SetGuard, true, false); err != nil {
				t.Fatal(err)
			}
			if err := f.SetUplinks(t.Context(), []string{"br0"}); err != nil {
				t.Fatal(err)
			}
			els := sample()
			mustAdd(t, f, els...)
			before := ns.Exec("nft", "-s", "list", "ruleset")
			do := tt.do
			if strings.Contains(do, "1RULE") {
				m := firstRule.FindStringSubmatch(ns.Exec("nft", "-a", "list", "table", "inet", "weft"))
				if m == nil {
					t.Fatal("no rule in chain forward")
				}
				do = strings.ReplaceAll(do, "1RULE", m[1])
			}
			ns.Exec("nft", do)
			have, err := f.Owned(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			lost := len(els) - len(have)
			if want := tt.lost; lost != want && (want >= 0 || len(have) != 0) {
				t.Fatalf("after %s %d elements are missing, want %d", tt.do, lost, want)
			}
			// Adding one of the lost elements restores all of them.
			one := datapath.State{Elements: els}.Minus(datapath.State{Elements: have}).Elements[:1]
			if tt.lost > 0 {
				one = els
			}
			if changed := mustAdd(t, f, one...); len(changed) == 0 {
				t.Error("nothing was repaired")
			}
			wantOwned(t, f, els)
			if d := cmp.Diff(sortedLines(before), sortedLines(ns.Exec("nft", "-s", "list", "ruleset"))); d != "" {
				t.Errorf("the table is not what it was (-before +after):\n%s", d)
			}
		})
	}
}

// sortedLines sorts a listing for comparison, because the order of elements is random.
func sortedLines(s string) []string {
	f := strings.FieldsFunc(s, func(r rune) bool { return r == '\n' || r == ',' })
	for i := range f {
		f[i] = strings.TrimSpace(strings.NewReplacer("elements = {", "", "}", "").Replace(f[i]))
	}
	slices.Sort(f)
	return f
}

// The table is damaged between two reconciliations, so weft notices only at its next change.
func TestFirewallRepairsUnnoticedDamageOnChange(t *testing.T) {
	extra := datapath.Element{Set: datapath.SetBridges, Link: "new"}
	table := "nft add table inet weft"
	all := []string{"flush ruleset", `delete element inet weft bridges { "wf0123456789ab" }`}
	for _, do := range tiertest.Size(t, all, all[:1]) {
		t.Run(do, func(t *testing.T) {
			f, ns := newFirewall(t)
			els := sample()
			mustAdd(t, f, els...)
			ns.Exec("nft", do)
			if err := f.Remove(t.Context(), els[:2]); err != nil {
				t.Fatal(err)
			}
			wantOwned(t, f, els[2:])
			// Add also reports repairs that another call made.
			if err := f.SetUplinks(t.Context(), []string{do[:5]}); err != nil {
				t.Fatal(err)
			}
			if changed := mustAdd(t, f); slices.Contains(changed, table) != (do == "flush ruleset") {
				t.Errorf("changed %q", changed)
			}
			ns.Exec("nft", "delete table inet weft")
			if changed := mustAdd(t, f, extra); !slices.Equal(changed, []string{table, "nft add table bridge weft", extra.String()}) {
				t.Errorf("changed %q", changed)
			}
			wantOwned(t, f, append(slices.Clone(els[2:]), extra))
			ns.Exec("nft", `add element inet weft bridges { "there" }`)
			mustAdd(t, f, datapath.Element{Set: datapath.SetBridges, Link: "there"})
			if err := f.Remove(t.Context(), []datapath.Element{{Set: datapath.SetBridges, Link: "there"}, extra}); err != nil {
				t.Fatal(err)
			}
			wantOwned(t, f, els[2:])
		})
	}
}

// The next process adopts an intact table without changing it.
func TestFirewallAdoptsIntactTableUnchanged(t *testing.T) {
	ns := netnstest.Enter(t)
	first := openFirewall(t)
	els := sample()
	mustAdd(t, first, els...)
	first.Close()
	before := ns.Exec("nft", "-a", "list", "ruleset") // -a lists the handles, which would change in a rebuild
	second := openFirewall(t)
	if changed := mustAdd(t, second, els...); len(changed) != 0 {
		t.Errorf("changed %q", changed)
	}
	wantOwned(t, second, els)
	if d := cmp.Diff(before, ns.Exec("nft", "-a", "list", "ruleset")); d != "" {
		t.Errorf("the table changed:\n%s", d)
	}
}

// A table from another version is replaced and keeps its elements.
func TestFirewallUpgradeKeepsElementsAndFlows(t *testing.T) {
	ns := netnstest.Enter(t)
	old := openFirewall(t)
	old.rs.Version = "0000dead"
	old.rs.Rules = old.rs.Rules[:len(old.rs.Rules)-3]
	// The other version defines one set differently, and has one set that this version lacks.
	for i := range old.rs.Sets {
		if d := &old.rs.Sets[i]; d.Set == datapath.SetPass {
			d.Key = d.Key[:1]
			old.rs.Rules = slices.DeleteFunc(old.rs.Rules, func(r ruleset.Rule) bool { return r.Chain == "forward" || r.Chain == "prerouting" })
			old.rs.BySet[d.Lookup()] = *d
		}
	}
	els := slices.DeleteFunc(sample(), func(e datapath.Element) bool { return e.Set == datapath.SetPass })
	mustAdd(t, old, append(els, datapath.Element{Set: ruleset.SetUplinks, Link: "br0"})...)
	old.Close()
	ns.Exec("nft", `add set inet weft gone { type ifname; elements = { "x" }; }`)

	before := ns.Exec("nft", "-a", "list", "ruleset")
	f := openFirewall(t)
	if err := f.SetEngineBridges(t.Context(), []string{"docker0"}); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, ns.Exec("nft", "-a", "list", "ruleset")); d != "" {
		t.Errorf("the table changed before its elements were known:\n%s", d)
	}
	ns.Exec("nft", "add element bridge weft asked_udp4 { 10.1.0.2 . 10.1.0.3 . 5000 . 53 timeout 2h expires 1h30m59s }; "+
		"add element bridge weft begun_tcp6 { fd00::2 . fd00::3 . 5000 . 50051 timeout 2h expires 1h30m59s }")
	need := sample()[:1] // the other version may lack elements that this one needs
	if err := f.Renew(t.Context(), need); err != nil {
		t.Fatal(err)
	}
	wantOwned(t, f, dedup(append(need, els...)))
	if changed := mustAdd(t, f, els...); len(changed) > 0 {
		t.Errorf("the next change also made %q", changed)
	}
	if !f.have[datapath.Element{Set: ruleset.SetUplinks, Link: "br0"}] {
		t.Error("the uplink is gone")
	}
	if out := ns.Exec("nft", "list", "set", "inet", "weft", string(ruleset.SetEngineBridges)); !strings.Contains(out, "docker0") {
		t.Errorf("the new table lacks Docker's bridge: %s", out)
	}
	for set, want := range map[string]string{
		"asked_udp4": "10.1.0.2 . 10.1.0.3 . 5000 . 53 timeout 1h30m",
		"begun_tcp6": "fd00::2 . fd00::3 . 5000 . 50051 timeout 1h30m",
	} {
		if out := ns.Exec("nft", "list", "set", "bridge", "weft", set); !strings.Contains(out, want) {
			t.Errorf("the rules forgot who asked: %s, want %s", out, want)
		}
	}
	if out := ns.Exec("nft", "list", "table", "inet", "weft"); strings.Contains(out, "0000dead") || strings.Contains(out, "gone") {
		t.Errorf("something of the old table is left:\n%s", out)
	}
}

func TestFirewallLeavesForeignTablesAlone(t *testing.T) {
	ns := netnstest.Enter(t)
	ns.Exec("nft", `table inet filter {
  set s { type ipv4_addr; elements = { 10.0.0.1 }; }
  chain forward { type filter hook forward priority 0; policy drop
    ip saddr @s accept
  }
}
table ip weft {
  chain mine {
    counter drop
  }
}
table inet weft2 {
  chain mine {
    accept
  }
}`)
	ns.Exec("iptables-nft", "-A", "FORWARD", "-s", "10.0.0.0/8", "-j", "DROP")
	ns.Exec("iptables-nft", "-t", "nat", "-A", "POSTROUTING", "-j", "MASQUERADE")
	before := ns.Exec("nft", "-a", "list", "ruleset")
	f := openFirewall(t)
	h := NewHook(quiet(), "weft")
	els := sample()
	for range 2 {
		mustAdd(t, f, els...)
		if _, err := h.Ensure(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantOwned(t, f, els)
		ns.Exec("nft", "flush table inet weft")
		wantOwned(t, f, nil)
		if err := f.Remove(t.Context(), els[:3]); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := h.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	ns.Exec("nft", "delete table inet weft; delete table bridge weft")
	if d := cmp.Diff(before, ns.Exec("nft", "-a", "list", "ruleset")); d != "" {
		t.Errorf("others' tables (-before +after):\n%s", d)
	}
}

func TestNftListsFirewallAsIntendedRules(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, sample()...)
	if err := f.SetFamilies(t.Context(), ruleset.SetGuard, true, false); err != nil {
		t.Fatal(err)
	}
	out := ns.Exec("nft", "-s", "list", "table", "inet", "weft")
	for _, want := range []string{
		"type filter hook forward priority filter - 1; policy accept;",
		"iifname @bridges iifname != @internal iifname . iifname != @pass return",
		"iifname . oifname @pass goto ok",
		"iifname @internal ip6 daddr . meta l4proto . th dport @proxied_range6 drop",
		"oifname . ip6 daddr @attached6 goto to_attached",
		`meta iifkind "bridge" iifname != @uplinks accept`,
		"ct state established,related goto ok",
		"ct status dnat ip saddr . oifname @hairpin4 masquerade",
		"ct status dnat ip6 saddr . ip6 daddr @beside6 masquerade",
		"ip6 daddr . meta l4proto . th dport @exposed6 goto ok",
		"dnat ip6 to ip6 daddr . meta l4proto . th dport map @published6",
		"snat ip to ip saddr map @snat4",
		"meta mark set meta mark | 0x10000000 accept",
		"meta nfproto != @guard accept",
		"meta nfproto @lifted accept",
		"udp dport @tunnels goto to_tunnel",
		"ip6 saddr . th dport @members6 notrack",
		"ct state untracked accept",
		`meta iifkind "bridge" fib saddr . iif oif missing accept`,
		"meta iiftype loopback accept",
		`elements = { "wf0123456789ab" }`,
		"10.0.0.0/24, 10.0.1.0/24",
		"10.200.0.1 . udp . 80 : 10.1.0.2 . 8080",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("not in the listing: %s", want)
		}
	}
	if t.Failed() {
		t.Log(out)
	}
}

// portElements returns n published ports, each of another container.
func portElements(n int) []datapath.Element {
	els := make([]datapath.Element, n)
	to := netip.MustParseAddr("10.1.0.0")
	for i := range els {
		to = to.Next()
		els[i] = datapath.Element{Set: datapath.SetPublished, Net: anyHost[0], Proto: datapath.TCP, Port: uint16(i + 1), To: to, ToPort: 80}
	}
	return els
}

func TestFirewallHandlesThousandsOfElements(t *testing.T) {
	t.Parallel()
	f, ns := newFirewall(t)
	els := portElements(tiertest.Size(t, 10000, 2*nftChunk+1))
	for range 2 {
		start := time.Now()
		mustAdd(t, f, els...)
		t.Logf("added in %v", time.Since(start))
		start = time.Now()
		wantOwned(t, f, els)
		t.Logf("read in %v", time.Since(start))
		ns.Exec("nft", "flush ruleset") // the next Add must restore all elements at once, from the cache
		mustAdd(t, f, datapath.Element{Set: datapath.SetBridges, Link: "x"})
		wantOwned(t, f, append(slices.Clone(els), datapath.Element{Set: datapath.SetBridges, Link: "x"}))
		start = time.Now()
		if err := f.Remove(t.Context(), append(els, datapath.Element{Set: datapath.SetBridges, Link: "x"})); err != nil {
			t.Fatal(err)
		}
		t.Logf("removed in %v", time.Since(start))
		wantOwned(t, f, nil)
	}
}

// Many goroutines change elements at once, while other programs change the kernel's rule set.
func TestFirewallSurvivesConcurrentChanges(t *testing.T) {
	f, ns := newFirewall(t)
	els := portElements(400)
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for _, e := range els[g*100 : g*100+100] {
				if _, err := f.Add(t.Context(), []datapath.Element{e}); err != nil {
					t.Error(err)
				}
				if e.Port%2 == 0 {
					if err := f.Remove(t.Context(), []datapath.Element{e}); err != nil {
						t.Error(err)
					}
				}
				if e.Port%25 == 0 {
					if _, err := f.Owned(t.Context()); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	for i := range 20 {
		ns.Exec("nft", fmt.Sprintf("add table inet other%d", i))
		if i%5 == 4 {
			ns.Exec("nft", "add table inet weft; delete table inet weft")
		}
	}
	wg.Wait()
	last := datapath.Element{Set: datapath.SetInternal, Link: "wfa"}
	mustAdd(t, f, last) // rebuild the table, in case no call came after its last deletion
	wantOwned(t, f, append(slices.DeleteFunc(els, func(e datapath.Element) bool { return e.Port%2 == 0 }), last))
}

// The test makes other calls while the tables are being read, before each set.
func TestFirewallKeepsChangesMadeDuringRead(t *testing.T) {
	f, ns := newFirewall(t)
	all := sample()
	stays, goes, comes := all[:len(all)/3], all[len(all)/3:2*len(all)/3], all[2*len(all)/3:]
	read := func(call func(set int)) error {
		ns.Exec("nft", "add table inet other; delete table inet other") // advance the generation, or the read would be skipped
		f.mu.Lock()
		defer f.mu.Unlock()
		set := 0
		_, err := f.loadBetweenLocked(func() time.Time { return deadline(t.Context()) }, func() error {
			f.mu.Unlock()
			call(set)
			set++
			f.mu.Lock()
			return f.resumeLocked(deadline(t.Context()))
		})
		return err
	}

	mustAdd(t, f, append(slices.Clone(stays), goes...)...)
	removed, added := goes, comes
	if err := read(func(int) {
		if len(removed) > 0 {
			mustRemove(t, f, removed[:1])
			removed = removed[1:]
		}
		if len(added) > 0 {
			mustAdd(t, f, added[0])
			added = added[1:]
		}
	}); err != nil {
		t.Fatal(err)
	}
	want := slices.Concat(stays, removed, comes[:len(comes)-len(added)])
	if d := cmp.Diff(lines(want), lines(slices.Collect(maps.Keys(f.have)))); d != "" {
		t.Errorf("cached elements (-want +got):\n%s", d)
	}
	if gen, err := readGeneration(f.sock); err != nil || gen != f.gen {
		t.Errorf("generation %d, cached %d: the calls in between count as another program's (%v)", gen, f.gen, err)
	}

	// A call during the read finds the table damaged, and rebuilds it.
	err := read(func(set int) {
		if set == 5 {
			ns.Exec("nft", "delete table inet weft")
			mustRemove(t, f, want[:1])
		}
	})
	if !errors.Is(err, errSuperseded) {
		t.Errorf("read on after the tables were rebuilt: %v", err)
	}
	wantOwned(t, f, want[1:])
}

// The time of a change must not depend on the number of elements. The two tables alternate, so that other load on the
// machine affects both.
func BenchmarkAddRemoveElement(b *testing.B) {
	e := []datapath.Element{{Set: datapath.SetPublished, Net: anyHost[0], Proto: datapath.UDP, Port: 1, To: netip.MustParseAddr("10.1.0.1"), ToPort: 80}}
	sizes := []int{10, 10000}
	tables := make([]*Firewall, len(sizes))
	took := make([][]time.Duration, len(sizes))
	for i, n := range sizes {
		netnstest.New(b).Do(func() { tables[i] = openFirewall(b) })
		mustAdd(b, tables[i], portElements(n)...)
	}
	b.ResetTimer()
	for range b.N {
		for i, f := range tables {
			start := time.Now()
			mustAdd(b, f, e...)
			if err := f.Remove(b.Context(), e); err != nil {
				b.Fatal(err)
			}
			took[i] = append(took[i], time.Since(start))
		}
	}
	median := make([]float64, len(sizes))
	for i, n := range sizes {
		slices.Sort(took[i])
		median[i] = float64(took[i][len(took[i])/2])
		b.ReportMetric(median[i], fmt.Sprintf("ns/pair@%d", n))
	}
	b.ReportMetric(median[1]/median[0], "ratio")
}

// The table is read again after another program's change, but not after the Firewall's own.
func TestFirewallRereadsOnlyAfterForeignChange(t *testing.T) {
	f, ns := newFirewall(t)
	internal := []datapath.Element{{Set: datapath.SetInternal, Link: "wfa"}, {Set: datapath.SetInternal, Link: "wfb"}}
	mustAdd(t, f, internal...)
	wantOwned(t, f, internal)
	current := func() bool {
		t.Helper()
		gen, err := readGeneration(f.sock)
		if err != nil {
			t.Fatal(err)
		}
		return gen == f.gen
	}
	more := datapath.Element{Set: datapath.SetPass, Link: "wfa", Out: "wfb"}
	mustAdd(t, f, more)
	if err := f.Remove(t.Context(), []datapath.Element{more}); err != nil {
		t.Fatal(err)
	}
	if !current() {
		t.Error("f takes its own changes for those of another program")
	}
	ns.Exec("nft", "delete", "element", "inet", "weft", "internal", `{ "wfa" }`)
	if current() {
		t.Error("f does not notice another program's change")
	}
	wantOwned(t, f, internal[1:])
}

// Adding an element that another program has already added does not advance the ruleset's generation, and must not hide
// that program's other changes.
func TestNoOpAddDoesNotHideForeignChanges(t *testing.T) {
	f, ns := newFirewall(t)
	a := datapath.Element{Set: datapath.SetInternal, Link: "wfa"}
	b := datapath.Element{Set: datapath.SetInternal, Link: "wfb"}
	c := datapath.Element{Set: datapath.SetInternal, Link: "wfc"}
	mustAdd(t, f, a, b)
	wantOwned(t, f, []datapath.Element{a, b})
	ns.Exec("nft", `delete element inet weft internal { "wfa" }; add element inet weft internal { "wfc" }`)
	mustAdd(t, f, c)
	wantOwned(t, f, []datapath.Element{b, c})
}
