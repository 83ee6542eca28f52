//go:build e2e

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// livedInProject has what recreation would lose, repeat or need.
const livedInProject = `services:
  db: {IMAGE, container_name: db, volumes: [/data], networks: {back: {aliases: [sql]}}, environment: [PASSWORD=$PASSWORD]}
  job: {IMAGE, container_name: job, command: [/bin/sh, -c, "echo ran"], networks: [back], depends_on: [db]}
  app: {IMAGE, container_name: app, ports: ["8080:80"], networks: [default, back], depends_on: {job: {condition: service_completed_successfully}}}
  side: {IMAGE, network_mode: "service:app", command: [/probe, serve, "tcp:81"]}
  worker: {stop_signal: SIGKILL, image: own, scale: 2}
networks:
  back: {internal: true, labels: {price: "5$$"}}
`

// withEachCompose runs a test with the engine's Compose, and in the nightly cases with the newest.
func withEachCompose(t *testing.T, test func(advisee)) {
	t.Helper()
	for _, name := range []string{"usual", "newest"} {
		t.Run(name, func(t *testing.T) {
			if name == "newest" {
				harness.OnlyNightly(t, "the newest Compose")
			}
			t.Parallel()
			e := harness.NewEngine(t, nil)
			e.InstallPlugin(t)
			u := newAdvisee(t, e)
			if name == "newest" {
				u.useNewestCompose(t)
			}
			test(u)
		})
	}
}

// upChangesNothing checks that Compose takes the project's networks and containers for up to date.
func (u advisee) upChangesNothing(variables string) {
	u.t.Helper()
	const ids = "docker network ls -q --no-trunc; docker ps -aq --no-trunc"
	before := u.types(ids)
	out := u.types(variables + " compose up -d")
	if after := u.types(ids); after != before {
		u.t.Fatalf("up has replaced a network or a container:\n%s", out)
	}
}

//tier:older-engines a project keeps its containers with Compose 1
func TestMigrateNeedsNeitherImagesNorVariablesAndLosesNothing(t *testing.T) {
	t.Parallel()
	withEachCompose(t, func(u advisee) {
		const password = "export PASSWORD=made-up;"
		u.writeServices(u.t, "compose.yaml", livedInProject)
		u.types("docker tag " + harness.Image + " own; " + password + " compose up -d")
		u.types("docker exec db /bin/sh -c 'echo kept >/outside; echo kept >/data/inside; echo kept >/proc/1/fd/1'")
		for _, c := range []struct{ command, driver string }{{"--in-place", harness.Driver}, {"--undo", "bridge"}} {
			before, runs := u.containers(u.t), u.types("docker logs job")
			u.types("docker rmi own")
			u.reads(u.types("export COMPOSE_REMOVE_ORPHANS=true; weft migrate "+c.command), "keep their files", "!recreate")
			if after := u.containers(u.t); after != before || u.types("docker logs job") != runs {
				u.t.Fatalf("the job has run again, or the containers are:\n%s\nwant:\n%s", after, before)
			}
			if got := u.types("docker exec db busybox cat /outside /data/inside; docker logs db"); strings.Count(got, "kept") != 3 {
				u.t.Errorf("the files and the log: %s", got)
			}
			u.worksOn(c.driver)
			u.types("weft explain app sql:80; docker tag " + harness.Image + " own")
			u.upChangesNothing(password)
		}
	})
}

// TestMigrateFinishesWhatTheLastReleaseHasLeft kills a command that had Compose recreate the containers.
//
//tier:older-engines a journal of 1.4.0 with Compose 1
func TestMigrateFinishesWhatTheLastReleaseHasLeft(t *testing.T) {
	t.Parallel()
	lastRelease := releasetest.Build(t, releasetest.Last)
	const killAfterwards = `${0##*/} "$@"; exec 3<&-; kill -KILL $PPID; exit`
	points := []struct{ name, pattern, command string }{
		{"removed", "'network rm '*", "--in-place"},
		{"stopped", "*' stop'", "--in-place"},
		{"recreated", "*--dry-run*) ;; *'up --no-start --force-recreate'*", ""},
		{"undo", "'network rm '*", "--undo"},
	}
	var cases []adviceCase
	for _, point := range points[:harness.Many(t, len(points), 1, "the other steps of the killed command")] {
		cases = append(cases, adviceCase{point.name, func(u advisee) {
			u.writeServices(u.t, "compose.yaml", `services:
  db: {IMAGE, volumes: [/data], profiles: [tools]}
  app: {IMAGE, ports: ["8080:80"]}
  side: {IMAGE, network_mode: "service:app", command: [/probe, serve, "tcp:81"]}
  idle: {IMAGE}
`)
			u.types("compose --profile tools up -d && compose stop idle")
			u.types("docker exec $(docker ps -qf name=db) /bin/sh -c 'echo kept >/data/file'")
			driver := harness.Driver
			if point.command == "--undo" {
				u.types("weft migrate")
				driver = "bridge"
			}
			earlier := filepath.Join(u.e.Dir, "weft-1.4.0") // The host does not see the cache.
			if _, err := harness.Output(exec.Command("cp", lastRelease, earlier)); err != nil {
				u.t.Fatal(err)
			}
			killed := advisee{u.intercepting(u.t, point.pattern, killAfterwards), u.t}
			killed.isRefused(earlier + " migrate --yes " + point.command)
			u.reads(u.types("ls -A"), ".weft-migrate-shop.json")
			u.reads(u.types("weft migrate "+point.command), "did not finish", "TCP ports that answer as before: 8080")
			u.worksOn(driver)
			u.reads(u.types("docker ps --format {{.Names}}; ls -A"), "side", "!idle", "!.weft-migrate")
			u.types("docker exec $(docker ps -qf name=db) busybox cat /data/file")
		}})
	}
	runAdviceCases(t, cases)
}

func TestMigrateNeedsNoImageOfAnyContainer(t *testing.T) {
	t.Parallel()
	withEachCompose(t, func(u advisee) {
		u.needsCompose2()
		u.writeServices(u.t, "compose.yaml", "services:\n  app: {image: own}\n")
		u.types("docker commit $(docker create " + harness.Image + ") own && compose create && docker rmi -f $(docker images -q own)")
		u.types("weft migrate")
		u.reads(u.types("docker network inspect -f {{.Driver}} shop_default"), harness.Driver)
	})
}
