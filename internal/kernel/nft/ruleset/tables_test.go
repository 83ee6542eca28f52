package ruleset

import (
	"strings"
	"testing"

	"github.com/google/nftables/expr"
)

// Only packets to a port that a container on a remote host publishes reach nft_socket.
func TestSocketLookupRunsOnlyForRemotePorts(t *testing.T) {
	rs, err := New("weft", FullSupport)
	if err != nil {
		t.Fatal(err)
	}
	sockets := 0
	for _, r := range rs.Rules {
		known := false
		for _, e := range r.Exprs {
			switch e := e.(type) {
			case *expr.Lookup:
				known = known || strings.HasPrefix(e.SetName, "elsewhere_")
			case *expr.Socket:
				sockets++
				if !known {
					t.Errorf("a rule in %s looks for the socket of every packet", r.Chain)
				}
			}
		}
	}
	if sockets == 0 {
		t.Error("no rule looks for sockets")
	}
}

// No verdict in a map jumps to a chain. Otherwise the kernel would check all elements for each new one.
func TestVerdictMapsNeverJumpToChains(t *testing.T) {
	for _, d := range append(policySets(), policyFrameSets()...) {
		if !d.isVerdictMap() {
			continue
		}
		for _, deny := range []bool{false, true} {
			if v := d.verdict(deny); v.Chain != "" {
				t.Errorf("%s, deny=%t: leads to %s", d.Name(), deny, v.Chain)
			}
		}
	}
}
