package kernel

import (
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// ipv4Host is an instance on a host that did not forward IPv4 at first.
type ipv4Host struct{ *forwardingHost }

func newIPv4Host(t *testing.T) ipv4Host {
	t.Helper()
	h := ipv4Host{newForwardingHost(t)}
	h.set("ip_forward=0")
	return h
}

func (h ipv4Host) set(setting string) { h.Exec("sysctl", "-qw", "net.ipv4."+setting) }

func (h ipv4Host) turnOn() {
	h.t.Helper()
	ensure(h.t, h.k, datapath.State{Forward4: true})
}

func (h ipv4Host) reconcile(needed bool) {
	h.t.Helper()
	owned(h.t, h.k)
	if err := h.k.LiftGuard(h.t.Context(), func() (bool, bool) { return needed, false }); err != nil {
		h.t.Fatal(err)
	}
}

func (h ipv4Host) wantSetting(when, name, want string) {
	h.t.Helper()
	if got := strings.TrimSpace(h.Exec("sysctl", "-n", "net.ipv4."+name)); got != want {
		h.t.Errorf("%s: %s is %s, want %s", when, name, got, want)
	}
}

// want checks the sysctl, and the guard in the kernel.
func (h ipv4Host) want(when, value string, guarded bool) {
	h.t.Helper()
	h.wantSetting(when, "ip_forward", value)
	has := func(set string) bool {
		out, err := h.Output("nft", "list", "set", "inet", h.k.instance.Table, set)
		return err == nil && strings.Contains(out, "ipv4")
	}
	if got := has("guard") && !has("lifted"); got != guarded {
		h.t.Errorf("%s: guarded %t, want %t", when, got, guarded)
	}
}

func TestIPv4ForwardingEndsWithLastContainer(t *testing.T) {
	h := newIPv4Host(t)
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

func TestIPv4ForwardingEndsWithUninstall(t *testing.T) {
	h := newIPv4Host(t)
	h.Exec("sh", "-ec", `ip link add docker0 up type bridge; ip addr add 10.8.0.1/24 dev docker0
		ip link add port up master docker0 type veth peer name inside; ip link set inside up`)
	h.turnOn()
	h.reconcile(false)
	h.want("beside another program's container", "2", true)
	if out := h.uninstall(); !strings.Contains(out, "IPv4 forwarding, which weft had turned on") || !strings.Contains(out, "on docker0") {
		t.Errorf("uninstall said:\n%s", out)
	}
	h.want("uninstalled", "0", false)
}

func TestIPv4ForwardingOfRouterIsLeftAlone(t *testing.T) {
	for name, underContainer := range map[string]bool{"before the first container": false, "under a container": true} {
		t.Run(name, func(t *testing.T) {
			h := newIPv4Host(t)
			if underContainer {
				h.turnOn()
			}
			h.set("ip_forward=1")
			h.turnOn()
			h.want("with a container", "1", false)
			h.reconcile(false)
			h.uninstall()
			h.want("uninstalled", "1", false)
		})
	}
}

func TestIPv4ForwardingGuardReturnsAfterFlushWithoutPlugin(t *testing.T) {
	h := newIPv4Host(t)
	h.turnOn()
	h.Exec("nft", "flush", "ruleset")
	h.restart()
	h.reconcile(true)
	h.want("after the start", "2", true)
}

// Release 1.3.0 writes 1, so a router may have written 1 since.
func TestIPv4ForwardingOfEarlierReleaseKeepsValueAndGuard(t *testing.T) {
	h := newIPv4Host(t)
	if err := h.k.firewall.SetFamilies(t.Context(), ruleset.SetGuard, true, false); err != nil {
		t.Fatal(err)
	}
	h.set("ip_forward=1")
	h.restart()
	h.reconcile(true)
	h.want("upgraded", "1", true)
	h.set("ip_forward=0")
	h.turnOn()
	h.want("after the administrator wrote 0", "2", true)
}

func TestIPv4ForwardingStaysOnForOverlayOfAnotherInstance(t *testing.T) {
	h := newIPv4Host(t)
	other := ipv4Host{h.secondInstance()}
	ensure(t, other.k, datapath.State{Bridges: network().Bridges})
	group := strconv.FormatUint(uint64(other.k.instance.Group), 10)
	h.Exec("sh", "-ec", `ip link add tunnel group "$0" master wfnet up type vxlan id 7 dstport 4789`, group)
	other.turnOn()
	h.reconcile(false)
	h.want("while the other may publish ports of other hosts", "2", true)
	other.reconcile(false)
	other.want("once it needs no forwarding", "0", false)
}

func TestEndOfIPv4ForwardingKeepsOtherSettings(t *testing.T) {
	h := newIPv4Host(t)
	h.set("conf.all.accept_redirects=0")
	h.set("conf.wire.forwarding=1")
	h.turnOn()
	h.reconcile(false)
	h.want("afterwards", "0", false)
	h.wantSetting("afterwards", "conf.all.accept_redirects", "0")
	h.wantSetting("afterwards", "conf.wire.forwarding", "1")
	h.wantSetting("afterwards", "conf.lan0.forwarding", "0")
}
