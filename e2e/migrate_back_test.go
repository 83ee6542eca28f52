//go:build e2e

package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
)

func TestMigrateHasWaysBack(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "rarer ways back; in make test-all, see TestMigrateKeepsContainersThroughKillUndoAndRollback")
	runAdviceCases(t, []adviceCase{
		{"skipped", repairSkippedOverride},
		{"edited", undoEditedOverrideWithDisabledPlugin},
		{"uninstall", undoBeforeUninstall}, // It must be the last.
	})
}

// projectFindings returns the commands of doctor's findings about Compose projects, by code.
func (u advisee) projectFindings() map[string]string {
	u.t.Helper()
	out, _ := u.shell("weft doctor --json") // The exit code may report a missing kernel feature.
	var report struct{ Findings []struct{ Code, Do string } }
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		u.t.Fatalf("weft doctor: %v\n%s", err, out)
	}
	remedies := map[string]string{}
	for _, f := range report.Findings {
		if strings.HasPrefix(f.Code, "project-") {
			remedies[f.Code] = remedy.Commands(f.Do)[0]
		}
	}
	return remedies
}

// repairsProject runs the remedy of a finding, outside the project's directory.
func (u advisee) repairsProject(code string) {
	u.t.Helper()
	remedies := u.projectFindings()
	if remedies[code] == "" {
		u.t.Fatalf("weft doctor reports %v, want %s", remedies, code)
	}
	u.t.Log(remedies[code])
	u.types("cd / && " + remedies[code])
	u.worksOn(harness.Driver)
	if left := u.projectFindings(); len(left) > 0 {
		u.t.Errorf("weft doctor still reports %v", left)
	}
}

// appliesChangedNetwork runs a Compose command whose file differs from the existing network. Compose 1 refuses that.
func (u advisee) appliesChangedNetwork(command string) {
	u.t.Helper()
	if out, succeeded := u.shell(command); !succeeded && !strings.Contains(out, "needs to be recreated") {
		u.t.Fatalf("%s failed:\n%s", command, out)
	}
}

func repairSkippedOverride(u advisee) {
	out := u.types("weft migrate && compose up -d")
	u.types("compose " + u.advice(out, "Give each such command all files:") + " run --rm backup")

	// What Compose does here depends on its version.
	out, _ = u.shell(`compose -f "$PWD/compose.yaml" run --rm backup`)
	u.t.Log(out)
	if why, reachable := u.shell("weft explain app db:80"); !reachable {
		u.advice(why, "-f compose.override.yaml -p shop up -d")
		u.repairsProject("project-names-lost")
	}
	u.appliesChangedNetwork("compose -f compose.yaml up -d")
	if u.e.Must(u.t, "network", "inspect", "-f", "{{.Driver}}", "shop_default") != "bridge" { // An old Compose keeps a network.
		u.types("compose -f compose.yaml down && compose -f compose.yaml up -d")
	}
	u.repairsProject("project-fell-back")
}

func undoEditedOverrideWithDisabledPlugin(u advisee) {
	const added = "# for the office\nservices:\n  db:\n    ports: [\"5432:80\"]\n"
	out := u.types("weft migrate")
	u.write(u.t, "added", added)
	u.types("cat added >>compose.override.yaml && compose up -d && docker plugin disable -f weft")
	u.follows(out, "To go back:")
	u.worksOn("bridge")
	u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":5432", harness.Client4)
	u.types("diff added compose.override.yaml")

	u.follows(u.isRefused("weft migrate"), "disabled; type")
	u.e.WaitPlugin(u.t)
}

func undoBeforeUninstall(u advisee) {
	const ownCommand = ` --bin-dir "$PWD"`
	u.types("weft migrate && weft network create other")
	uninstall, _, _ := strings.Cut(u.advice(u.isRefused("weft uninstall"), "to remove weft, type"), " (")
	u.types("cd / && " + u.advice(u.isRefused(uninstall+ownCommand), "to move them back, type:"))
	u.follows(u.isRefused(uninstall+ownCommand), "networks use it.*to move back.*, type:")
	u.types(uninstall + ownCommand)
	u.types("compose up -d")
	u.worksOn("bridge")
}

func followLostNames(u advisee) {
	const disconnect = "db=$(docker ps -qf name=db) && docker network disconnect shop_default $db"
	u.types("weft migrate && compose up -d")
	u.types(disconnect + " && docker network connect shop_default $db")
	u.repairsProject("project-names-lost")

	u.types(disconnect + " && docker stop $db")
	u.follows(u.types("weft migrate"), "had lost their networks.*type:")
	u.worksOn(harness.Driver)

	u.types(disconnect)
	failing := advisee{u.interfering(u.t, "exit 1"), u.t}
	failing.isRefused("weft migrate")
	u.worksOn(harness.Driver)
}

func followRemovedPlugin(u advisee) {
	u.types("weft migrate && compose up -d && docker plugin rm -f weft")
	out, _ := u.shell("weft migrate --undo --wait 1s") // It fails if the port answered before.
	out = u.follows(out, "The plugin does not run.*type:")
	u.follows(out, "whether the host still forwards:")
	u.worksOn("bridge")
}

func rollBackPastedLines(u advisee) {
	u.types("compose up -d")
	u.write(u.t, "compose.yaml", advisedProject+"networks: {default: {driver: '"+harness.Driver+"'}}\n")
	const open = `s/"driver":/"driver_opts":{"com.docker.network.bridge.gateway_mode_ipv4":"nat-unprotected"},&/`
	out := advisee{u.misleadingCompose(u.t, open), u.t}.isRefused("weft migrate")
	moving, _, _ := strings.Cut(out, "Undoing the steps above")
	u.reads(moving, "!docker start")
	u.worksOn("bridge")
}
