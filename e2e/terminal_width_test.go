//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

func TestPsAndStatusOfBusyHostFitTerminal(t *testing.T) {
	harness.OnlyNightly(t, "25 containers on 6 networks")
	t.Parallel()
	e, _ := newHomeRouter(t)
	if _, err := e.AsUser(harness.Suite.Weft, "network", "create", "lan", "--lan"); err != nil {
		t.Fatal(err)
	}
	e.Must(t, "network", "create", "-d", harness.Driver, "--ipv6", "--subnet", "fd3c:91a2:77be:3::/64", "proxy")
	networks := []string{"lan", "proxy", "immich_default", "nextcloud_default", "monitoring_default", "shop_default"}
	for _, network := range networks[2:] {
		e.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, network)
	}
	e.Run(t, "mail", "--network", "shop_default", "-p", "25:25", "-p", "127.0.0.1:8080:80", "-p", "5000-5009:5000-5009/udp")
	want := []string{"mail", "25->25", "127.0.0.1:8080->80", "5000-5009->5000-5009/udp"}
	for _, network := range networks {
		for _, service := range []string{"app", "db", "redis", "machine-learning"} {
			name := strings.TrimSuffix(network, "_default") + "-" + service + "-1"
			e.Run(t, name, "--network", network)
			want = append(want, name, e.PlaceOf(t, name, network).IPAddress)
		}
	}
	for _, command := range []string{"ps", "status"} {
		for _, width := range []int{80, 120} {
			out, err := e.AsUser("script", "-qec", fmt.Sprintf("stty cols %d; %s %s", width, harness.Suite.Weft, command), "/dev/null")
			if err != nil {
				t.Fatal(err)
			}
			out = terminaltest.WithoutStatusLines(out)
			t.Logf("weft %s at %d columns:\n%s", command, width, out)
			for line := range strings.SplitSeq(out, "\r\n") {
				if len(line) > width && !strings.Contains(line, "weft address pin") { // That command is one line, to be pasted.
					t.Errorf("too long: %s", line)
				}
			}
			words := strings.Fields(strings.ReplaceAll(out, ",", ""))
			for _, word := range want {
				if !slices.Contains(words, word) {
					t.Errorf("%s is missing or cut", word)
				}
			}
		}
	}
	wantProseFitsTerminal(t, e)
}

// wantProseFitsTerminal types commands whose output has long lines. Only a command for pasting may be too wide.
func wantProseFitsTerminal(t *testing.T, e *harness.Engine) {
	t.Helper()
	for _, command := range []string{
		"doctor", "explain shop-redis-1 lan-app-1:81 --detail", "explain immich-app-1 shop-db-1:80 --detail",
		"network update shop_default -o dns=true --dry-run", "network create other -o metrics=:9793",
	} {
		// The exit code only tells whether the command has found a problem.
		out, _ := e.AsUser("script", "-qec", "stty cols 60; "+harness.Suite.Weft+" "+command, "/dev/null")
		out = terminaltest.WithoutStatusLines(out)
		t.Logf("weft %s:\n%s", command, out)
		if !strings.Contains(out, "\r\n    ") {
			t.Errorf("weft %s: no line is continued", command)
		}
		for line := range strings.SplitSeq(out, "\r\n") {
			isCommand := strings.HasPrefix(line, "+ ") || slices.Contains(remedy.Commands(line), strings.TrimSpace(line))
			if utf8.RuneCountInString(line) > 60 && !isCommand {
				t.Errorf("weft %s: too long: %s", command, line)
			}
		}
	}
}
