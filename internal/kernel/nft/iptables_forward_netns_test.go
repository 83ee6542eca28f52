package nft

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coreos/go-iptables/iptables"
	"github.com/google/go-cmp/cmp"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

const hookLine = "-A FORWARD -m mark --mark 0x10000000/0x10000000 -m comment --comment weft -j ACCEPT"

// forwardOf returns the rules of a FORWARD chain.
func forwardOf(ns *netnstest.NS, program string) []string {
	return strings.Split(strings.TrimSpace(ns.Exec(program, "-S", "FORWARD")), "\n")
}

func TestForwardRuleIsPlacedAfterDockerChains(t *testing.T) {
	const ours = hookLine
	engine := []string{
		"-P FORWARD DROP", "-A FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-ISOLATION-STAGE-1",
		"-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", "-A FORWARD -o docker0 -j DOCKER",
	}
	with := func(lines []string, at int) []string { return slices.Insert(slices.Clone(lines), at, ours) }
	for _, tt := range []struct {
		name    string
		lines   []string
		place   int
		correct bool
	}{
		{"empty, open", []string{"-P FORWARD ACCEPT"}, 0, true},
		{"empty, open, ours", []string{"-P FORWARD ACCEPT", ours}, 0, false},
		{"closed", []string{"-P FORWARD DROP"}, 1, false},
		{"closed, ours", []string{"-P FORWARD DROP", ours}, 1, true},
		{"closed, ours twice", []string{"-P FORWARD DROP", ours, ours}, 1, false},
		{"nothing that drops", []string{"-P FORWARD ACCEPT", "-A FORWARD -i eth0 -j ACCEPT", "-A FORWARD -j LOG", "-A FORWARD -s 10.0.0.0/8"}, 0, true},
		{"a drop", []string{"-P FORWARD ACCEPT", "-A FORWARD -i eth0 -j DROP"}, 1, false},
		{"a chain", []string{"-P FORWARD ACCEPT", "-A FORWARD -g ufw-before-forward"}, 1, false},
		{"ours after a drop", []string{"-P FORWARD ACCEPT", "-A FORWARD -i eth0 -j REJECT", ours}, 1, false},
		{"engine", engine, 3, false},
		{"engine, ours before", with(engine, 1), 3, false},
		{"engine, ours before it keeps its networks apart", with(engine, 2), 3, false},
		{"engine, ours after", with(engine, 3), 3, true},
		{"engine, ours further down", with(engine, 4), 3, true},
		{"engine, ours last", with(engine, 5), 3, true},
		{"engine, ours behind a stranger", with(append(slices.Clone(engine), "-A FORWARD -j REJECT"), 6), 3, false},
		{"engine behind a stranger", slices.Insert(slices.Clone(engine), 2, "-A FORWARD -j REJECT"), 2, false},
		{"engine 28", []string{"-P FORWARD DROP", "-A FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-FORWARD"}, 3, false},
		{"user chain by condition", []string{"-P FORWARD DROP", "-A FORWARD -i eth0 -j DOCKER-USER"}, 1, false},
		{"quoted", []string{"-P FORWARD DROP", strings.Replace(ours, "weft", `"weft"`, 1)}, 1, true},
		{"not ours", []string{"-P FORWARD DROP", ours + " -s 10.0.0.0/8"}, 1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var c forwardChain
			c.read(tt.lines, acceptRule{comment: "weft"}.args())
			if c.place != tt.place || c.correct() != tt.correct {
				t.Errorf("place %d, right %t; want %d, %t (%+v)", c.place, c.correct(), tt.place, tt.correct, c)
			}
		})
	}
}

// wantHook calls Ensure and checks the result. A second call must change nothing.
func wantHook(t *testing.T, h *Hook, wantChanged int, wantPresent bool) {
	t.Helper()
	changed, err := h.Ensure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if len(changed) != wantChanged {
		t.Errorf("changed %q, want %d lines", changed, wantChanged)
	}
	if changed, err = h.Ensure(t.Context()); err != nil || len(changed) != 0 {
		t.Errorf("the second time: changed %q, error %v", changed, err)
	}
	if got, _, err := h.Present(t.Context(), 0); err != nil || got != wantPresent {
		t.Errorf("present: %t, %v, want %t", got, err, wantPresent)
	}
}

func TestForwardRuleIsAddedOnlyWhereNeeded(t *testing.T) {
	ns := netnstest.Enter(t)
	h := NewHook(quiet(), "weft")

	// If no program filters forwarded packets, the hook has nothing to do, and creates no iptables table.
	wantHook(t, h, 0, false)
	if _, needless, err := h.Present(t.Context(), 0); err != nil || !needless {
		t.Errorf("nothing drops, and the rule is needless: %t, %v", needless, err)
	}
	if out := ns.Exec("nft", "list", "ruleset"); out != "" {
		t.Errorf("looking made a table:\n%s", out)
	}
	for _, f := range []string{"ip_tables_names", "ip6_tables_names"} { // these files are missing until the legacy module is loaded
		if made, err := lists("/proc/thread-self/net/"+f, "filter"); made || err != nil {
			t.Errorf("%s has the table filter: %t, %v", f, made, err)
		}
	}

	// Set the policy DROP in each of the four FORWARD chains in turn.
	programs := []string{"iptables-nft", "ip6tables-nft", "iptables-legacy", "ip6tables-legacy"}
	for _, p := range programs {
		ns.Exec(p, "-P", "FORWARD", "DROP")
		if ok, _, err := h.Present(t.Context(), 0); err != nil || ok {
			t.Errorf("%s closed: present %t, %v", p, ok, err)
		}
		wantHook(t, h, 1, true)
		if d := cmp.Diff([]string{"-P FORWARD DROP", hookLine}, forwardOf(ns, p)); d != "" {
			t.Errorf("%s:\n%s", p, d)
		}
	}
	// Another program flushes each FORWARD chain in turn.
	for _, p := range programs {
		ns.Exec(p, "-F", "FORWARD")
		wantHook(t, h, 1, true)
	}
	// weft's rule precedes the engine's jump, as if inserted by a release that did not look for the engine's chains.
	ns.Exec("iptables-nft", "-N", "DOCKER-USER")
	ns.Exec("iptables-nft", "-A", "FORWARD", "-j", "DOCKER-USER")
	wantHook(t, h, 1, true)
	if got := forwardOf(ns, "iptables-nft"); !slices.Equal(got[max(0, len(got)-2):], []string{"-A FORWARD -j DOCKER-USER", hookLine}) {
		t.Errorf("%q", got)
	}
	// The hook is no longer needed.
	ns.Exec("iptables-legacy", "-P", "FORWARD", "ACCEPT")
	if _, needless, err := h.Present(t.Context(), 0); err != nil || needless {
		t.Errorf("a rule is left over, and needless: %t, %v", needless, err)
	}
	wantHook(t, h, 1, true)
	if d := cmp.Diff([]string{"-P FORWARD ACCEPT"}, forwardOf(ns, "iptables-legacy")); d != "" {
		t.Error(d)
	}
	// Remove deletes weft's rules, and no others.
	ns.Exec("iptables-nft", "-A", "FORWARD", "-i", "eth0", "-m", "comment", "--comment", "weft", "-j", "ACCEPT")
	ns.Exec("ip6tables-nft", append([]string{"-A", "FORWARD"}, acceptRule{comment: "weft"}.args()...)...) // add a second copy of weft's rule
	for range 2 {
		if _, err := h.Remove(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range programs {
		if got := strings.Join(forwardOf(ns, p), "\n"); strings.Contains(got, "mark") || (p == "iptables-nft") != strings.Contains(got, "weft") {
			t.Errorf("%s after remove:\n%s", p, got)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := h.Ensure(ctx); err == nil {
		t.Error("a cancelled call succeeded")
	}
}

func TestMissingIptablesIsLoggedOnce(t *testing.T) {
	netnstest.Enter(t)
	log, logged := test.NewNullLogger()
	h := NewHook(log, "weft")
	h.dirs = []string{t.TempDir()}
	t.Setenv("PATH", h.dirs[0])
	wantHook(t, h, 0, false)
	if _, err := h.Remove(t.Context()); err != nil {
		t.Error(err)
	}
	if n := len(logged.AllEntries()); n != 2 || logged.LastEntry().Level.String() != "warning" {
		t.Errorf("%d log entries, want a warning for each family", n)
	}
}

// If a program's name shows no iptables variant, the name of its symlink target decides.
func TestIptablesVariantIsDetectedBySymlink(t *testing.T) {
	for _, tt := range []struct{ target, variant string }{{"xtables-nft-multi", "nft"}, {"xtables-legacy-multi", "legacy"}} {
		t.Run(tt.variant, func(t *testing.T) {
			ns := netnstest.Enter(t)
			dir := t.TempDir()
			for _, p := range []string{"iptables", "ip6tables"} {
				if err := os.Symlink(filepath.Join("/usr/sbin", tt.target), filepath.Join(dir, p)); err != nil {
					t.Fatal(err)
				}
			}
			h := NewHook(quiet(), "weft")
			h.dirs = []string{dir}
			t.Setenv("PATH", dir)
			wantHook(t, h, 0, false)
			ns.Exec("/usr/sbin/iptables-"+tt.variant, "-P", "FORWARD", "DROP")
			wantHook(t, h, 1, true)
			ns.Exec("/usr/sbin/iptables-"+tt.variant, append([]string{"-C", "FORWARD"}, acceptRule{comment: "weft"}.args()...)...)
		})
	}
}

// BenchmarkHook measures what checking the FORWARD chains costs a reconciliation that has nothing to do.
func BenchmarkHook(b *testing.B) {
	ns := netnstest.Enter(b)
	h := NewHook(quiet(), "weft")
	ns.Exec("iptables-nft", "-P", "FORWARD", "DROP")
	for range b.N {
		if _, err := h.Ensure(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// While no table changes, checking for the rule runs no program, except for legacy tables, which have no generation.
func TestForwardRuleCheckIsCachedByGeneration(t *testing.T) {
	ns := netnstest.Enter(t)
	h := NewHook(quiet(), "weft")
	f, err := NewFirewall(quiet(), "weft", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	present := func(want bool) {
		t.Helper()
		if got, _, err := h.Present(t.Context(), f.Generation(t.Context())); err != nil || got != want {
			t.Errorf("present: %t, %v, want %t", got, err, want)
		}
	}
	ns.Exec("iptables-nft", "-P", "FORWARD", "DROP")
	wantHook(t, h, 1, true)
	present(true)
	programs := h.tools
	h.tools, h.dirs = nil, nil // running a program would panic
	present(true)
	h.tools, h.dirs = programs, []string{"/usr/sbin", "/sbin"}
	ns.Exec("iptables-nft", "-F", "FORWARD")
	present(false)
	wantHook(t, h, 1, true)
	ns.Exec("iptables-legacy", "-P", "FORWARD", "ACCEPT")
	present(true)
	ns.Exec("iptables-legacy", "-P", "FORWARD", "DROP")
	present(false)
}

func TestForwardRuleCheckIsNotCachedAfterReadError(t *testing.T) {
	ns := netnstest.Enter(t)
	h := NewHook(quiet(), "weft")
	ns.Exec("ip6tables-nft", "-P", "FORWARD", "DROP")
	ns.Exec("iptables-nft", "-P", "FORWARD", "DROP")
	wantHook(t, h, 2, true)
	ns.Exec("iptables-nft", "-F", "FORWARD")
	dir := t.TempDir()
	const failsToList = "#!/bin/sh\n[ \"$1\" = --version ] && echo 'iptables v1.8.9 (nf_tables)' && exit\nexit 1\n"
	if err := os.WriteFile(filepath.Join(dir, "iptables-nft"), []byte(failsToList), 0o700); err != nil {
		t.Fatal(err)
	}
	dirs := h.dirs
	h.dirs, h.tools = append([]string{dir}, dirs...), map[string]*iptables.IPTables{}
	if _, _, err := h.Present(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	h.dirs, h.tools = dirs, map[string]*iptables.IPTables{}
	if exists, _, err := h.Present(t.Context(), 7); err != nil || exists {
		t.Errorf("present %t, %v, although the rule is missing", exists, err)
	}
}
