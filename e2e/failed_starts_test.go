//go:build e2e

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
)

// followDoctor runs the docker command that weft doctor advises in a finding about a container.
func followDoctor(t *testing.T, e *harness.Engine, code, container string) {
	t.Helper()
	doctor := e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "doctor", "--json", "--socket", e.State(t)+"/admin.sock")
	out, _ := doctor.Output() // The exit code may report a missing kernel feature.
	var report struct {
		Findings []struct{ Code, Subject, Do string }
	}
	if err := json.Unmarshal(out, &report); err != nil {
		t.Fatalf("weft doctor: %v\n%s", err, out)
	}
	for _, f := range report.Findings {
		if f.Code == code && f.Subject == "container "+container {
			e.Must(t, strings.Fields(strings.TrimPrefix(remedy.Commands(f.Do)[0], "docker "))...)
			return
		}
	}
	t.Fatalf("weft doctor does not report %s for %s:\n%s", code, container, out)
}

func TestContainerKeepsItsNetworksWhenItsPortIsTaken(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "a")
	e.WeftNetwork(t, "b")
	e.Run(t, "holder", "--network", "a", "-p", "8080:80")
	if err := e.TryRun("web", "--network", "b", "-p", "8080:80", "--restart", "always"); err == nil {
		t.Fatal("two containers have one port")
	}
	e.Must(t, "rm", "-f", "holder")
	followDoctor(t, e, "start-failed", "web")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")

	// Without a network, the container looks as it does after a start that failed at Join.
	e.Must(t, "network", "disconnect", "b", "web")
	followDoctor(t, e, "container-detached", "web")

	// The container's own port is no obstacle on a second network, whatever its name is by then.
	e.Must(t, "rename", "web", "shop")
	e.Must(t, "network", "connect", "a", "shop")
	e.Must(t, "restart", "shop")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")
}
