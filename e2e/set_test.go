//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

// TestSetAndJoinApplyOrGoBack configures two hosts with `weft set` and `weft cluster join`.
func TestSetAndJoinApplyOrGoBack(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	one, two := all[0], all[1]
	weft := func(e *harness.Engine, args ...string) (string, error) {
		return e.AsUser(append([]string{harness.Suite.Weft}, args...)...)
	}
	says := func(e *harness.Engine, want string, args ...string) string {
		t.Helper()
		out, err := weft(e, args...)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("weft %q: %v, want %q:\n%s", args, err, want, out)
		}
		return out
	}
	refuses := func(e *harness.Engine, want string, args ...string) {
		t.Helper()
		before := e.Settings(t)
		if _, err := weft(e, args...); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("weft %q: %v, want %q", args, err, want)
		}
		if after := e.Settings(t); after != before {
			t.Errorf("weft %q changed %s to %s", args, before, after)
		}
		says(e, "already runs", "set", "UNDERLAY=lan0")
	}

	one.InstallPlugin(t, "SCOPE=wrong")
	says(one, "SECRET=***", "set", "SCOPE=", "UNDERLAY=lan0", "SECRET="+harness.Secret)
	two.CreatePlugin(t)
	says(two, "+ docker plugin enable", "set", "UNDERLAY=lan0")
	says(two, "GRACE=1m", "set", "--dry-run", "GRACE=1m")
	if list := says(two, "\nGRACE=\n", "set"); !regexp.MustCompile(`^([\w.]+=\S*\n)+$`).MatchString(list) {
		t.Errorf("a script reads more than KEY=VALUE:\n%s", list)
	}
	onTerminal, err := two.AsUser("script", "-qec", harness.Suite.Weft+" set", "/dev/null")
	onTerminal = terminaltest.WithoutStatusLines(onTerminal)
	if err != nil || !strings.Contains(onTerminal, "default: 10m\r\nGRACE=\r\n") {
		t.Errorf("a terminal shows no default: %v\n%s", err, onTerminal)
	}
	weftSays(t, two, "set METRICS=:9793", "http://127.0.0.1:9793/metrics")
	if out := says(two, "", "set", "METRICS=:9793"); out != "The plugin already runs with these settings.\n" {
		t.Errorf("a script reads %q", out)
	}

	one.WeftNetwork(t, "net1")
	refuses(one, "exit status 2", "set", "LOG_LEVEL=loud")
	refuses(one, "no such interface", "set", "UNDERLAY=lna0")
	refuses(one, "the plugin does not start", "set", "INSTANCE=other")
	one.Must(t, "network", "rm", "net1")

	token := says(one, "JOIN=", "cluster", "token")
	_, peers, _ := strings.Cut(token, "@")
	refuses(one, "from this host", "cluster", "join", token)
	refuses(two, "refuses the token", "cluster", "join", strings.Repeat("0", 64)+"@"+peers)
	refuses(two, "no such interface", "cluster", "join", token, "UNDERLAY=lna0")
	says(two, "Joined host1. Next", "cluster", "join", token)
	says(two, "Already joined host1", "cluster", "join", token)
	cutInPort := token[:strings.Index(token, ":7947")+len(":79")]
	refuses(two, ":79", "cluster", "join", cutInPort)
	says(two, "\nJOIN=***\n", "set")
}
