//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// startsWith starts the service db with further settings, in a project with further top-level keys. variables precede the
// command of Compose.
func (u advisee) startsWith(variables, settings, topLevel string) {
	u.t.Helper()
	u.writeServices(u.t, "compose.yaml", "services:\n  db: {IMAGE, container_name: db, "+settings+"}\n"+topLevel)
	u.types(variables + " compose up -d")
}

// isRefusedBeforeStop checks that a command fails with one line that has a text, and that no container has stopped.
func (u advisee) isRefusedBeforeStop(command, want string) string {
	u.t.Helper()
	const runs = "docker inspect -f '{{.Id}} {{.State.Running}} {{.State.StartedAt}}' $(docker ps -aq)"
	before := u.types(runs)
	out := u.isRefused(command)
	u.t.Log(out)
	if !strings.Contains(out, want) || strings.Count(out, "\n") != 1 {
		u.t.Errorf("the refusal is not one line with %q", want)
	}
	if after := u.types(runs); after != before {
		u.t.Fatalf("containers:\n%swant:\n%s", after, before)
	}
	return out
}

func (u advisee) needsCompose2() {
	u.t.Helper()
	if _, found := u.shell("docker compose version"); !found {
		u.t.Skip("Compose 1 lacks this part of the specification")
	}
}

func TestMigrateRefusesProjectThatWouldNotStartAgain(t *testing.T) {
	harness.OnlyNightly(t, "the parts of a project that can go missing while it runs")
	t.Parallel()
	var cases []adviceCase
	for _, c := range []struct{ name, prepare, settings, topLevel, damage, want, repair string }{
		{
			name: "secret-file", prepare: "echo a >key", settings: "secrets: [key]", topLevel: "secrets: {key: {file: key}}",
			damage: "mv key away", want: "/key is missing", repair: "mv away key",
		},
		{
			name: "bind", prepare: "mkdir data", settings: "volumes: [./data:/data]",
			damage: "mv data away", want: "/data is missing", repair: "mv away data",
		},
		{
			name: "bound-volume", prepare: "mkdir data", settings: "volumes: [data:/data]",
			topLevel: `volumes: {data: {driver_opts: {type: none, o: bind, device: "$PWD/data"}}}`,
			damage:   "mv data away", want: "/data is missing", repair: "mv away data",
		},
		{
			name: "device", prepare: "ln -s /dev/null stick", settings: `devices: ["$PWD/stick:/dev/stick"]`,
			damage: "rm stick", want: "/stick is missing", repair: "ln -s /dev/null stick",
		},
		{
			name: "owner", prepare: "docker run -d --name owner --ipc shareable " + harness.Image, settings: `ipc: "container:owner"`,
			damage: "docker kill owner", want: "first type: docker start owner", repair: "docker start owner",
		},
	} {
		cases = append(cases, adviceCase{c.name, func(u advisee) {
			u.needsCompose2()
			u.startsWith(c.prepare+";", c.settings, c.topLevel+"\n")
			u.types(c.damage)
			u.isRefusedBeforeStop("weft migrate", c.want)
			u.types(c.repair + " && weft migrate")
		}})
	}
	runAdviceCases(t, append(cases, adviceCase{"network", followMissingBindOfMember}))
}

func followMissingBindOfMember(u advisee) {
	u.types(`mkdir data && docker network create proxy && docker run -d --name web --network proxy -v "$PWD/data:/data" ` + harness.Image)
	u.types("mv data away")
	u.follows(u.isRefusedBeforeStop("weft migrate --network proxy", "/data is missing"), "leave it stopped:")
	u.types("weft migrate --network proxy")
}
