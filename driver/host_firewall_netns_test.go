package driver

import (
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

func TestForwardChainDecidesWithHostFirewall(t *testing.T) {
	t.Parallel()
	w := newFirewalledHost(t)
	w.hostFirewall = true
	w.host.Exec("nft", dropPolicies)
	w.networks(t)
	w.documented("before your chain drops packets:")
	w.wantReached("egress", true, w.out...)
	w.wantReached("from this host", true, connection{w.host, "10.9.0.10:8080"}, connection{w.routed, "10.9.0.10:8080"})
	incoming := slices.Concat(w.published, w.in)
	w.wantReached("no rule", false, incoming...)
	w.documented("**nftables.**")
	w.wantReached("allowed", true, incoming...)
	w.idle("the host's rules have changed")
}

// firewalld accepts translated connections before its zones and policies. Its direct rules see them.
func TestFirewalldDecidesWithHostFirewall(t *testing.T) {
	t.Parallel()
	tiertest.OnlyAll(t, "firewalld takes seconds to start and to reload")
	netnstest.Program(t, "firewalld")
	netnstest.Program(t, "dbus-daemon")
	w := newFirewalledHost(t)
	w.hostFirewall = true
	f := newFirewalld(t, w.host)
	w.networks(t)
	f.setUpAsDocumented(w)
	f.run(w.host, "--policy=weft", "--add-rich-rule=rule port port=80 protocol=tcp reject")
	w.wantReached("the policy rejects, routed", false, w.in...)
	w.wantReached("the policy rejects, translated", true, w.published...)

	w.host.Exec("env", f.env, "sh", "-ec", w.commandsAfter("**firewalld**"))
	w.d.ensureHook(t.Context())
	w.wantReached("a direct rule accepts", true, slices.Concat(w.published, w.in)...)
	for _, family := range []string{"ipv4", "ipv6"} {
		f.run(w.host, "--direct", "--remove-rule", family, "filter", "FORWARD", "0", "-o", "wfb+", "-p", "tcp", "--dport", "80", "-j", "ACCEPT")
	}
	w.wantReached("egress", true, w.out...)
	w.wantReached("no direct rule accepts", false, w.published...)
	w.idle("firewalld was reloaded")
}
