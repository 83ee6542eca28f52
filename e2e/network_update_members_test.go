//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
)

// lastLine returns the last line of a command's output.
func lastLine(out string) string {
	out = strings.TrimSpace(out)
	return out[strings.LastIndexByte(out, '\n')+1:]
}

// wantRunning checks that containers run, and have an address on the network shop.
func (h sharedHost) wantRunning(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if h.e.Address(t, name, "shop") == "" {
			t.Fatalf("%s does not run on shop", name)
		}
	}
}

// pasteCommands types the commands of a line that weft has printed.
func (h sharedHost) pasteCommands(t *testing.T, line string) {
	t.Helper()
	commands := remedy.Commands(line)
	if len(commands) == 0 {
		t.Fatalf("no command in: %s", line)
	}
	for _, command := range commands {
		if out, err := h.try("sh", "-c", `weft() { "$0" "$@"; }; `+command, harness.Suite.Weft); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
}

// runScripted starts a container on shop that runs a script, and then serves port 80. Its /data is the user's directory.
func (h sharedHost) runScripted(t *testing.T, name, script string, flags ...string) {
	t.Helper()
	flags = append(flags, "--network", "shop", "-v", h.dir+":/data", "--stop-signal", "SIGKILL")
	h.e.Run(t, name, append(flags, harness.Image, "/bin/sh", "-c", script+"; exec /probe serve tcp:80")...)
}

func TestNetworkUpdateEndsWithContainersRunning(t *testing.T) {
	t.Parallel()
	host := newComposeProject(t).e
	for _, c := range []struct {
		name string
		run  func(*testing.T, sharedHost)
	}{
		{"refused before anything stops", updateIsRefusedBeforeStop},
		{"a unit removes its project", updateOutlivesComposeDown},
		{"an app needs its database", updateStartsAppAfterDatabase},
		{"an owner restarts by itself", updateRestartsSidecarAfterItsOwner},
		{"a rollback names what is down", rollbackNamesDownContainers},
		{"a rollback cannot connect one", rollbackStartsOthersIfOneCannotConnect},
		{"a repeated update names what has gone", repeatedUpdateNamesRemovedMember},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := sharedHost{composeProjectOn(t, host, filepath.Base(t.Name()))}
			t.Cleanup(func() { host.RemoveAll(t) })
			c.run(t, h)
		})
	}
}

func updateIsRefusedBeforeStop(t *testing.T, h sharedHost) {
	t.Helper()
	wantRefusal := func(container, command, reason string) {
		t.Helper()
		startedAt := "inspect -f {{.State.Running}}{{.State.StartedAt}} " + container
		before := h.docker(t, startedAt)
		h.weft(t, command, reason, "nothing was changed", "exit status 1")
		if h.docker(t, startedAt) != before {
			t.Errorf("weft %s has restarted %s", command, container)
		}
	}
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "web", "--network", "shop")
	wantRefusal("web", "network update shop -y -o dns=true", "only Docker knows the names")

	h.docker(t, "network create proxy")
	h.e.Run(t, "front", "--network", "proxy")
	wantRefusal("front", "migrate --network proxy -y -o dns=true", "only Docker knows the names")

	h.e.Net(t, "ip", "link", "add", "br9", "up", "type", "bridge")
	h.e.WeftNetwork(t, "old", "-o", "bridge=br9", "--subnet", "10.61.0.0/24")
	h.e.Allow("br9", 0, 10, "the test deletes the network's bridge")
	h.e.Net(t, "ip", "link", "del", "br9")
	wantRefusal("web", "network update old -y -o mtu=1400", "bridge br9 does not exist")
	h.e.Net(t, "ip", "link", "add", "br9", "up", "type", "bridge")
	h.weft(t, "network update old -y -o mtu=1400", "is updated")
}

func updateOutlivesComposeDown(t *testing.T, h sharedHost) {
	t.Helper()
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "db", "--network", "shop")
	h.writeServices(t, "compose.yaml", "services:\n  web: {IMAGE, container_name: web, networks: [shop]}\nnetworks:\n  shop: {external: true}\n")
	h.compose(t, "up", "-d")
	if h.docker(t, "inspect -f {{.HostConfig.NetworkMode}} web") != "shop" {
		t.Skip("this Compose names the network by its ID, which the update refuses")
	}
	out := sharedHost{h.intercepting(t, `"stop "*`, "(docker compose down || docker-compose down) >/dev/null 2>&1")}.weft(t, "network update shop -y -o mtu=1400", "is updated", "<nil>")
	h.wantRunning(t, "db")
	h.pasteCommands(t, lastLine(out))
	h.wantRunning(t, "web")
}

func updateStartsAppAfterDatabase(t *testing.T, h sharedHost) {
	t.Helper()
	h.e.WeftNetwork(t, "shop", "--subnet", "10.61.0.0/24")
	const dbAnswers = `/probe dial tcp 10.61.0.9:80 | busybox grep -q '"db"'`
	// While the file exists, db is not ready. Only the failure of app removes it.
	h.runScripted(t, "db", "while [ -e /data/slow ]; do sleep 0.1; done", "--ip", "10.61.0.9",
		"--health-cmd", dbAnswers, "--health-interval", "1s", "--health-retries", "1000")
	h.e.Sees(t, h.e.Machine, "10.61.0.9:80", "db")
	h.runScripted(t, "app", dbAnswers+" || { busybox rm /data/slow; exit 1; }")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "app", "shop")+":80", "app")
	h.docker(t, "run -d --name side --network container:app "+harness.Image+" /probe serve tcp:81")
	h.runScripted(t, "job", "if [ -e /data/finish ]; then echo run >>/data/finish; exit 0; fi")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "job", "shop")+":80", "job")
	h.write(t, "slow", "")
	h.write(t, "finish", "")

	out := h.weft(t, "network update shop -y -o mtu=1400", "is updated", "<nil>")
	h.wantRunning(t, "db", "app")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "app", "shop")+":81", "app")
	h.wantJobRanOnce(t, out)
}

func updateRestartsSidecarAfterItsOwner(t *testing.T, h sharedHost) {
	t.Helper()
	harness.OnlyNightly(t, "a rare event during an update")
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "vpn", "--network", "shop")
	h.docker(t, "run -d --name side --network container:vpn "+harness.Image+" /probe serve tcp:81")
	sharedHost{h.intercepting(t, `"start "*`, `docker "$@" && docker restart vpn; exit`)}.weft(t, "network update shop -y -o mtu=1400")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "vpn", "shop")+":81", "vpn")
}

func (h sharedHost) wantJobRanOnce(t *testing.T, out string) {
	t.Helper()
	if runs, err := os.ReadFile(filepath.Join(h.dir, "finish")); string(runs) != "run\n" {
		t.Errorf("the runs of the job: %q, %v", runs, err)
	}
	if !strings.Contains(lastLine(out), "job has ended") {
		t.Error("the last line does not name the job")
	}
}

func rollbackNamesDownContainers(t *testing.T, h sharedHost) {
	t.Helper()
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "db", "--network", "shop")
	h.runScripted(t, "app", "if [ -e /data/broken ]; then until [ -e /data/fail ]; do sleep 0.1; done; exit 3; fi")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "app", "shop")+":80", "app")
	h.runScripted(t, "job", "if [ -e /data/finish ]; then echo run >>/data/finish; exit 0; fi")
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "job", "shop")+":80", "job")
	h.docker(t, "run -d --name side --network container:app "+harness.Image+" /probe serve tcp:81")
	h.write(t, "broken", "")
	h.write(t, "finish", "")

	// app fails only after its sidecar has started, and each start returns only then, however slow the machine is.
	waiting := sharedHost{h.intercepting(t, `"start "*`, `rm -f fail; docker "$@" && touch fail && docker wait app job >/dev/null; exit`)}
	out := waiting.weft(t, "network update shop -y -o mtu=1400 --wait 1s", "is as it was", "exit status 1")
	h.wantRunning(t, "db")
	h.wantJobRanOnce(t, out)
	_, advice, named := strings.Cut(lastLine(out), "app is down (exit code 3)")
	if !named {
		t.Fatal("the last line does not name app")
	}
	if err := os.Remove(filepath.Join(h.dir, "broken")); err != nil {
		t.Fatal(err)
	}
	h.pasteCommands(t, advice)
	h.e.Sees(t, h.e.Machine, h.e.Address(t, "app", "shop")+":81", "app")
}

func rollbackStartsOthersIfOneCannotConnect(t *testing.T, h sharedHost) {
	t.Helper()
	harness.OnlyNightly(t, "a rare event during an update")
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "db", "--network", "shop")
	h.e.Run(t, "app", "--network", "shop")
	refusing := sharedHost{h.intercepting(t, `"network connect "*app`, "docker network disconnect shop app; echo refused >&2; exit 1")}
	out := refusing.weft(t, "network update shop -y -o mtu=1400", "undoing failed too", "exit status 1")
	h.wantRunning(t, "db")
	_, advice, named := strings.Cut(lastLine(out), "these containers are down: app")
	if !named {
		t.Fatal("the last line does not name app")
	}
	h.pasteCommands(t, advice+" --yes")
	h.wantRunning(t, "db", "app")
}

func repeatedUpdateNamesRemovedMember(t *testing.T, h sharedHost) {
	t.Helper()
	harness.OnlyNightly(t, "a rare event during an update")
	h.e.WeftNetwork(t, "shop")
	h.e.Run(t, "db", "--network", "shop")
	h.e.Run(t, "extra", "--network", "shop")
	h.docker(t, "create --name job --network shop "+harness.Image+" /bin/sh -c true")
	const stop, removal, creation = 1, 2, 3
	h.atCalls(t, map[int]string{
		stop:     "docker rm -f extra >/dev/null",
		removal:  "docker start -a job",
		creation: killWeft,
	}).weft(t, "network update shop -y -o mtu=1400", "killed")
	finishedAt := h.docker(t, "inspect -f {{.State.FinishedAt}} job")
	if out := h.weft(t, "network update shop -y", "is updated"); !strings.Contains(lastLine(out), "has removed extra") {
		t.Error("the last line does not name extra")
	}
	h.wantRunning(t, "db")
	if h.docker(t, "inspect -f {{.State.FinishedAt}} job") != finishedAt {
		t.Error("the job has run again")
	}
}

// Other programs do these while weft works. Each fails silently where Docker refuses it at that step.
const (
	memberVanishes = "docker rm -f extra; docker kill db"
	memberAppears  = "docker run -d --name new --network shop " + harness.Image + " || docker rm -f new"
	jobAppears     = "docker run -d --rm --name job --network shop " + harness.Image
)

// TestNetworkUpdateSurvivesChangesOfMembersAtEveryStep removes, kills and starts containers before each call of docker,
// in an update, in its rollback, and together with a kill of the command.
func TestNetworkUpdateSurvivesChangesOfMembersAtEveryStep(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "several updates for each step")
	const (
		start         = 6 // the calls of an update: stop, network rm, network create, two of connect, start
		rollbackStart = 2 * start
	)
	for name, run := range map[string]struct {
		event       string
		first, last int
		failing     int // the call that fails, if any
		killed      bool
	}{
		"vanish":              {event: memberVanishes, first: 1, last: start},
		"vanish, kill":        {event: memberVanishes, first: 1, last: start, killed: true},
		"vanish and rollback": {event: memberVanishes, first: start + 1, last: rollbackStart, failing: start},
		"appear":              {event: memberAppears + "; " + jobAppears, first: 1, last: start},
		"appear, kill":        {event: memberAppears, first: 1, last: start, killed: true},
		"appear and rollback": {event: memberAppears + "; " + jobAppears, first: start, last: rollbackStart, failing: start},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := sharedHost{newComposeProject(t)}
			h.guardedNetwork(t)
			for call := run.first; call <= run.last; call++ {
				h.e.Run(t, "extra", "--network", "shop")
				actions := map[int]string{call: "(" + run.event + ") >/dev/null 2>&1; "}
				actions[run.failing] += "echo refused >&2; exit 1"
				command := fmt.Sprintf("network update shop -y -o mtu=%d", 1400+call)
				if run.killed {
					actions[call] += killWeft
					h.atCalls(t, actions).weft(t, command, "killed")
					actions = nil
				}
				h.wantMembersAccountedFor(t, h.atCalls(t, actions).weft(t, command, "network shop"))
			}
		})
	}
}

// wantMembersAccountedFor checks that all containers run, and that the last line names the one that has been removed. It
// then leaves only db.
func (h sharedHost) wantMembersAccountedFor(t *testing.T, out string) {
	t.Helper()
	names := strings.Fields(h.docker(t, "ps -a --format {{.Names}}"))
	h.wantRunning(t, names...)
	removed := !strings.Contains(fmt.Sprint(names), "extra")
	if named := strings.Contains(lastLine(out), "has removed extra"); named != removed {
		t.Errorf("extra is removed: %t; the last line says so: %t", removed, named)
	}
	if _, err := os.Stat(filepath.Join(h.e.Data(), "weft-migrate-network.json")); err == nil {
		t.Fatal("the update is unfinished")
	}
	h.reopenAsOffered(t, out)
	h.checkGuardedAndUp(t)
	_, _ = h.e.Docker("rm", "-f", "extra", "new", "job") // Not all of them exist.
}
