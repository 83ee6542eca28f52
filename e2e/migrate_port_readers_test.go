//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// clusterBehindTraefik has two members that would announce the addresses of their default routes. Its argument has the
// labels of one.
const clusterBehindTraefik = `x-member: &member {IMAGE, command: [/probe, site, 0.0.0.0], expose: ["80", "9094"]}
services:
  one:
    <<: *member
    container_name: one
    labels: %s
  two:
    <<: *member
    container_name: two
    depends_on: [one]
`

//tier:older-engines a label for Traefik with Compose 1
func TestMigrateGivesOnlyTheServiceThatNeedsItALabelForTraefik(t *testing.T) {
	t.Parallel()
	const portLabel = "traefik.http.services.one-shop.loadbalancer.server.port:80"
	runAdviceCases(t, []adviceCase{
		{"label", func(u advisee) {
			u.writeServices(u.t, "compose.yaml", fmt.Sprintf(clusterBehindTraefik, "[traefik.enable=true]"))
			u.types("compose up -d && cp compose.yaml before")
			before := u.containers(u.t)
			advisee{u.failingOnWeft(u.t), u.t}.isRefused("weft migrate")
			if got := u.containers(u.t); got != before {
				u.t.Fatalf("after a rollback:\n%s\nwant:\n%s", got, before)
			}
			two := u.types("docker ps -qf name=two")
			u.reads(u.types("weft migrate"), "Services to recreate: one. They lose", "!egress: engine", "!complete only", "!next up")
			u.reads(u.types("docker inspect -f {{.Config.Labels}} one; docker ps -qf name=two"), portLabel, two)
			u.upChangesNothing("")
			u.reads(u.types("weft migrate --undo && cmp before compose.yaml"), "Your next up recreates one.")
		}},
		{"changed", func(u advisee) {
			u.writeServices(u.t, "compose.yaml", fmt.Sprintf(clusterBehindTraefik, `{traefik.enable: "true", stage: "${STAGE:-test}"}`))
			u.types("export STAGE=prod; compose up -d")
			u.isRefusedBeforeStop("weft migrate", "weft does not recreate it, because its image, its settings or their variables differ")
		}},
		{"killed", func(u advisee) {
			harness.OnlyNightly(u.t, "a killed move that needs a label, with Traefik")
			const labels = "\n      - traefik.enable=true\n      - traefik.http.routers.one.rule=Host(`one.test`)"
			u.writeServices(u.t, "compose.yaml", fmt.Sprintf(clusterBehindTraefik, labels))
			u.types("compose up -d")
			lab := startTraefikOnHost(u, "--providers.docker.exposedbydefault=false")
			lab.awaitPage(u.t, "one.test", harness.Host4)
			advisee{u.interfering(u.t, killWeft), u.t}.isRefused("weft migrate --in-place")
			u.reads(u.types("weft migrate --in-place"), "complete only once one is recreated")
			u.follows(u.types("weft migrate"), "complete only once .* then type:")
			lab.awaitPage(u.t, "one.test", harness.Host4)
		}},
		{"unlabeled", func(u advisee) {
			harness.OnlyNightly(u.t, "a Traefik that serves all containers")
			u.writeServices(u.t, "compose.yaml", fmt.Sprintf(clusterBehindTraefik, "[]"))
			u.types("compose up -d")
			lab := startTraefikOnHost(u)
			lab.awaitPage(u.t, "one-shop", harness.Host4)
			u.reads(u.isRefused("weft migrate"), "Closes: one, two may announce addresses on docker_gwbridge", "nothing was changed")
			u.reads(u.isRefused("weft migrate --egress driver"), "Closes: Traefik in traefik takes the ports of one from Docker")
			u.types("weft migrate --egress engine")
			lab.awaitPage(u.t, "one-shop", harness.Host4)
		}},
	})
}

func startTraefikOnHost(u advisee, flags ...string) traefikLab {
	u.t.Helper()
	u.e.Must(u.t, "import", programArchive(u.t, "traefik"), "traefik:test")
	run := []string{"run", "-d", "--name", "traefik", "--network", "host", "-v", u.e.Socket() + ":/var/run/docker.sock", "traefik:test"}
	u.e.Must(u.t, append(append(run, "/traefik", "--providers.docker", "--entrypoints.web.address=:80"), flags...)...)
	return traefikLab{e: u.e}
}

func TestMigrateNamesTheRuleThatUFWDockerWouldDelete(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a host with ufw")
	h := newUFWHost(t)
	u := newAdvisee(t, h.Engine)
	u.types("compose up -d")
	app := strings.TrimSpace(u.types("docker ps -f name=app --format {{.Names}}"))
	address := h.Address(t, app, "shop_default")
	h.ufw(t, "ufw logging off; ufw default allow routed; ufw --force enable; "+
		"ufw route allow proto tcp from any to "+address+" port 80 comment 'allow "+app+" 80/tcp shop_default'")
	// ufw has its files in a directory of the test, which the command gets as /etc/ufw.
	migrate := fmt.Sprintf(`cp -a /etc %[1]s && cp -a %[2]s %[1]s/ && unshare -m sh -c 'mount --bind %[1]s /etc && "$0" migrate --yes' "$0"; `+
		`status=$?; rm -r %[1]s; exit $status`, filepath.Join(h.Dir, "etc-with-ufw"), filepath.Join(h.Dir, "ufw"))
	plan := u.isRefused(migrate)
	u.reads(plan, "Closes: ufw-docker deletes its rule for "+address+" port 80 of "+app)
	h.ufw(t, printedRuleCommand.FindStringSubmatch(plan)[1])
	u.reads(u.types(migrate), "keep their addresses", "!Closes:")
	h.ufw(t, "ufw status | grep '"+address+" 80/tcp.*# for "+app+"'")
}
