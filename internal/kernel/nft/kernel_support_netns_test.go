package nft

import (
	"testing"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestReversePathIsCheckedEarlyOnlyIfKernelRequiresIt(t *testing.T) {
	const lookup = "table inet t { chain c { type filter hook forward priority 0; fib saddr . iif oif missing drop; }; }"
	_, refusal := netnstest.New(t).Output("nft", lookup)
	f, ns := newFirewall(t)
	if left := ns.Exec("nft", "list", "tables"); left != "" {
		t.Errorf("the probes left %s", left)
	}
	if err := f.rebuildLocked(deadline(t.Context()), nil, ruleset.AllFeatures); err != nil {
		t.Fatal(err)
	}
	if early := hasChain(ns, "reverse_path"); early != (refusal != nil) {
		t.Errorf("checked before routing: %t; a lookup in the forward hook returns %v", early, refusal)
	}
}
