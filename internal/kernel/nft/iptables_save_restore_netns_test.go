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
						if has, err := nftForwardOf(iptables.ProtocolIPv6).has(t.Context(), rule.comment, rule.xtExprs()); err != nil || !has {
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

// reloadByNft saves the ruleset with the nft in a directory, and loads it again.
func reloadByNft(ns *netnstest.NS, dir string) {
	ns.Exec("sh", "-ec", `saved=$("$0" list ruleset); "$0" flush ruleset; echo "$saved" | "$0" -f -`, filepath.Join(dir, "nft"))
}

func TestForwardRulesSurviveNftSaveAndRestore(t *testing.T) {
	for _, release := range iptablestest.Releases {
		t.Run(release, func(t *testing.T) {
			dir := iptablestest.Programs(t, release)
			ns := netnstest.Enter(t)
			programs := []string{"iptables-nft", "ip6tables-nft"}
			for _, program := range programs {
				// iptables 1.8.7 writes the rules as release 1.1.0 did.
				loadForward(ns, filepath.Join(dir, program), intactChain)
			}
			h := NewHook(quiet(), "weft")
			wantHook(t, h, 0, true)
			h.SetOnLinkRule(t.Context(), func() bool { return true })
			want := append(slices.Clone(intactChain), "-A FORWARD "+strings.Join(h.onLink.args(), " "))

			reloadByNft(ns, dir)
			if loaded := ns.Exec("nft", "list", "ruleset"); strings.Count(loaded, "meta mark & 0x10000000 == 0x10000000") != 4 {
				t.Errorf("loaded:\n%s", loaded)
			}
			wantHook(t, h, 0, true)
			for _, program := range programs {
				wantForward(t, ns, filepath.Join(dir, program), want)
			}

			reloadByNft(ns, dir)
			if _, err := h.Remove(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, program := range programs {
				wantForward(t, ns, program, engineChain)
			}
		})
	}
}

func TestEstablishedRulesLoadedByNftDoNotHideForwardChain(t *testing.T) {
	ns := netnstest.Enter(t)
	loadForward(ns, "iptables-nft", engineChain)
	const add = "add rule ip filter FORWARD meta mark & 0x10000000 == 0x10000000 ct state established counter accept"
	ns.Exec("nft", add) // as nft 1.0.6 saves the rule of release 1.1.0
	ns.Exec("nft", add+` comment "weft_lab"`)
	wantHook(t, NewHook(quiet(), "weft"), 1, true)
	wantForward(t, ns, "iptables-nft", append(slices.Clone(intactChain), strings.Replace(establishedLine, "weft", "weft_lab", 1)))
}

func TestForeignUserDataIsNoComment(t *testing.T) {
	for _, data := range []string{"", "\x00", "\x00\xffweft", "svc:web"} {
		if got := commentIn([]byte(data)); got != "" {
			t.Errorf("%q has the comment %q", data, got)
		}
	}
}
