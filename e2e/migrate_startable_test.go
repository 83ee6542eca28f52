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

func TestMigrateRefusesSecretThatSudoHasDropped(t *testing.T) {
	t.Parallel()
	runAdviceCases(t, []adviceCase{{"secret", func(u advisee) {
		u.needsCompose2()
		u.startsWith("export DB_PASSWORD=made-up;", "secrets: [password]", "secrets: {password: {environment: DB_PASSWORD}}")
		u.isRefusedBeforeStop("weft migrate", "sudo --preserve-env=DB_PASSWORD weft migrate")
		u.isRefusedBeforeStop("export DB_PASSWORD=made-up-too; weft migrate", "has another secret password")
		u.types("echo DB_PASSWORD=made-up >>.env && weft migrate")
		if got := u.types("docker exec db busybox cat /run/secrets/password"); got != "made-up" {
			u.t.Errorf("the secret is %q", got)
		}
	}}, {"included", movesSecretOfIncludedProject}})
}

func movesSecretOfIncludedProject(u advisee) {
	harness.OnlyNightly(u.t, "a secret from the .env of an included project")
	u.needsCompose2()
	u.types("mkdir db && echo DB_PASSWORD=made-up >db/.env")
	u.writeServices(u.t, "db/compose.yaml", `services: {db: {IMAGE, container_name: db, secrets: [password]}}
secrets: {password: {environment: DB_PASSWORD}}
`)
	u.write(u.t, "compose.yaml", "include: [db/compose.yaml]\n")
	if out, started := u.shell("compose up -d"); !started && harness.Suite.Version.Major < 29 {
		u.t.Skipf("the Compose of this engine does not start such a project: %s", out)
	}
	u.types("mv db/.env away")
	u.isRefusedBeforeStop("weft migrate", "not set: DB_PASSWORD")
	u.types("mv away db/.env && weft migrate")
	if got := u.types("docker exec db busybox cat /run/secrets/password"); got != "made-up" {
		u.t.Errorf("the secret is %q", got)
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
			name: "config-content", prepare: "export TOKEN=a", settings: "configs: [rc]", topLevel: `configs: {rc: {content: "t=$TOKEN"}}`,
			damage: ":", want: "not set: TOKEN", repair: "echo TOKEN=a >>.env",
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
			name: "seccomp", prepare: `echo '{"defaultAction":"SCMP_ACT_ALLOW"}' >calls`, settings: "security_opt: [seccomp=calls]",
			damage: "mv calls away", want: "seccomp profile", repair: "mv away calls",
		},
		{
			name: "external-volume", prepare: ":", settings: "volumes: []",
			damage: `sed -i 's/volumes: \[\]/volumes: [far:\/far]/' compose.yaml; echo 'volumes: {far: {external: true}}' >>compose.yaml`,
			want:   `external volume "far" not found`, repair: "docker volume create far",
		},
		{
			name: "external-network", prepare: ":", settings: "networks: [default]",
			damage: `sed -i 's/\[default\]/[default, far]/' compose.yaml; echo 'networks: {far: {external: true}}' >>compose.yaml`,
			want:   "network far declared as external", repair: "docker network create far",
		},
		{
			name: "owner", prepare: "docker run -d --name owner --ipc shareable " + harness.Image, settings: `ipc: "container:owner"`,
			damage: "docker kill owner", want: "first type: docker start owner", repair: "docker start owner",
		},
		{
			name: "model", prepare: ":", settings: "models: []",
			damage: `sed -i 's/models: \[\]/models: [small]/' compose.yaml; echo 'models: {small: {model: small}}' >>compose.yaml`,
			want:   "Docker Model plugin", repair: "sed -i -e '$d' -e 's/small//' compose.yaml",
		},
		{
			name: "provider", prepare: ":", settings: "depends_on: []",
			damage: `sed -i 's/depends_on: \[\]/depends_on: [cloud]/' compose.yaml; echo '  cloud: {provider: {type: absent}}' >>compose.yaml`,
			want:   "the provider cloud", repair: "docker rm -f db",
		},
	} {
		cases = append(cases, adviceCase{c.name, func(u advisee) {
			u.needsCompose2()
			if major := harness.Suite.Version.Major; major < 28 && (c.name == "model" || c.name == "provider") {
				u.t.Skip("the Compose of this engine lacks this part of the specification")
			}
			u.startsWith(c.prepare+";", c.settings, c.topLevel+"\n")
			u.types(c.damage)
			u.isRefusedBeforeStop("weft migrate", c.want)
			u.types(c.repair + " && weft migrate")
		}})
	}
	runAdviceCases(t, append(cases, adviceCase{"image", followMissingImage}, adviceCase{"network", followMissingBindOfMember}))
}

// followMissingImage has a service that Compose would pull or build again, neither of which can succeed.
func followMissingImage(u advisee) {
	u.needsCompose2()
	u.types("docker create --name base " + harness.Image + " && docker commit base own && docker tag own kept")
	u.write(u.t, "compose.yaml", "services: {db: {image: own, build: absent, pull_policy: build}}\n")
	u.types("compose up -d --no-build --pull never && docker rmi own")
	u.follows(u.isRefusedBeforeStop("weft migrate", "the image own is missing"), "to keep the present one:")
	u.types("weft migrate")
}

func followMissingBindOfMember(u advisee) {
	u.types(`mkdir data && docker network create proxy && docker run -d --name web --network proxy -v "$PWD/data:/data" ` + harness.Image)
	u.types("mv data away")
	u.follows(u.isRefusedBeforeStop("weft migrate --network proxy", "/data is missing"), "leave it stopped:")
	u.types("weft migrate --network proxy")
}
