package driver

import (
	"net"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/datapath"
)

// TestPolicyClosesOnLinkIPv6PrefixAsLAN follows a provider's prefix as it arrives and changes. The kernel and
// `weft policy test` must agree at each step.
func TestPolicyClosesOnLinkIPv6PrefixAsLAN(t *testing.T) {
	t.Parallel()
	const first, second = "2a00:1::2", "2a00:2::2"
	p := newPoliced(t, map[string]any{"egress_policy": "internet"}, map[string]string{"web": "web"})
	for _, a := range []string{first, second} {
		p.all["lan"].ns.Exec("ip", "addr", "add", a+"/64", "dev", "eth0", "nodad")
	}
	runIP(t, "-6", "route", "add", "default", "via", "fd00:9::2")
	expect := func(when string, open map[string]bool) {
		t.Helper()
		for a, want := range open {
			if got := p.all["web"].reaches(t, "tcp", net.JoinHostPort(a, "80"), want); got != want {
				t.Errorf("%s: web reaches %s: got %t, want %t", when, a, got, want)
			}
			answer, err := matrix.Ask(p.d.Policies(), matrix.Question{From: "web", To: a, Proto: datapath.TCP, Port: 80})
			if err != nil || answer.Allowed != want {
				t.Errorf("%s: the test of %s gives %+v, %v", when, a, answer, err)
			}
		}
	}
	follow := func() {
		t.Helper()
		if repairs, err := p.d.Reconcile(t.Context()); err != nil || len(repairs) > 0 {
			t.Fatalf("repairs: %q, %v", repairs, err)
		}
	}
	expect("behind the router", map[string]bool{first: true, second: true})

	runIP(t, "addr", "add", "2a00:1::1/64", "dev", "lan0", "nodad")
	follow()
	expect("with an address in the prefix", map[string]bool{first: false, second: true})

	runIP(t, "addr", "del", "2a00:1::1/64", "dev", "lan0")
	runIP(t, "-6", "route", "add", "2a00:2::/64", "dev", "lan0")
	runIP(t, "-6", "route", "add", "2000::/3", "dev", "lan0", "table", "9")
	follow()
	expect("with a route to another prefix", map[string]bool{first: true, second: false})

	p.restart()
	expect("after a restart", map[string]bool{first: true, second: false})

	p.set(t, "deny * -> lan\ndeny lan -> *")
	expect("after a change of policy", map[string]bool{first: true, second: false})
	server := netip.AddrPortFrom(netip.MustParseAddr(p.all["web"].v4), 80)
	for client, want := range map[string]bool{first: true, second: false} {
		if got := p.d.Admits(netip.MustParseAddr(client), datapath.TCP, server); got != want {
			t.Errorf("the proxy admits %s: got %t, want %t", client, got, want)
		}
	}

	p.set(t, "egress_policy=lan")
	expect("with only the LAN open", map[string]bool{first: false, second: false})
	follow()
}
