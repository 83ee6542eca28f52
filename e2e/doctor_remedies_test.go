//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func setInterfaceDown(t *testing.T, e *harness.Engine, container string) {
	t.Helper()
	pid := e.Must(t, "inspect", "-f", "{{.State.Pid}}", container)
	hostShell(t, e, "nsenter -n -t "+pid+" ip link set eth0 down")
}

func TestDoctorRemediesSuitTasksAndAutoRemovedContainers(t *testing.T) {
	harness.OnlyNightly(t, "a swarm")
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "shop")
	e.Run(t, "job", "--network", "shop", "--rm")
	setInterfaceDown(t, e, "job")
	if got := doctorRemedies(t, e)["container-cut-off"]; !strings.HasPrefix(got, "save your data with docker cp before you restart job") {
		t.Errorf("remedy for a container with --rm: %q", got)
	}
	e.Must(t, "restart", "job")
	wantRemedy(t, e, "container-cut-off", "")
	e.Must(t, "rm", "-f", "job")
	e.Must(t, "network", "rm", "shop")

	e.InitSwarm(t)
	e.Must(t, "network", "create", "-d", harness.Driver, "--scope", "swarm", "green")
	e.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", "web", "--network", "green", harness.Image)
	all := harness.Members{e}
	old := all.Tasks(t, "web", "green")[0].Container
	setInterfaceDown(t, e, old)
	wantRemedy(t, e, "container-cut-off", "docker service update --force web")
	e.Must(t, "service", "update", "--force", "web")
	if all.Tasks(t, "web", "green")[0].Container == old {
		t.Error("the swarm has not replaced the task")
	}
	if out := hostShell(t, e, "$weft doctor"); strings.Contains(out, " web") {
		t.Errorf("doctor still names the service:\n%s", out)
	}
	e.Must(t, "service", "rm", "web")
	all.Disband(t)
}

func TestDoctorNamesContainersThatAreDownByTheirOwnFault(t *testing.T) {
	harness.OnlyNightly(t, "an engine for crashing containers")
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "shop")
	e.Run(t, "resting", "--network", "shop", "--restart", "on-failure:1")
	e.Must(t, "kill", "resting")
	e.Refuses(t, []string{"/missing"}, "run", "-d", "--name", "broken", "--network", "shop", "--restart", "always", harness.Image, "/missing")
	for name, policy := range map[string]string{"looping": "always", "exhausted": "on-failure:1"} {
		e.Must(t, "run", "-d", "--name", name, "--network", "shop", "--restart", policy, harness.Image, "/probe", "no-such-command")
	}
	for _, advice := range []string{"docker start broken", "docker logs looping", "docker start exhausted"} {
		waittest.Until(t, "the advice "+advice, func() bool { return strings.Contains(hostShell(t, e, "$weft doctor || true"), advice) })
	}
	e.Must(t, "stop", "looping")
	e.Must(t, "update", "--restart", "no", "broken", "exhausted")
	wantRemedy(t, e, "start-failed", "")
}
