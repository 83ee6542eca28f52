package nft

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

const establishedLine = "-A FORWARD -m mark --mark 0x10000000/0x10000000 -m conntrack --ctstate ESTABLISHED -m comment --comment weft -j ACCEPT"

func TestEstablishedRuleSkipsOnlyDockersRules(t *testing.T) {
	rules := map[string]string{
		"user":        "-A FORWARD -j DOCKER-USER",
		"user-eth0":   "-A FORWARD -i eth0 -j DOCKER-USER",
		"isolation":   "-A FORWARD -j DOCKER-ISOLATION-STAGE-1",
		"docker0":     "-A FORWARD -i docker0 -o docker0 -j ACCEPT",
		"log":         "-A FORWARD -j LOG",
		"count":       "-A FORWARD -s 10.0.0.0/8",
		"drop":        `-A FORWARD -m comment --comment "not -j ACCEPT yet" -j DROP`,
		"ufw":         "-A FORWARD -j ufw-before-forward",
		"own":         "-A FORWARD -j DOCKER-ACCOUNTING",
		"hook":        hookLine,
		"established": establishedLine,
		"lab":         strings.Replace(establishedLine, "weft", "weft_lab", 1),
	}
	for chain, want := range map[string]placement{
		"user isolation hook ufw":                     {at: 2},
		"user established isolation hook ufw":         {copies: 1, at: 2, correct: true},
		"user lab established isolation hook":         {copies: 1, at: 2, correct: true},
		"user isolation docker0 established hook":     {copies: 1, at: 2},
		"established user isolation hook":             {copies: 1, at: 2},
		"user established established isolation hook": {copies: 2, at: 2},
		"user established log isolation hook":         {copies: 1, at: 3},
		"user count isolation hook":                   {at: 3},
		"user drop isolation hook":                    {at: 3},
		"user user-eth0 isolation hook":               {at: 3},
		"user own isolation hook":                     {at: 3},
		"established isolation hook":                  {copies: 1},
		"ufw user isolation hook":                     {at: 3},
		"user established isolation log hook":         {copies: 1},
		"user established isolation":                  {copies: 1},
		"user hook isolation":                         {correct: true},
		"hook ufw":                                    {correct: true},
		"":                                            {correct: true},
	} {
		lines := []string{"-P FORWARD DROP"}
		for name := range strings.FieldsSeq(chain) {
			lines = append(lines, rules[name])
		}
		if got := placeEstablished(lines, acceptRule{comment: "weft", established: true}.args(), acceptRule{comment: "weft"}.args()); got != want {
			t.Errorf("%s: got %+v, want %+v", chain, got, want)
		}
	}
}

func TestEstablishedRuleReturnsAboveDockersChainsWithoutRepair(t *testing.T) {
	const user, engine = "-A FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-FORWARD"
	for _, program := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(program, func(t *testing.T) {
			ns := netnstest.Enter(t)
			wantChain := func(rules ...string) {
				t.Helper()
				if d := cmp.Diff(rules, forwardOf(ns, program)[1:]); d != "" {
					t.Error(d)
				}
			}
			h := NewHook(quiet(), "weft")
			for _, chain := range []string{"DOCKER-FORWARD", "DOCKER-USER"} {
				ns.Exec(program, "-N", chain)
				ns.Exec(program, "-I", "FORWARD", "-j", chain)
			}
			wantHook(t, h, 1, true)
			wantChain(user, establishedLine, engine, hookLine)

			// The engine creates a network, and moves its jumps to the top.
			for _, chain := range []string{"DOCKER-FORWARD", "DOCKER-USER"} {
				ns.Exec(program, "-D", "FORWARD", "-j", chain)
				ns.Exec(program, "-I", "FORWARD", "-j", chain)
			}
			if present, _, err := h.Present(t.Context(), 0); err != nil || !present {
				t.Errorf("the hook is present: %t, %v", present, err)
			}
			h.PlaceEstablishedRule(t.Context())
			wantChain(user, establishedLine, engine, hookLine)

			if _, err := h.Remove(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantChain(user, engine)
		})
	}
}

func TestFailedPlacementOfEstablishedRuleIsLoggedOnceAndRetried(t *testing.T) {
	ns := netnstest.Enter(t)
	for _, chain := range []string{"DOCKER-FORWARD", "DOCKER-USER"} {
		ns.Exec("iptables-legacy", "-N", chain)
		ns.Exec("iptables-legacy", "-I", "FORWARD", "-j", chain)
	}
	log, logged := logtest.NewNullLogger()
	h := NewHook(log, "weft")
	// This iptables refuses the conntrack match until the file "loaded" exists.
	dir := t.TempDir()
	loaded := filepath.Join(dir, "loaded")
	script := fmt.Sprintf("#!/bin/sh\ncase $* in *ctstate*) [ -e %q ] || exit 2; esac\nexec %q \"$@\"\n", loaded, h.find("iptables-legacy"))
	ns.Exec("sh", "-c", `printf %s "$1" >"$2" && chmod +x "$2"`, "sh", script, filepath.Join(dir, "iptables-legacy"))
	h.dirs = append([]string{dir}, h.dirs...)

	wantHook(t, h, 1, true)
	h.PlaceEstablishedRule(t.Context())
	if n := len(logged.AllEntries()); n != 1 {
		t.Errorf("the failure is logged %d times", n)
	}

	if err := os.WriteFile(loaded, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.PlaceEstablishedRule(t.Context())
	if rules := forwardOf(ns, "iptables-legacy"); !slices.Contains(rules, establishedLine) {
		t.Errorf("the rule is still missing: %q", rules)
	}
}
