package kernel

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// savedTable is the rest of another version's table, with both guards.
const savedTable = `table inet weft {
	set guard { type nf_proto; elements = { ipv4, ipv6 }; }
}`

func TestSavedGuardIsDroppedAndDueGuardStays(t *testing.T) {
	for name, x := range map[string]struct {
		value          string
		byOther        bool // another instance has turned IPv6 forwarding on
		links          datapath.State
		guard4, guard6 bool
	}{
		"router":                           {value: "1"},
		"turned on by another instance":    {value: "2", byOther: true, guard6: true},
		"run in this boot with no boot ID": {value: "1", links: network(), guard4: true, guard6: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newForwardingHost(t)
			h.Exec("sysctl", "-qw", "net.ipv4.ip_forward=1")
			if x.byOther {
				h.secondInstance().turnOn()
			} else {
				h.set("all.forwarding=" + x.value)
			}
			ensure(t, h.k, x.links)
			h.Exec("nft", "flush ruleset; "+savedTable)
			h.restart()
			if err := h.k.DropSavedGuard(t.Context()); err != nil {
				t.Fatal(err)
			}
			h.want("at the start", x.value, x.guard6)
			h.restart()
			ensure(t, h.k, datapath.State{Forward4: true, Forward6: true})
			h.want("with a container", x.value, x.guard6)
			if guard4, _ := h.k.Guarded(); guard4 != x.guard4 {
				t.Errorf("IPv4 guarded: %t", guard4)
			}
		})
	}
}

func TestSavedYieldingGuardDoesNotClaimIPv6ForwardingOfRouter(t *testing.T) {
	h := newForwardingHost(t)
	h.leaveUnsigned("2") // A boot with a saved firewall leaves the same.
	if err := h.k.DropSavedGuard(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.reconcile(false)
	h.want("after the boot", "2", false)
	h.turnOn()
	h.want("with a container", "2", false)
}

func TestPluginWithoutTablesAdoptsNothingFromReload(t *testing.T) {
	h := newForwardingHost(t)
	h.set("all.forwarding=1")
	if err := h.k.Renew(t.Context(), datapath.State{}); err != nil {
		t.Fatal(err)
	}
	h.Exec("nft", savedTable)
	h.reconcile(true)
	h.want("after the reload", "1", false)
}

func TestRepairSeesElementsOfAnotherVersionOnHostWithoutNetworks(t *testing.T) {
	h := newForwardingHost(t)
	stale := []datapath.Element{{Set: datapath.SetInternal, Link: "wfgone"}}
	ensure(t, h.k, datapath.State{Elements: stale})
	h.Exec("nft", "add rule inet weft forward counter; "+savedTable)
	h.restart()
	if err := h.k.Renew(t.Context(), datapath.State{}); err != nil {
		t.Fatal(err)
	}
	if got := owned(t, h.k).Elements; !slices.Equal(got, stale) {
		t.Errorf("got %v, want %v", got, stale)
	}
	if !h.k.forwarding6.isIn(ruleset.SetGuard) {
		t.Error("the guard is lost")
	}
}
