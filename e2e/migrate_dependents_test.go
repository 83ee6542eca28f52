//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// hostUser is a user of a host on which other containers run beside those that move.
type hostUser struct {
	sharedHost
	t *testing.T
}

func runDependentCases(t *testing.T, cases map[string]func(hostUser)) {
	t.Helper()
	e := harness.NewEngine(t, map[string]any{"debug": true}) // The log then has each request.
	e.InstallPlugin(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Cleanup(func() {
				e.RemoveAll(t)
				e.Must(t, "network", "prune", "-f")
			})
			run(hostUser{sharedHost{composeProjectOn(t, e, filepath.Base(t.Name()))}, t})
		})
	}
}

// runs starts a container with a script. Its first word names the container, and the others are flags of docker run.
func (u hostUser) runs(nameAndFlags, script string) {
	u.t.Helper()
	args := append([]string{"run", "-d", "--stop-signal", "SIGKILL", "--name"}, strings.Fields(nameAndFlags)...)
	u.e.Must(u.t, append(args, harness.Image, "/bin/sh", "-c", script)...)
}

// clientOf returns a script that waits for a server at its first start only, and exits with 1 whenever it is away.
func clientOf(address string) string {
	answers := "busybox nc -w 1 " + strings.Replace(address, ":", " ", 1) + " -e /bin/sh -c :"
	return "if [ ! -e /began ]; then : >/began; until " + answers + "; do sleep 0.1; done; fi; while " + answers + "; do sleep 0.1; done; exit 1"
}

// untilCued is a script that exits with 1 once [hostUser.cue] has reached it, and runs for good at its next start.
const untilCued = "until [ -e /cue ]; do sleep 0.1; done; busybox rm /cue; exit 1"

// cue returns a shell command that makes a container with untilCued exit, and waits for that.
func (u hostUser) cue(container string) string {
	u.write(u.t, "cue", "")
	return "docker cp cue " + container + ":/cue && docker wait " + container + " >/dev/null"
}

// whileStopped returns the host with a shell command that runs once, when the moved containers have stopped.
func (u hostUser) whileStopped(command string) sharedHost {
	return sharedHost{u.intercepting(u.t, `"network rm "*`, "[ -e once ] || { : >once; "+command+"; }")}
}

func (u hostUser) wantStates(want string, containers ...string) {
	u.t.Helper()
	for _, name := range containers {
		if got := u.docker(u.t, "inspect -f {{.State.Status}} "+name); got != want {
			u.t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}

// inspections counts the requests for a container's details so far.
func (u hostUser) inspections(id string) int {
	u.t.Helper()
	log, err := os.ReadFile(u.e.Log())
	if err != nil {
		u.t.Fatal(err)
	}
	return strings.Count(string(log), "/containers/"+id+"/json")
}

// movesAmongOthers runs a command that restarts the container db, which has the port 5432 and is on the network back too.
func (u hostUser) movesAmongOthers(command string) {
	u.t.Helper()
	u.e.Sees(u.t, u.e.Machine, "127.0.0.1:5432", "db")
	u.runs("neighbor --hostname neighbor --network back", clientOf("db:80"))
	u.runs("sidecar --network container:neighbor", "exec /probe serve tcp:81")
	u.runs("local --network host", clientOf("127.0.0.1:5432"))
	u.runs("stopped --network back --stop-signal USR1", "trap 'exit 1' USR1; while :; do sleep 0.1; done")
	u.runs("crashed", untilCued)
	u.runs("unrelated", "exec /probe serve tcp:80")
	unrelated, db := u.docker(u.t, "ps -q --no-trunc -f name=unrelated"), u.docker(u.t, "ps -q --no-trunc -f name=^db$")
	before, dbBefore := u.inspections(unrelated), u.inspections(db)

	meanwhile := "docker stop stopped >/dev/null; docker wait neighbor local >/dev/null; " + u.cue("crashed")
	out := u.whileStopped(meanwhile).weft(u.t, command)
	if more := u.inspections(unrelated) - before; more > 0 || u.inspections(db) == dbBefore {
		u.t.Errorf("the log has %d inspections of an unrelated container, or none of db", more)
	}
	u.wantStates("running", "db", "neighbor", "local", "unrelated")
	u.e.Sees(u.t, u.e.Machine, u.e.Address(u.t, "neighbor", "back")+":81", "neighbor")
	u.wantStates("exited", "stopped", "crashed")
	if last := lastLine(out); !strings.Contains(last, "do not run now: crashed (exit code 1), stopped (exit code 1);") {
		u.t.Fatalf("the last line is: %s", last)
	}
	u.pasteCommands(u.t, lastLine(out))
	u.wantStates("running", "stopped", "crashed")
}

func (u hostUser) startsDatabaseProject() {
	u.t.Helper()
	u.docker(u.t, "network create back")
	u.writeServices(u.t, "compose.yaml", `services:
  db: {IMAGE, container_name: db, hostname: db, ipc: shareable, ports: ["5432:80"], networks: [default, back]}
networks: {back: {external: true}}
`)
	u.compose(u.t, "up", "-d")
}

func (u hostUser) startsDatabaseOn(network string) {
	u.t.Helper()
	u.docker(u.t, "network create back")
	u.e.Run(u.t, "db", "--network", network, "-p", "5432:80", "--ipc", "shareable")
	u.docker(u.t, "network connect back db")
}

func TestMoveStartsOnlyItsDependentsAgain(t *testing.T) {
	t.Parallel()
	runDependentCases(t, map[string]func(hostUser){
		"project": func(u hostUser) {
			u.startsDatabaseProject()
			u.movesAmongOthers("migrate --yes")
		},
		"update": func(u hostUser) {
			harness.OnlyNightly(u.t, "the same containers beside an update")
			u.e.WeftNetwork(u.t, "app")
			u.startsDatabaseOn("app")
			u.movesAmongOthers("network update app -y -o mtu=1400")
		},
	})
}

func TestMoveKeepsContainersThatNeedAMovedOne(t *testing.T) {
	harness.OnlyNightly(t, "shared namespaces, and rollbacks for other containers")
	t.Parallel()
	runDependentCases(t, map[string]func(hostUser){
		"namespaces": moveRestartsNamespaceSharers,
		"bound":      projectRestartsBoundOutsiders,
		"rollback-of-project": func(u hostUser) {
			u.startsDatabaseProject()
			u.rollsBackForDependent("migrate --yes --wait 8s", "rollback-of-project_default")
		},
		"rollback-of-network": func(u hostUser) {
			u.docker(u.t, "network create app")
			u.startsDatabaseOn("app")
			u.rollsBackForDependent("migrate --network app --yes --wait 8s", "app")
		},
	})
}

func moveRestartsNamespaceSharers(u hostUser) {
	u.docker(u.t, "network create app")
	u.startsDatabaseOn("app")
	u.runs("debugger --rm --network none --pid container:db", "exec /probe serve tcp:80")
	u.weft(u.t, "migrate --network app --yes", "debugger has --rm and ends with db", "exit status 1")
	u.docker(u.t, "stop debugger")

	u.runs("monitor --network none --pid container:db", "exec /probe serve tcp:80")
	u.runs("cache --network none --ipc container:db", "exec /probe serve tcp:80")
	u.weft(u.t, "migrate --network app --yes")
	u.wantNamespacesOfDatabase(map[string]string{"monitor": "pid", "cache": "ipc"})
}

// wantNamespacesOfDatabase checks that each container shares one kind of namespace with db.
func (u hostUser) wantNamespacesOfDatabase(kinds map[string]string) {
	u.t.Helper()
	for container, kind := range kinds {
		link := " busybox readlink /proc/self/ns/" + kind
		if got, want := u.docker(u.t, "exec "+container+link), u.docker(u.t, "exec db"+link); got != want {
			u.t.Errorf("%s is in %s, and db in %s", container, got, want)
		}
	}
}

func projectRestartsBoundOutsiders(u hostUser) {
	u.startsDatabaseProject()
	u.runs("sidecar --network container:db", "exec /probe serve tcp:81")
	u.runs("monitor --network none --pid container:db", "exec /probe serve tcp:80")
	u.runs("cache --network none --ipc container:db", "exec /probe serve tcp:80")
	u.weft(u.t, "migrate --yes")
	u.wantNamespacesOfDatabase(map[string]string{"sidecar": "net", "monitor": "pid", "cache": "ipc"})
}

// rollsBackForDependent has a container beside db that runs only while the network has Docker's driver.
func (u hostUser) rollsBackForDependent(command, network string) {
	u.t.Helper()
	u.runs("app --network back -v "+u.dir+":/data", "[ -e /data/on-weft ] && exit 3; "+untilCued)
	meanwhile := "if [ -e once ]; then rm on-weft; else : >once; : >on-weft; " + u.cue("app") + "; fi"
	host := sharedHost{u.intercepting(u.t, `"network rm "*`, meanwhile)}
	host.weft(u.t, command, "app, which needs a moved container, no longer runs", "exit status 1")
	u.wantStates("running", "db", "app")
	if got := u.docker(u.t, "network inspect -f {{.Driver}} "+network); got != "bridge" {
		u.t.Errorf("the driver is %s", got)
	}
}
