package ruleset

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset/ruletest"
)

var update = flag.Bool("update", false, "write the files in testdata instead of comparing with them")

// The test compares the rules with testdata/inet.nft and testdata/bridge.nft.
func TestRulesMatchGoldenFiles(t *testing.T) {
	for _, table := range testTables(allRules(t), AllFeatures) {
		t.Run(table.Family, func(t *testing.T) { table.Golden(t, *update) })
	}
}

// The test runs the packets of testdata/inet.cases and testdata/bridge.cases through the rules.
func TestRulesGiveExpectedVerdictsForPacketCases(t *testing.T) {
	for _, table := range testTables(allRules(t), AllFeatures) {
		t.Run(table.Family, func(t *testing.T) { table.Cases(t) })
	}
}

// allRules returns the rule set for a kernel that supports everything.
func allRules(t *testing.T) *Tables {
	t.Helper()
	rs, err := New("weft", FullSupport)
	if err != nil {
		t.Fatal(err)
	}
	return rs
}

// recordSides matches the start of the names of the chains that each recordSide has.
var recordSides = regexp.MustCompile(`^(frame|routed)_(from|to)_`)

// testTables returns the tables inet and bridge, with the rules of some features.
func testTables(rs *Tables, features Features) []*ruletest.Table {
	inet, bridge := &ruletest.Table{Family: "inet"}, &ruletest.Table{Family: "bridge"}
	tables := map[nftables.TableFamily]*ruletest.Table{nftables.TableFamilyINet: inet, nftables.TableFamilyBridge: bridge}
	for _, d := range rs.Sets {
		s := d.NFT()
		set := ruletest.Set{Name: s.Name, Key: s.KeyType.Name, Data: s.DataType.Name}
		if s.Interval {
			set.Flags = "flags interval"
		} else if s.Dynamic {
			set.Flags = fmt.Sprintf("size %d; flags dynamic,timeout", s.Size)
		}
		tables[d.Table.Family].Sets = append(tables[d.Table.Family].Sets, set)
	}
	selected := rs.Select(features)
	for _, c := range selected.Chains {
		chain := ruletest.Chain{Name: c.Name, DocName: c.Name, Type: string(c.Type)}
		if strings.HasPrefix(c.Name, "drop_") {
			chain.DocName = "drop_REASON"
		} else if recordSides.MatchString(c.Name) {
			chain.DocName = recordSides.ReplaceAllString(c.Name, "SIDE_")
		} else if c.Table.Family == nftables.TableFamilyINet {
			chain.DocName = strings.TrimRight(c.Name, "46")
		}
		if c.Hooknum != nil {
			chain.Hook, chain.Priority = uint32(*c.Hooknum), int32(*c.Priority)
			chain.DropPolicy = *c.Policy == nftables.ChainPolicyDrop
		}
		for _, n := range selected.Rules[c.Name] {
			rule := ruletest.Rule{Site: rs.Rules[n].site}
			for _, e := range rs.Rules[n].Exprs {
				rule.Exprs = append(rule.Exprs, e)
			}
			chain.Rules = append(chain.Rules, rule)
		}
		tables[c.Table.Family].Chains = append(tables[c.Table.Family].Chains, chain)
	}
	return []*ruletest.Table{inet, bridge}
}
