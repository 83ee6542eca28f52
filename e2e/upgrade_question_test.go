//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// portUnderOtherPolicy has a published port that the upgrade from the last release closes.
const portUnderOtherPolicy = `network back -o policy=closed -o allow='host -> * tcp 80'
	network a-proxy
	docker run -d --name admin --hostname admin --network a-proxy -p 8082:80 --entrypoint /probe ` + harness.Image + ` serve tcp:80
	docker network connect back admin`

// atTerminal runs the bundle's command at a terminal, and types an answer.
func (h installHost) atTerminal(line, answer string) (string, error) {
	command := fmt.Sprintf("stty cols 10000; %s %s/weft %s", h.busEnv(), harness.Suite.Bundle, line)
	return h.AsUser("sh", "-c", `echo "$0" | SHELL=/bin/sh script -qec "$1" /dev/null`, answer, command)
}

// TestUpgradeCutsNothingThatPoliciesAllow has the same note without a terminal.
func TestUpgradeAsksAtTerminalIfAStepMustComeFirst(t *testing.T) {
	t.Parallel()
	earlier := releasetest.Bundle(t, releasetest.Last)
	for name, c := range map[string]struct {
		flags, answer string
		asks          bool
	}{
		"answer": {answer: "y", asks: true},
		"flag":   {flags: " --yes", answer: "n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newInstallHost(t, nil)
			h.Must(t, "plugin", "create", harness.PluginName, earlier)
			h.Must(t, "plugin", "enable", harness.PluginName)
			newSiteUser(t, site{hosts: harness.Members{h.Engine}}).runs(portUnderOtherPolicy)
			const note, question = "before the upgrade: tcp 80 of container admin", "Upgrade now? [y/N]"
			install := "install --bin-dir " + h.Home() + "/bin"

			out, err := h.atTerminal(install+" --dry-run", "n")
			if err != nil || !strings.Contains(out, note) || strings.Contains(out, question) {
				t.Fatalf("the dry run: %v\n%s", err, out)
			}
			for _, line := range []string{install, "upgrade " + harness.Suite.Bundle} {
				out, err := h.atTerminal(line, "n")
				if err == nil || !strings.Contains(out, question) || !strings.Contains(out, "nothing was changed") || strings.Contains(out, "\n+ ") {
					t.Fatalf("weft %s, answered with no: %v\n%s", line, err, out)
				}
			}
			h.Sees(t, h.LAN.Client, harness.Host4+":8082", "admin")

			h.Must(t, "plugin", "disable", "--force", harness.PluginName)
			out, err = h.atTerminal(install, "n")
			if err == nil || !strings.Contains(out, question) || !strings.Contains(out, "the plugin is disabled") {
				t.Fatalf("with a plugin that cannot tell its policies: %v\n%s", err, out)
			}
			h.Must(t, "plugin", "enable", harness.PluginName)

			out, err = h.atTerminal(install+c.flags, c.answer)
			t.Log(out)
			if err != nil || !strings.Contains(out, note) || strings.Contains(out, question) != c.asks {
				t.Fatalf("the upgrade: %v", err)
			}
			awaitClosed(t, h.LAN.Client, harness.Host4+":8082")
		})
	}
}
