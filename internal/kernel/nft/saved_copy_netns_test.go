package nft

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// loadRuleset loads a text with an nft program.
func loadRuleset(t *testing.T, ns *netnstest.NS, nft, text string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "nftables.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	ns.Exec(nft, "-f", file)
}

func TestFirewallSurvivesNftSaveAndRestore(t *testing.T) {
	// nft 1.0.6 tells the kernel to swap the bytes of the one-byte protocol field. Newer kernels refuse that.
	const ranges = "table inet t { set s { type inet_proto . inet_service; flags interval; }; chain c { meta l4proto . th dport @s; }; }"
	if _, err := netnstest.New(t).Output("nft", ranges); err != nil {
		netnstest.Lacks(t, "byte swaps as this nft asks for them", err)
	}
	wantAllRulesLoadAtBoot(t, "nft")
}

func TestFirewallSurvivesSaveAndRestoreByLaterNft(t *testing.T) {
	for _, release := range []string{iptablestest.Stable, "sid"} {
		t.Run(release, func(t *testing.T) {
			wantAllRulesLoadAtBoot(t, filepath.Join(iptablestest.Programs(t, release), "nft"))
		})
	}
}

// wantAllRulesLoadAtBoot saves the rules of all features and the backup of the records, and loads them on a host
// without links.
func wantAllRulesLoadAtBoot(t *testing.T, nft string) {
	t.Helper()
	f, before := newFirewall(t)
	elements := map[datapath.Element]bool{{Set: datapath.SetEncrypted, Port: 4794}: true}
	for _, e := range sample() {
		elements[e] = true
	}
	if err := f.rebuildLocked(deadline(t.Context()), elements, ruleset.AllFeatures); err != nil {
		t.Fatal(err)
	}
	before.Do(func() {
		if err := CopyOf("weft").Write([]byte("records")); err != nil {
			t.Fatal(err)
		}
	})

	booted := netnstest.New(t)
	loadRuleset(t, booted, nft, before.Exec(nft, "list", "ruleset"))
	rules := func(ns *netnstest.NS) []string {
		listed := ns.Exec(nft, "--stateless", "--terse", "--numeric", "list", "ruleset")
		return sortedLines(numberRange.ReplaceAllStringFunc(listed, withoutEqualEnd))
	}
	if d := cmp.Diff(rules(before), rules(booted)); d != "" {
		t.Errorf("nft loads other rules:\n%s", d)
	}
	booted.Do(func() { f = openFirewall(t) })
	if d := cmp.Diff(elements, f.have); d != "" {
		t.Errorf("nft loads other elements:\n%s", d)
	}
}

var numberRange = regexp.MustCompile(`\b\d+-\d+\b`)

// withoutEqualEnd turns the range 3-3 into 3, as nft 1.1 does when it loads a rule.
func withoutEqualEnd(text string) string {
	return strings.Join(slices.Compact(strings.Split(text, "-")), "-")
}

// publishing returns the elements of a network whose first address publishes port 80.
func publishing(subnet string) []datapath.Element {
	p := netip.MustParsePrefix(subnet)
	return []datapath.Element{
		{Set: datapath.SetMasquerade, Net: p},
		{Set: datapath.SetPublished, Net: anyHost[0], Proto: datapath.TCP, Port: 80, To: p.Addr().Next(), ToPort: 80},
	}
}

func TestStaleCopyOfTablesIsReplaced(t *testing.T) {
	nft := filepath.Join(iptablestest.Programs(t, iptablestest.Stable), "nft")
	source, ns := newFirewall(t)
	mustAdd(t, source, publishing("10.1.0.0/16")...)
	saved := ns.Exec(nft, "list", "ruleset")
	current := publishing("10.1.2.0/24")

	for version, saved := range map[string]string{"this version": saved, "another version": strings.ReplaceAll(saved, source.rs.Version, "0")} {
		for name, elements := range map[string][]datapath.Element{"with a network": current, "without networks": nil} {
			t.Run(version+"/running "+name, func(t *testing.T) {
				f, ns := newFirewall(t)
				mustAdd(t, f, append(slices.Clone(elements), datapath.Element{Set: ruleset.SetGuard, Net: all4})...)
				want := ns.Exec(nft, "--stateless", "list", "ruleset")
				loadRuleset(t, ns, nft, "flush ruleset\n"+saved)
				wantOwned(t, f, nil)
				mustAdd(t, f, elements...)
				if d := cmp.Diff(want, ns.Exec(nft, "--stateless", "list", "ruleset")); d != "" {
					t.Error(d)
				}
			})
		}
		t.Run(version+"/starting", func(t *testing.T) {
			loadRuleset(t, netnstest.Enter(t), nft, saved)
			f := openFirewall(t)
			if err := f.Renew(t.Context(), current); err != nil {
				t.Fatal(err)
			}
			mustRemove(t, f, publishing("10.1.0.0/16")[1:]) // repair deletes a key's other value first
			mustAdd(t, f, current...)
			wantOwned(t, f, current)
		})
	}
}

// Repair reads the kernel twice, and logs only what is still missing the second time.
func TestUnchangedLinksLeaveDamagedTablesToRepair(t *testing.T) {
	f, ns := newFirewall(t)
	mustAdd(t, f, append(publishing("10.1.0.0/16"), datapath.Element{Set: ruleset.SetUplinks, Link: "br0"})...)
	ns.Exec("nft", "flush", "ruleset")
	wantOwned(t, f, nil)
	if err := f.SetUplinks(t.Context(), []string{"br0"}); err != nil {
		t.Fatal(err)
	}
	wantOwned(t, f, nil)
}
