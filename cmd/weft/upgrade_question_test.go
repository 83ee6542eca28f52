package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// terminalWithInput returns a terminal at which the user has typed a text.
func terminalWithInput(t *testing.T, text string) *os.File {
	t.Helper()
	master, tty := openTerminal(t, 80)
	t.Cleanup(func() { _ = tty.Close() })
	if _, err := master.WriteString(text); err != nil {
		t.Fatal(err)
	}
	return tty
}

func TestUpgradeFromAnEarlierReleaseNamesTheChangelogAndAsks(t *testing.T) {
	t.Parallel()
	const earlier, current = "weft 1.2.0:", "weft " + release.Version + ":"
	const bundled = current + " the bundle"
	for name, c := range map[string]struct {
		installed     string
		typed         string // Without it, there is no terminal.
		flags         []string
		asks, refuses bool
	}{
		"yes":          {installed: earlier, typed: "y\n", asks: true},
		"no":           {installed: earlier, typed: "n\n", asks: true, refuses: true},
		"only Enter":   {installed: earlier, typed: "\n", asks: true, refuses: true},
		"--yes":        {installed: earlier, typed: "n\n", flags: []string{"--yes"}},
		"no terminal":  {installed: earlier},
		"without step": {installed: current, typed: "n\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newPluginHost(t)
			h.set(c.installed, true)
			cmd := exec.Command(servetest.Program, append([]string{"upgrade", writeBundle(t, t.TempDir(), bundled)}, c.flags...)...)
			cmd.Env = servetest.Env("DOCKER_HOST=unix://" + filepath.Join(h.root, "docker.sock"))
			if c.typed != "" {
				cmd.Stdin = terminalWithInput(t, c.typed)
			}
			var out []byte
			var err error
			h.ns.Do(func() { out, err = cmd.CombinedOutput() })
			said := string(out)
			if (err != nil) != c.refuses || strings.Contains(said, "[y/N]") != c.asks {
				t.Errorf("%v: %s", err, said)
			}
			if strings.Contains(said, "steps under 1.3.0, 1.4.0") != (c.installed == earlier) {
				t.Errorf("the sections of the changelog: %s", said)
			}
			want := bundled
			if c.refuses {
				want = c.installed
			}
			h.wantRunning(want, said)
		})
	}
}
