//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
)

// pasteAdvice types the commands that weft has printed on a host.
func pasteAdvice(t *testing.T, e *harness.Engine, text string) {
	t.Helper()
	t.Log(text)
	commands := remedy.Commands(strings.TrimSpace(text))
	if len(commands) == 0 {
		t.Fatal("that has no command")
	}
	for _, command := range commands {
		runScript(t, e, strings.ReplaceAll(strings.TrimPrefix(command, "sudo "), "--undo", "--undo --yes"))
	}
}

func TestUninstallAdviceRemovesLANAndLeavesCluster(t *testing.T) {
	harness.OnlyNightly(t, "three hosts, of which two remove weft")
	t.Parallel()
	all := harness.NewMembers(t, 3)
	staying, advised, hasty := all[0], all[1], all[2]
	for _, e := range all {
		e.InstallPlugin(t, "UNDERLAY=lan0")
		e.WaitPlugin(t)
		writeLauncher(t, filepath.Join(e.Home(), "weft"), []string{harness.Suite.Weft})
	}
	token := strings.Fields(weftSays(t, staying, "cluster token", "JOIN="))[0]
	for _, e := range all[1:] {
		weftSays(t, e, "cluster join "+token, "Joined")
	}
	awaitOverlay(t, advised, "blue")
	advised.LAN.DHCPHost(t)
	runScript(t, advised, "weft network create lan --lan -o parent=lan0; weft network create apps")
	advised.Run(t, "web", "--network", "lan")
	advised.Run(t, "app", "--network", "apps")

	pasteAdvice(t, advised, runScript(t, advised, "! weft uninstall --all 2>&1"))
	if out := runScript(t, advised, "weft uninstall --all 2>&1"); strings.Contains(out, "cluster") {
		t.Errorf("a host that has left got advice:\n%s", out)
	}
	awaitPeerRemoved(t, staying, advised)
	if running := advised.Must(t, "ps", "--format", "{{.Names}}"); running != "app" {
		t.Errorf("these containers run: %s; want the one whose network can move back", running)
	}

	awaitPeerRemoved(t, hasty, advised)
	_, advice, _ := strings.Cut(runScript(t, hasty, "weft uninstall --all 2>&1"), "The cluster still expects this host")
	advice, _, _ = strings.Cut(advice, "\n")
	staying.AwaitPeerState(t, hasty.Name, "unreachable")
	pasteAdvice(t, staying, advice)
	awaitPeerRemoved(t, staying, hasty)
}
