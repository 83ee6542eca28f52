//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/release"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// manualSwarm is a swarm that is set up with the commands of docs/swarm.md. The leader has its plugin from a bundle,
// and the worker from a registry.
type manualSwarm struct {
	leader, worker *harness.Engine
	image          string // the plugin in the worker's registry
}

func TestSwarmNodesInstallAndDoctorFindsTheirFaults(t *testing.T) {
	t.Parallel()
	harness.NeedPlugin(t)
	all := harness.NewMembers(t, 2)
	for _, e := range all {
		e.Must(t, "plugin", "rm", harness.PluginName) // The engine's prepared data root has it.
		e.Plugin = "weft-swarm"
	}
	s := manualSwarm{leader: all[0], worker: all[1]}
	s.image = startRegistry(t, s.worker.Machine, "127.0.0.1:5000") + "/weft:" + release.Version
	step := func(name string, test func(*testing.T)) {
		if !t.Run(name, test) {
			t.FailNow()
		}
	}
	step("install from a bundle", s.installFromBundle)
	step("install from a registry", s.installFromRegistry)
	step("commands find the plugin", s.commandsFindPlugin)

	s.leader.InitSwarm(t)
	s.worker.JoinSwarm(t, s.leader, "worker")
	runScript(t, s.leader, harness.CodeBlock(t, "../docs/swarm.md", "--subnet 10.45.0.0/16"))
	step("the leader's plugin is disabled", s.leaderPluginDisabled)
	step("an upgrade resets the socket", s.upgradeResetsSocket)
	step("misspelt options", s.misspeltOptions)

	all.Empty(t)
	removeSoon(t, s.leader, "own")
	removeSoon(t, s.leader, "green")
	for _, e := range all {
		e.CheckClean(t)
	}
	s.worker.Must(t, "swarm", "leave")
	s.leader.Must(t, "swarm", "leave", "--force")
}

func (s manualSwarm) installFromBundle(t *testing.T) {
	t.Helper()
	h := installHost{s.leader}
	install := h.busEnv() + " " + filepath.Join(harness.Suite.Bundle, "weft") + " install --swarm"
	atTerminal := "script -qec 'stty cols 10000; " + install + "' /dev/null"
	for _, c := range []struct {
		script        string
		asks, granted bool
	}{
		{script: "echo y | " + install},
		{script: "echo | " + atTerminal, asks: true},
		{script: "echo y | " + atTerminal, asks: true, granted: true},
		{script: "echo n | " + atTerminal, granted: true},
	} {
		out := terminaltest.WithoutStatusLines(runScript(t, s.leader, c.script))
		asks := strings.Contains(out, "[y/N]")
		granted := strings.Contains(h.Settings(t), h.Socket())
		warns := strings.Contains(out, "lacks Docker's socket")
		if asks != c.asks || granted != c.granted || warns == granted || !strings.Contains(out, "TCP 7948") {
			t.Fatalf("%+v: the settings are %s after:\n%s", c, h.Settings(t), out)
		}
	}
	h.prints(t, "install --swarm --docker-socket", "nothing is changed")
	h.prints(t, "install --swarm SCOPE=local", "exit status 2")
	h.prints(t, "install --swarm --plugin second", "exit status 2: weft: --swarm: this node has the plugin weft-swarm")
	h.prints(t, "uninstall --all", "exit status 2")
}

func (s manualSwarm) installFromRegistry(t *testing.T) {
	t.Helper()
	pushPlugin(t, s.worker, s.image, harness.Suite.Bundle)
	local := strings.NewReplacer("REGISTRY/weft:"+release.Version, s.image, "/var/run/docker.sock", s.worker.Socket())
	runScript(t, s.worker, local.Replace(harness.CodeBlock(t, "../docs/swarm.md", "docker plugin install")))
	// The page refers to the lines of install.md that copy the command, with the other plugin's name.
	const first = "root=$(docker info"
	_, rest, _ := strings.Cut(harness.CodeBlock(t, "../docs/install.md", "rootfs/weft\" /usr/local/bin/weft"), first)
	runScript(t, s.worker, first+strings.Replace(rest, " weft)", " weft-swarm)", 1))
	s.worker.WaitPlugin(t)
}

func (s manualSwarm) commandsFindPlugin(t *testing.T) {
	t.Helper()
	for command, want := range map[string]string{
		"set":                          "SCOPE=global",
		"status":                       "instance global",
		"status --instance weft-swarm": "instance global",
		"network create lan --lan":     "install --plugin weft",
	} {
		out, err := runInstalled(s.worker, strings.Fields(command)...)
		if !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("weft %s: %v, want %q:\n%s", command, err, want, out)
		}
	}
}

// With Docker's IPAM, a task starts meanwhile. With weft's, it starts after the command of weft doctor.
func (s manualSwarm) leaderPluginDisabled(t *testing.T) {
	t.Helper()
	s.leader.Must(t, "network", "create", "-d", "weft-swarm:latest", "--ipam-driver", "weft-swarm:latest", "own")
	s.serviceOnWorker(t, "late", "own")
	running := harness.Members{s.worker}.Tasks(t, "late", "own")[0]
	s.leader.Must(t, "plugin", "disable", "-f", "weft-swarm")

	s.serviceOnWorker(t, "early", "green")
	harness.Members{s.worker}.Tasks(t, "early", "green")
	s.leader.Must(t, "service", "scale", "--detach", "late=2")
	waittest.Until(t, "the leader gives up", func() bool {
		log, err := os.ReadFile(s.leader.Log())
		return err == nil && strings.Contains(string(log), "failed to allocate network IP for task")
	})
	s.leader.Must(t, "plugin", "enable", "weft-swarm")
	s.leader.WaitPlugin(t)

	_, retry, _ := strings.Cut(awaitDoctorAdvice(t, s.leader, "tasks-unallocated", "service late"), ": ")
	runScript(t, s.leader, retry)
	waittest.Until(t, "the second task runs beside the first", func() bool {
		ids := s.worker.Must(t, "ps", "-q", "--no-trunc", "--filter", "name=late")
		return len(strings.Fields(ids)) == 2 && strings.Contains(ids, running.Container)
	})
	s.leader.Must(t, "service", "rm", "early", "late")
}

func (s manualSwarm) upgradeResetsSocket(t *testing.T) {
	t.Helper()
	harness.Members{s.worker}.Empty(t)
	s.leader.GlobalService(t, "web", "name=green,driver-opt=ip=10.45.9.10", "--endpoint-mode", "vip")
	client := harness.Members{s.leader, s.worker}.Tasks(t, "web", "green")[0].Container
	awaitBothTasks := func() {
		for _, e := range []*harness.Engine{s.leader, s.worker} {
			waittest.Until(t, "web leads to "+e.Name, func() bool {
				name, err := s.leader.Answers(client, "web")
				return err == nil && name == e.Name
			})
		}
	}
	awaitBothTasks()
	s.leader.Finds(t, client, "10.45.9.10")
	s.worker.Allow("restored: ", 0, 12, "the node's task leaves the service's address with the socket, and returns with it")
	s.worker.Must(t, "plugin", "disable", "-f", "weft-swarm")
	s.worker.Must(t, "plugin", "upgrade", "--grant-all-permissions", "weft-swarm", s.image)
	s.worker.Must(t, "plugin", "enable", "weft-swarm")
	_, grant, _ := strings.Cut(awaitDoctorAdvice(t, s.worker, "tasks-unserved", "web: engine.source"), "controls the host: ")
	runScript(t, s.worker, grant)
	awaitBothTasks()
	if out, _ := runInstalled(s.worker, "doctor"); strings.Contains(out, "engine.source") {
		t.Errorf("weft doctor, after its own command:\n%s", out)
	}
	s.leader.Must(t, "service", "rm", "web")
}

func (s manualSwarm) misspeltOptions(t *testing.T) {
	t.Helper()
	s.leader.Must(t, "network", "create", "-d", "weft-swarm:latest", "-o", "encrypter=true", "red")
	awaitDoctorAdvice(t, s.leader, "network-refused", "did you mean 'encrypted'")
	s.leader.Must(t, "network", "create", "-d", "weft-swarm:latest", "--ipam-driver", "weft-swarm:latest", "--ipam-opt", "quarantin=1m", "pink")
	awaitDoctorAdvice(t, s.leader, "network-unallocated", "did you mean 'quarantine'")
	s.serviceOnWorker(t, "typo", "name=green,driver-opt=afinity=source")
	awaitDoctorAdvice(t, s.leader, "tasks-refused", `did you mean "affinity"`)
	s.leader.Must(t, "service", "rm", "typo")
	s.leader.Must(t, "network", "rm", "red", "pink")
}

func (s manualSwarm) serviceOnWorker(t *testing.T, name, network string) {
	t.Helper()
	s.leader.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", name, "--network", network,
		"--constraint", "node.role==worker", harness.Image)
}

// awaitDoctorAdvice waits for a finding of the installed weft doctor that has a text, and returns its remedy.
func awaitDoctorAdvice(t *testing.T, e *harness.Engine, code, text string) (remedy string) {
	t.Helper()
	waittest.For(t, "weft doctor reports "+code, func() error {
		out, _ := runInstalled(e, "doctor", "--json") // Errors among the findings make it exit with 1.
		var report struct {
			Findings []struct{ Code, Subject, Detail, Do string }
		}
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return err
		}
		for _, f := range report.Findings {
			if f.Code == code && strings.Contains(f.Subject+" "+f.Detail, text) {
				remedy = f.Do
				return nil
			}
		}
		return fmt.Errorf("no %q in %+v", text, report.Findings)
	})
	return remedy
}
