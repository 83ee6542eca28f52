package kernel

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// forwardingHost is an instance on a host that did not forward IPv6 at first.
type forwardingHost struct {
	*netnstest.NS
	t *testing.T
	k *Kernel
}

func newForwardingHost(t *testing.T) *forwardingHost {
	t.Helper()
	k, ns := newKernel(t)
	h := &forwardingHost{NS: ns, t: t, k: k}
	h.set("all.forwarding=0")
	h.set("default.accept_ra=1")
	h.Exec("sh", "-ec", "ip link set lo up; ip link add lan0 up type veth peer name wire; ip link set wire up")
	return h
}

func (h *forwardingHost) set(setting string) { h.Exec("sysctl", "-qw", "net.ipv6.conf."+setting) }

func (h *forwardingHost) secondInstance() *forwardingHost {
	return &forwardingHost{NS: h.NS, t: h.t, k: second(h.t, "global")}
}

func (h *forwardingHost) restart() {
	h.k.Close()
	h.k = second(h.t, h.k.instance.Name)
}

func (h *forwardingHost) turnOn() {
	h.t.Helper()
	ensure(h.t, h.k, datapath.State{Forward6: true})
}

// reconcile makes the calls of a reconciliation. needed says whether the records have a container with IPv6.
func (h *forwardingHost) reconcile(needed bool) {
	h.t.Helper()
	owned(h.t, h.k)
	if err := h.k.LiftGuard(h.t.Context(), func() (bool, bool) { return false, needed }); err != nil {
		h.t.Fatal(err)
	}
}

func (h *forwardingHost) uninstall() string {
	h.t.Helper()
	h.restart()
	log, entries := test.NewNullLogger()
	h.k.log = log
	lines, err := h.k.Uninstall(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	for _, e := range entries.AllEntries() {
		lines = append(lines, e.Message)
	}
	return strings.Join(lines, "\n")
}

func (h *forwardingHost) wantSetting(when, name, want string) {
	h.t.Helper()
	if got := strings.TrimSpace(h.Exec("sysctl", "-n", "net.ipv6.conf."+name)); got != want {
		h.t.Errorf("%s: %s is %s, want %s", when, name, got, want)
	}
}

// want checks the sysctl and the guard in the kernel, and what the Kernel reports about them.
func (h *forwardingHost) want(when, value string, guarded bool) {
	h.t.Helper()
	h.wantSetting(when, "all.forwarding", value)
	has := func(set string) bool {
		out, err := h.Output("nft", "list", "set", "inet", h.k.instance.Table, set)
		return err == nil && strings.Contains(out, "ipv6")
	}
	inKernel := has("guard") && !has("lifted")
	if _, reported := h.k.Guarded(); inKernel != guarded || reported != guarded {
		h.t.Errorf("%s: guard in the kernel %t, reported %t, want %t", when, inKernel, reported, guarded)
	}
	if on := h.k.Forwards(true); on != (value != "0") {
		h.t.Errorf("%s: Forwards is %t", when, on)
	}
}

func TestIPv6ForwardingEndsWithLastContainer(t *testing.T) {
	h := newForwardingHost(t)
	for range 2 {
		ensure(t, h.k, network())
		h.turnOn()
		h.reconcile(true)
		h.want("with containers", "2", true)
		h.reconcile(false)
		h.want("with containers whose records are lost", "2", true)
		remove(t, h.k, datapath.State{Veths: network().Veths})
		h.reconcile(false)
		h.want("with an empty network", "0", false)
	}
}

func TestInternalNetworkDoesNotKeepIPv6ForwardingOn(t *testing.T) {
	h := newForwardingHost(t)
	s := network()
	s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetInternal, Link: "wfnet"})
	ensure(t, h.k, s)
	h.turnOn()
	h.reconcile(false)
	h.want("with internal containers", "0", false)
}

func TestIPv6ForwardingOfRouterIsLeftAlone(t *testing.T) {
	for name, c := range map[string]struct {
		values []string
		begin  func(h *forwardingHost, setting string)
	}{
		"before the installation": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			h.set(setting)
			h.reconcile(false)
		}},
		"before the first container": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			h.set(setting)
			h.turnOn()
		}},
		"with FORWARD_GUARD=off": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			h.set(setting)
			h.k.unguarded = true
			h.turnOn()
		}},
		"under a container": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			h.turnOn()
			h.set(setting)
		}},
		"under containers of two instances": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			other := h.secondInstance()
			other.turnOn()
			h.turnOn()
			h.set(setting)
			other.reconcile(true)
		}},
		"after the last container": {[]string{"1", "2"}, func(h *forwardingHost, setting string) {
			h.turnOn()
			h.reconcile(false)
			h.restart()
			h.set(setting)
		}},
		"while the plugin is stopped": {[]string{"1"}, func(h *forwardingHost, setting string) {
			h.turnOn()
			h.set(setting)
			h.restart()
		}},
	} {
		for _, value := range c.values {
			t.Run(value+" "+name, func(t *testing.T) {
				h := newForwardingHost(t)
				c.begin(h, "all.forwarding="+value)
				h.reconcile(true)
				h.want("with a container", value, false)
				h.reconcile(false)
				h.want("without containers", value, false)
				h.turnOn()
				h.want("with the next container", value, false)
				if out := h.uninstall(); strings.Contains(out, "IPv6 forwarding") {
					t.Errorf("uninstall said:\n%s", out)
				}
				h.want("uninstalled", value, false)
				h.wantSetting("uninstalled", "lo.forwarding", value)
			})
		}
	}
}

// leaveUnsigned leaves the guard and a value without the signature, as release 1.2.0 or a crash does.
func (h *forwardingHost) leaveUnsigned(value string) {
	h.t.Helper()
	if err := h.k.forwarding6.writeGuard(h.t.Context(), yieldingGuard); err != nil {
		h.t.Fatal(err)
	}
	h.set("all.forwarding=" + value)
	h.restart()
}

func TestUnsignedIPv6ForwardingWithYieldingGuardIsWefts(t *testing.T) {
	h := newForwardingHost(t)
	h.leaveUnsigned("2")
	h.reconcile(true)
	h.want("with a container", "2", true)
	h.Exec("nft", "flush", "ruleset")
	h.restart()
	h.reconcile(true)
	h.want("after a flush", "2", true)
	h.reconcile(false)
	h.want("without containers", "0", false)
	h.wantSetting("without containers", "lo.forwarding", "0")

	h.leaveUnsigned("2")
	h.uninstall()
	h.want("uninstalled", "0", false)
}

func TestGuardWithoutIPv6ForwardingProvesNothingLater(t *testing.T) {
	h := newForwardingHost(t)
	h.leaveUnsigned("0")
	h.reconcile(false)
	h.want("after a crash before the write", "0", false)
	h.set("all.forwarding=2")
	h.reconcile(false)
	h.want("as a router", "2", false)
}

func TestUninstallPassesUnsignedIPv6ForwardingToAnotherInstance(t *testing.T) {
	h := newForwardingHost(t)
	h.leaveUnsigned("2")
	other := h.secondInstance()
	ensure(t, other.k, network())
	h.uninstall()
	other.reconcile(true)
	other.want("with a container", "2", true)
}

func TestIPv6ForwardingStaysWeftsIfOnlyLoopbackIsChanged(t *testing.T) {
	h := newForwardingHost(t)
	h.turnOn()
	h.set("lo.forwarding=0")
	h.reconcile(true)
	h.want("with a container", "2", true)
	h.Exec("nft", "flush", "ruleset")
	h.uninstall()
	h.want("uninstalled after a flush", "0", false)
}

func TestIPv6ForwardingGuardFollowsSysctlAfterRestart(t *testing.T) {
	h := newForwardingHost(t)
	h.turnOn()
	h.Exec("nft", "flush", "ruleset")
	h.restart()
	h.reconcile(true)
	h.want("after a flush", "2", true)
	h.set("all.forwarding=0")
	h.restart()
	h.reconcile(true)
	h.want("after a boot with a saved guard", "0", false)
}

// Release 1.1.0 writes 1, and has no set yielding.
func TestIPv6ForwardingOfEarlierReleaseKeepsValueAndGuard(t *testing.T) {
	h := newForwardingHost(t)
	if err := h.k.firewall.SetFamilies(t.Context(), ruleset.SetGuard, false, true); err != nil {
		t.Fatal(err)
	}
	h.set("all.forwarding=1")
	h.restart()
	h.reconcile(true)
	h.want("upgraded", "1", true)
	h.reconcile(false)
	h.want("without containers", "1", false)
	h.turnOn()
	h.want("with the next container", "1", true)
	h.reconcile(false)
	h.set("all.forwarding=0")
	h.turnOn()
	h.want("after the administrator wrote 0", "2", true)
}

func TestUnguardedIPv6ForwardingStaysOn(t *testing.T) {
	for name, fromStart := range map[string]bool{"from the start": true, "set later": false} {
		t.Run(name, func(t *testing.T) {
			h := newForwardingHost(t)
			other := h.secondInstance()
			h.k.unguarded = fromStart
			h.turnOn()
			other.reconcile(true)
			h.k.unguarded = true
			h.reconcile(false)
			h.want("without containers", "1", false)
			other.reconcile(false)
			other.want("in another instance", "1", false)
			h.k.unguarded = false
			h.reconcile(true)
			h.want("with the setting taken back", "1", !fromStart)
			h.uninstall()
			h.want("uninstalled", "1", false)
		})
	}
}

func TestIdleUnguardedInstanceLeavesIPv6ForwardingAlone(t *testing.T) {
	h := newForwardingHost(t)
	h.turnOn()
	idle := h.secondInstance()
	idle.k.unguarded = true
	idle.reconcile(false)
	h.reconcile(true)
	h.want("beside the idle instance", "2", true)
}

func TestIPv6ForwardingStaysOnForAnotherInstance(t *testing.T) {
	hostAccess := datapath.Child{Name: "wfsnet", Parent: "lan0", Kind: "macvlan", Mode: "bridge", MAC: mac(9), Stays: true,
		Addrs: []netip.Prefix{prefix("fd77::7/128")}}
	route := datapath.Route{Link: "wfsnet", To: netip.MustParseAddr("fd09::2"), MAC: mac(5), Src: netip.MustParseAddr("fd77::7")}
	for name, c := range map[string]struct{ network, container datapath.State }{
		"bridge": {datapath.State{Bridges: network().Bridges}, datapath.State{Veths: network().Veths}},
		"LAN":    {datapath.State{Children: []datapath.Child{hostAccess}}, datapath.State{Routes: []datapath.Route{route}}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newForwardingHost(t)
			h.turnOn()
			other := h.secondInstance()
			ensure(t, other.k, c.network)
			ensure(t, other.k, c.container)
			other.turnOn()
			h.reconcile(false)
			h.want("without containers of its own", "2", true)
			if out := h.uninstall(); strings.Contains(out, "forwarding") {
				t.Errorf("uninstall said:\n%s", out)
			}
			other.want("after the first instance is uninstalled", "2", true)
			remove(t, other.k, c.container)
			other.reconcile(false)
			other.want("after the last container", "0", false)
		})
	}
}

func TestIPv6ForwardingStaysOnForContainersOfOtherPrograms(t *testing.T) {
	h := newForwardingHost(t)
	h.Exec("sh", "-ec", `ip link add docker0 up type bridge; ip addr add 10.8.0.1/24 dev docker0
		ip link add port up master docker0 type veth peer name inside; ip link set inside up`)
	h.turnOn()
	h.reconcile(false)
	h.want("beside a container without IPv6", "0", false)

	h.Exec("ip", "addr", "add", "fd08::1/64", "dev", "docker0", "nodad")
	h.turnOn()
	h.reconcile(false)
	h.want("beside a container with IPv6", "2", true)
	h.Exec("nft", "flush", "ruleset")
	h.reconcile(false)
	h.want("after a flush", "2", true)
	if out := h.uninstall(); !strings.Contains(out, "also for the containers on docker0") {
		t.Errorf("uninstall did not warn:\n%s", out)
	}
	h.want("uninstalled", "0", false)

	h.Exec("ip", "route", "add", "default", "via", "10.8.0.254")
	h.turnOn()
	if out := h.uninstall(); !strings.Contains(out, "IPv6 forwarding, which weft had turned on") || strings.Contains(out, "docker0") {
		t.Errorf("uninstall did not report the change:\n%s", out)
	}
	h.want("uninstalled beside a bridge that leads to the LAN", "0", false)
}

func TestIPv6ForwardingKeepsValuesOfInterfaces(t *testing.T) {
	h := newForwardingHost(t)
	h.Exec("ip", "link", "add", "early.1", "type", "veth", "peer", "name", "late")
	own := []string{"early/1.forwarding", "early/1.accept_ra", "default.forwarding"}
	if _, err := os.Stat("/proc/sys/net/ipv6/conf/all/force_forwarding"); err == nil { // Older kernels lack it.
		own = append(own, "wire.force_forwarding")
	}
	for _, name := range own {
		h.set(name + "=1")
	}
	h.turnOn()
	h.set("late.forwarding=1")
	h.reconcile(false)
	h.want("afterwards", "0", false)
	for _, name := range append(own, "late.forwarding") {
		h.wantSetting("afterwards", name, "1")
	}
	h.wantSetting("afterwards", "lan0.forwarding", "0")
	h.wantSetting("afterwards", "lan0.accept_ra", "2")
}
