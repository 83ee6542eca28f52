package nft

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-iptables/iptables"
	"github.com/google/go-cmp/cmp"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/testutil/iptablestest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

const (
	damagedHookLine        = "-A FORWARD -m comment --comment weft -j ACCEPT"
	damagedEstablishedLine = "-A FORWARD -m conntrack --ctstate ESTABLISHED -m comment --comment weft -j ACCEPT"
	policyLine             = "-P FORWARD DROP"
	userLine               = "-A FORWARD -j DOCKER-USER"
	engineLine             = "-A FORWARD -j DOCKER-FORWARD"
)

var (
	allPrograms = []string{"iptables-nft", "ip6tables-nft", "iptables-legacy", "ip6tables-legacy"}
	engineChain = []string{policyLine, userLine, engineLine}
	intactChain = []string{policyLine, userLine, establishedLine, engineLine, hookLine}
)

// loadForward replaces the filter table by the engine's chains and the lines of FORWARD.
func loadForward(ns *netnstest.NS, program string, lines []string) {
	text := "*filter\n-N DOCKER-USER\n-N DOCKER-FORWARD\n" + strings.Join(lines, "\n") + "\nCOMMIT\n"
	ns.Exec("sh", "-c", `printf %s "$1" | "$0-restore"`, program, text)
}

func wantForward(t *testing.T, ns *netnstest.NS, program string, want []string) {
	t.Helper()
	got := slices.DeleteFunc(forwardOf(ns, program), func(line string) bool { return strings.HasPrefix(line, "#") })
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("%s:\n%s", program, d)
	}
}

func wantPresent(t *testing.T, h *Hook) {
	t.Helper()
	if present, _, err := h.Present(t.Context(), 0); err != nil || !present {
		t.Fatalf("the hook is present: %t, %v", present, err)
	}
}

func TestForwardRulesSurviveIptablesSaveAndRestore(t *testing.T) {
	for _, release := range iptablestest.Releases {
		t.Run(release, func(t *testing.T) {
			dir := iptablestest.Programs(t, release)
			// Release 1.0.0 wrote its rules with the program.
			for name, before := range map[string][]string{"new rules": engineChain, "rules of 1.0.0": intactChain} {
				t.Run(name, func(t *testing.T) {
					ns := netnstest.Enter(t)
					for _, program := range allPrograms {
						loadForward(ns, program, before)
					}
					log, logged := logtest.NewNullLogger()
					h := NewHook(log, "weft")
					if _, err := h.Ensure(t.Context()); err != nil {
						t.Fatal(err)
					}
					for _, program := range allPrograms {
						ns.Exec("sh", "-ec", `saved=$("$0-save"); echo "$saved" | "$0-restore"`, filepath.Join(dir, program))
						wantForward(t, ns, program, intactChain)
					}

					wantHook(t, h, 0, true)
					for _, rule := range []acceptRule{h.rule, h.established} {
						if has, err := nftForwardOf(iptables.ProtocolIPv6).has(t.Context(), rule.xtExprs()); err != nil || !has {
							t.Errorf("%+v is in the xt form again: %t, %v", rule, has, err)
						}
					}

					h.dirs = []string{dir} // weft uninstall runs the host's programs
					if _, err := h.Remove(t.Context()); err != nil {
						t.Fatal(err)
					}
					for _, program := range allPrograms {
						wantForward(t, ns, program, engineChain)
					}
					if entry := logged.LastEntry(); entry != nil {
						t.Errorf("logged %s: %v", entry.Message, entry.Data)
					}
				})
			}
		})
	}
}

func TestNativeForwardRulesAreConvertedInOneTransaction(t *testing.T) {
	ns := netnstest.Enter(t)
	others := []string{strings.Replace(hookLine, "weft", "weft_lab", 1), strings.Replace(hookLine, "ACCEPT", "DROP", 1)}
	chain := slices.Concat(intactChain, others)
	loadForward(ns, "iptables-nft", chain)
	f, err := NewFirewall(quiet(), "weft", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	before := f.Generation(t.Context())
	h := NewHook(quiet(), "weft")
	wantPresent(t, h)
	wantPresent(t, h)
	if n := f.Generation(t.Context()) - before; n > 1 {
		t.Errorf("%d transactions", n)
	}
	wantForward(t, ns, "iptables-nft", chain)
}

func TestForwardEditStartsAgainAfterAnotherTransaction(t *testing.T) {
	ns := netnstest.Enter(t)
	loadForward(ns, "iptables-nft", []string{policyLine, hookLine})
	reloaded := false
	err := nftForwardOf(iptables.ProtocolIPv4).edit(t.Context(), func(have []kernelRule) []ruleChange {
		if reloaded {
			return nil
		}
		reloaded = true
		loadForward(ns, "iptables-nft", engineChain) // the handle now names a rule of the engine's
		return []ruleChange{{exprs: acceptRule{comment: "weft"}.xtExprs(), replaces: have[0].handle}}
	})
	if err != nil {
		t.Fatal(err)
	}
	wantForward(t, ns, "iptables-nft", engineChain)
}

func TestOnlyOwnDamagedForwardRulesAreReplacedAndRemoved(t *testing.T) {
	others := []string{
		"-A FORWARD -i wg0 -m comment --comment weft -j ACCEPT",
		"-A FORWARD -m comment --comment weft_lab -j ACCEPT",
		"-A FORWARD -m comment --comment weftish -j ACCEPT",
		"-A FORWARD -j ACCEPT",
	}
	for name, chain := range map[string][]string{
		"as restored":         {policyLine, userLine, damagedEstablishedLine, engineLine, damagedHookLine},
		"beside intact rules": slices.Concat(intactChain, []string{damagedHookLine, damagedEstablishedLine, damagedHookLine}),
	} {
		for _, program := range allPrograms {
			t.Run(name+"/"+program, func(t *testing.T) {
				ns := netnstest.Enter(t)
				h := NewHook(quiet(), "weft")
				loadForward(ns, program, slices.Concat(chain, others))
				wantPresent(t, h)
				h.PlaceEstablishedRule(t.Context())
				wantForward(t, ns, program, slices.Concat(intactChain, others))
				if got := h.Replaced(); !slices.Equal(got, []string{program}) {
					t.Errorf("replaced in %q", got)
				}

				loadForward(ns, program, slices.Concat(chain, others))
				if _, err := h.Remove(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantForward(t, ns, program, slices.Concat(engineChain, others))
			})
		}
	}
}

func TestNativeRulesListedByOldIptablesAreNotTakenForDamaged(t *testing.T) {
	dir := iptablestest.Programs(t, iptablestest.Oldest)
	ns := netnstest.Enter(t)
	loadForward(ns, "iptables-nft", intactChain)
	h := NewHook(quiet(), "weft")
	h.dirs = []string{dir}
	chains, err := h.Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(chains[0].Damaged) > 0 || chains[0].Closed {
		t.Errorf("inspected %+v", chains[0])
	}
	wantHook(t, h, 0, true)
	if got := h.Replaced(); len(got) > 0 {
		t.Errorf("replaced in %q", got)
	}
}

func TestForwardRulesKeepMarkMatchThroughNftSaveAndRestore(t *testing.T) {
	ns := netnstest.Enter(t)
	loadForward(ns, "iptables-nft", engineChain)
	wantHook(t, NewHook(quiet(), "weft"), 1, true)
	restored := ns.Exec("sh", "-ec", `saved=$(nft list ruleset); nft flush ruleset; echo "$saved" | nft -f -; nft list ruleset`)
	if strings.Count(restored, "meta mark & 0x10000000 == 0x10000000") != 2 {
		t.Errorf("restored:\n%s", restored)
	}
}
