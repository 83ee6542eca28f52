//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestErrorsNameNetworksAndContainers also shows that the engine serves its lists while it waits for the plugin.
func TestErrorsNameNetworksAndContainers(t *testing.T) {
	t.Parallel()
	const subnet, address = "10.201.0.0/24", "10.201.0.9"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	e.WeftNetwork(t, "shop", "--subnet", subnet)
	e.Run(t, "web", "--network", "shop", "--ip", address, "-p", "8080:80")

	// A busy engine may miss the plugin's time limit for names, so each command is repeated.
	failsWith := func(want string, command func() error) {
		t.Helper()
		waittest.For(t, "an error with "+want, func() error {
			if got := fmt.Sprint(command()); !strings.Contains(got, want) {
				return fmt.Errorf("got %s", got)
			}
			return nil
		})
	}
	second := func(args ...string) error {
		defer e.Must(t, "rm", "-f", "second")
		return e.TryRun("second", append([]string{"--network", "shop"}, args...)...)
	}
	failsWith("container web has it", func() error { return second("--ip", address) })
	failsWith("published for container web at "+address+":80", func() error { return second("-p", "8080:80") })
	failsWith("network shop", func() error {
		_, err := e.Docker("network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--subnet", subnet, "again")
		return err
	})
	failsWith("container web has it", func() error {
		_, err := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft,
			"address", "release", address, "--socket", e.State(t)+"/admin.sock"))
		return err
	})
}
