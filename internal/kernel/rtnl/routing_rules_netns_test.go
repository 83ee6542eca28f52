package rtnl

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// diverted returns a bridge with a routing rule, and unreachable default routes in the rule's table.
func diverted() datapath.State {
	const table = 1 << 30
	return datapath.State{
		Bridges:     []datapath.Bridge{{Name: "wfnet", MTU: 1500, MAC: mac(1)}},
		Rules:       []datapath.Rule{{Link: "wfnet", Table: table}},
		TableRoutes: []datapath.TableRoute{{Table: table, To: netip.MustParsePrefix("0.0.0.0/0")}, {Table: table, To: netip.MustParsePrefix("::/0")}},
	}
}

// Other routing tables may hold a million routes, which the kernel would walk in each repair.
func TestOwnedReadsOnlyRoutingTablesOfOwnRules(t *testing.T) {
	l, _ := openLinks(t)
	s := diverted()
	ensureLinks(t, l, s)
	ensureLinks(t, l, datapath.State{TableRoutes: []datapath.TableRoute{{Table: 100, To: s.TableRoutes[0].To}}})
	if got := ownedLinks(t, l).TableRoutes; len(got) != 2 {
		t.Errorf("with a rule: %v", got)
	}
	removeLinks(t, l, datapath.State{Rules: s.Rules})
	if got := ownedLinks(t, l).TableRoutes; len(got) != 0 {
		t.Errorf("without a rule: %v", got)
	}
}

// If a repair restores a routing rule and then fails, its undo must not remove the rule of the existing bridge.
func TestUndoKeepsRoutingRuleOfExistingBridge(t *testing.T) {
	l, host := openLinks(t)
	s := diverted()
	for _, older := range []bool{false, true} {
		if older {
			ensureLinks(t, l, datapath.State{Bridges: s.Bridges})
		}
		var d datapath.Done
		if err := l.Ensure(t.Context(), s, &d); err != nil {
			t.Fatal(err)
		}
		removeLinks(t, l, d.Made)
		if rules := host.Exec("ip", "rule"); strings.Contains(rules, "unreachable") != older {
			t.Errorf("older bridge %t, after the undo:\n%s", older, rules)
		}
	}
}

// Only routing rules that may displace weft's start a repair. Some programs add a rule for each container.
func TestOnlyDisplacingRoutingRulesCountAsDamage(t *testing.T) {
	l, host := openLinks(t)
	if err := l.events.JoinGroup(unix.RTNLGRP_IPV4_RULE); err != nil {
		t.Fatal(err)
	}
	damages := func() bool {
		t.Helper()
		_ = l.events.SetReadDeadline(time.Now().Add(waittest.Timeout))
		msgs, err := l.events.Receive()
		if err != nil {
			t.Fatal(err)
		}
		return l.damages(t.Context(), msgs[0])
	}
	host.Exec("ip", "rule", "add", "priority", "5000", "table", "main")
	if damages() {
		t.Error("a rule counts although weft has none")
	}
	ensureLinks(t, l, diverted())
	for range ruleParts(diverted().Rules[0], unix.AF_INET) {
		damages()
	}
	for _, x := range []struct {
		change string
		want   bool
	}{
		{"add priority 1000 table main", false},
		{"add priority 5270 table 52", true},
		{"del priority 5000", false},
		{"add priority 999 table main", true},
		{"add table 8", true},
		{"del table 8", true},
		{"del iif wfnet", true},
	} {
		host.Exec("sh", "-c", "ip rule "+x.change)
		if got := damages(); got != x.want {
			t.Errorf("ip rule %s: damage %t, want %t", x.change, got, x.want)
		}
	}
}

// The test uses an address family that has no routing rules in any kernel.
func TestRuleErrorNamesMissingPolicyRouting(t *testing.T) {
	l, _ := openLinks(t)
	err := l.change.changeRule(unix.RTM_NEWRULE, ruleEntry{family: unix.AF_UNIX, link: "wfnet"})
	if err == nil || !strings.Contains(err.Error(), "CONFIG_IP_MULTIPLE_TABLES") {
		t.Errorf("got %v", err)
	}
}
