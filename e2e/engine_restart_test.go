//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// threeContainers starts the containers of the restart tests: one that restarts by itself, one that
// the test restarts, and a port for each.
func threeContainers(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.Run(t, "always", "--network", "net1", "--restart", "always", "-p", "8080:80", "-p", "8053:53/udp")
	e.Run(t, "again", "--network", "net1", "-p", "8081:80")
	e.Run(t, "fixed", "--network", "net1", "--restart", "always", "--ip", "10.201.0.77", "-p", "8082:80/tcp")
}

// checkThree checks that the containers of threeContainers are reachable, by their ports and by name.
func checkThree(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
	e.Sees(t, e.LAN.Client, "["+harness.Host6+"]:8080", harness.Client6)
	e.Sees(t, e.LAN.Client, harness.Host4+":8082", harness.Client4)
	e.Sees(t, e.Machine, "10.201.0.77:80", "fixed")
	c, err := e.In("always", "/probe", "dial", "-wait", harness.Patience(), "tcp", "fixed:80")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := harness.Output(c); err != nil || !strings.Contains(out, `"fixed"`) {
		t.Errorf("always to fixed by name: %s %v", out, err)
	}
	if out := e.Must(t, "ps", "-q", "--filter", "name=again"); out == "" {
		e.Must(t, "start", "again")
	}
	e.Sees(t, e.LAN.Client, harness.Host4+":8081", harness.Client4)
	e.CheckAgrees(t)
}

// TestContainersReturnAfterEngineRestartOrReboot stops the engine in every way that can happen on a host. The
// containers must come back each time.
func TestContainersReturnAfterEngineRestartOrReboot(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	threeContainers(t, e)
	checkThree(t, e)
	kill := func(t *testing.T) {
		t.Helper()
		e.Kill(t)
		if e.Config["live-restore"] == true {
			e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4)
		}
		e.Start(t)
		e.WaitPlugin(t)
		checkThree(t, e)
	}
	// The plugin names its database of endpoints after the boot ID.
	runDatabase := func(t *testing.T) string {
		t.Helper()
		e.WaitPlugin(t)
		files, err := filepath.Glob(filepath.Join(e.State(t), "run-*.db"))
		if err != nil || len(files) != 1 {
			t.Fatalf("the database of this boot: %v, %v", files, err)
		}
		return files[0]
	}
	withNewBootID := func(boot func(testing.TB)) func(*testing.T) {
		return func(t *testing.T) {
			t.Helper()
			before := runDatabase(t)
			e.Config["live-restore"] = false
			boot(t)
			if runDatabase(t) == before {
				t.Errorf("the plugin has not noticed the boot: it still uses %s", before)
			}
		}
	}
	cutPower := func(tb testing.TB) {
		tb.Helper()
		e.CutPower(tb)
	}
	for _, x := range []struct {
		name string
		run  func(t *testing.T)
	}{
		{"engine killed", func(t *testing.T) {
			t.Helper()
			kill(t)
			e.Must(t, "restart", "always")
		}},
		// The engine stops every container in order, then the plugin.
		{"engine stopped", func(t *testing.T) {
			t.Helper()
			e.Stop(t)
			for _, l := range e.Links(t) {
				if strings.HasPrefix(l.Name, "wfv") {
					t.Errorf("the engine stopped every container, but link %s is there", l.Name)
				}
			}
			e.Config["live-restore"] = true
			e.Start(t)
		}},
		{"engine killed with live-restore", func(t *testing.T) {
			t.Helper()
			s := harness.StartStream(t, e.LAN.Client, harness.Host4+":8080")
			flow := harness.StartFlow(t, e.LAN.Client, harness.Host4+":8053")
			kill(t)
			flow.CheckNoLoss(t)
			s.Finish(t, "engine killed with live-restore")
			e.Must(t, "restart", "always")
		}},
		// After a reboot, links, processes and nftables tables are gone, and only files remain.
		{"power cut", withNewBootID(cutPower)},
		{"clean reboot", withNewBootID(e.Reboot)},
	} {
		if !t.Run(x.name, func(t *testing.T) {
			x.run(t)
			e.WaitPlugin(t)
			checkThree(t, e)
		}) {
			return // The remaining cases would fail for the same reason.
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}
