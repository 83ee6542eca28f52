package ruleset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset/ruletest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// onlyWithPolicy has the features that only a policy can bring into use.
const onlyWithPolicy = featureOverlap | featurePortRules | featureExistingBridge | featureListedZones | featureLeavingZones | featurePortRanges

// testdata/features/none.txt has the rules of a host with only macvlan networks, and bridge.txt those of a host with
// plain bridge networks. The file of each other feature has the rules that it adds to the latter.
func TestRulesOfEachFeatureMatchGoldenFiles(t *testing.T) {
	rs := allRules(t)
	lines := func(features Features) (all []string) {
		for _, table := range testTables(rs, features) {
			all = append(all, table.RuleLines()...)
		}
		return all
	}
	compare := func(features Features, about string, rules []string) {
		text := fmt.Sprintf("# Generated: %s. ../inet.nft and ../bridge.nft explain them.\n%s\n", about, strings.Join(rules, "\n"))
		ruletest.CompareGolden(t, "testdata/features/"+features.String()+".txt", text, *update)
	}
	plain := lines(featureBridge)
	compare(0, "the rules that are always there", lines(0))
	compare(featureBridge, "all rules of a host with plain bridge networks", plain)
	for _, row := range featureTable {
		if row.feature == featureBridge {
			continue
		}
		base := featureBridge
		if onlyWithPolicy.Has(row.feature) {
			base = featurePolicy
		}
		had := lines(featureBridge | base)
		added := slices.DeleteFunc(lines(featureBridge|base|row.feature), func(rule string) bool { return slices.Contains(had, rule) })
		compare(row.feature, "the rules that "+row.name+" adds to those of "+base.String()+".txt", added)
	}
}

func TestAllFeaturesSelectEveryChainAndRule(t *testing.T) {
	rs := allRules(t)
	selected, rules := rs.Select(AllFeatures), 0
	for _, numbers := range selected.Rules {
		rules += len(numbers)
	}
	if len(selected.Chains) != len(rs.Chains) || rules != len(rs.Rules) {
		t.Errorf("%d of %d chains and %d of %d rules are selected", len(selected.Chains), len(rs.Chains), rules, len(rs.Rules))
	}
}

// featureCombinations returns no feature, each one alone and beside plain bridges, all but each one, and random
// combinations.
func featureCombinations(t *testing.T) []Features {
	t.Helper()
	list := []Features{0}
	for _, row := range featureTable {
		list = append(list, row.feature, featureBridge|row.feature, AllFeatures&^row.feature)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range tiertest.Size(t, 500, 20) {
		list = append(list, Features(random.Uint64())&AllFeatures)
	}
	return list
}

// While the sets of unused features are empty, each packet of the cases has the same fate under the selected rules as
// under all rules.
func TestSelectedRulesTreatPacketsLikeAllRules(t *testing.T) {
	rs := allRules(t)
	featureByName := map[string]Features{}
	for _, d := range rs.Sets {
		featureByName[d.Name()] = d.Lookup().feature()
	}
	for i, full := range testTables(rs, AllFeatures) {
		cases, hooks := full.ReadCases(t), map[string][]string{}
		for _, c := range full.Chains {
			hooks[c.Name] = full.Hooks(c.Name)
		}
		for _, features := range featureCombinations(t) {
			lean := testTables(rs, features)[i]
			for _, c := range cases {
				c = c.Keeping(func(set string) bool { return features.Has(featureByName[set]) })
				for _, hook := range hooks[c.Chain] {
					got, want := lean.Effect(c, hook), full.Effect(c, hook)
					if got != want && !expectedDifference(features, c, hook, want) {
						t.Fatalf("%s: chain %s with the features %s:\n got %s\nwant %s", c, hook, features, got, want)
					}
				}
			}
		}
	}
}

// expectedDifference reports whether the effect of all rules on a packet does not matter without some feature.
func expectedDifference(features Features, c ruletest.Case, hook, effect string) bool {
	switch {
	case strings.HasPrefix(effect, "meta mark set 0x47000000") && !features.Has(featurePortsOnly):
		return true // no routing rule reads the tag
	case strings.Contains(c.Packet, "if=wfw") && !features.Has(featureEncryption):
		return true // an encrypting link exists only while its feature is in use: see SetEncrypting
	case strings.Contains(c.Packet, "ifgroup=weft") && !features.Has(featureBridge):
		return true // so does a bridge of weft's
	case strings.Contains(c.Packet, "ctmark=") && !features.Has(featureHostVPN) && hook != "to_host":
		return strings.HasPrefix(effect, "meta mark set") // without policy routing, no routing rule reads this mark
	case c.Chain == "after_local_in" || strings.Contains(c.String(), "SLAAC"):
		return !features.Has(featureExistingBridge) // only there do containers have such addresses
	case features.Has(featurePortRules) && !features.Has(featurePolicy):
		return true // only a policy has port rules
	case hook == "from_host" && !features.Has(featurePolicy):
		return effect == "ct mark set 0x10000000, accept" // the chain output has set this mark
	case hook == "leaving" && !features.Has(featureOverlay):
		return effect == "meta mark set 0x10000000, accept" // only the rules of overlays read the mark of a user's packet
	}
	return false
}
