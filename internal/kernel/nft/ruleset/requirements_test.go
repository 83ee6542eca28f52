package ruleset

import (
	"fmt"
	"maps"
	"testing"

	"github.com/google/nftables/expr"
)

func TestBaseModulesMatchBaseRules(t *testing.T) {
	rs, err := New("weft", Support{})
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]bool{}
	for _, numbers := range rs.Select(featureBridge).Rules {
		for _, n := range numbers {
			addModularTypes(used, rs.Rules[n].Exprs)
		}
	}
	probed := map[string]bool{}
	for _, m := range BaseModules() {
		addModularTypes(probed, m.rule)
	}
	if !maps.Equal(used, probed) {
		t.Errorf("the rules use %v, but BaseModules has %v", used, probed)
	}
}

// addModularTypes adds the types of the expressions that are not part of nf_tables itself.
func addModularTypes(types map[string]bool, rule []expr.Any) {
	for _, e := range rule {
		switch e.(type) {
		case *expr.Bitwise, *expr.Cmp, *expr.Immediate, *expr.Lookup, *expr.Meta, *expr.Payload, *expr.Verdict:
		default:
			types[fmt.Sprintf("%T", e)] = true
		}
	}
}
