//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestEditsGoToTheFileThatDefinesTheService has a project of included files, one of which uses the variable DOCKER_HOST.
func TestEditsGoToTheFileThatDefinesTheService(t *testing.T) {
	t.Parallel()
	withEachCompose(t, func(u advisee) {
		u.needsCompose2()
		// The user's shell has no DOCKER_HOST, so weft finds the engine through a context.
		const user = `docker context create own --docker "host=$DOCKER_HOST" >/dev/null 2>&1; docker context use own >/dev/null 2>&1; unset DOCKER_HOST; `
		u.types(`mkdir db && echo NAME=db >db/.env && echo LEVEL=1 >db/db.env && printf 'PARTS=db\n' >>.env`)
		u.writeServices(u.t, "db/compose.yaml", `services:
  db: {IMAGE, container_name: $NAME, env_file: db.env, networks: [default, back]}
networks:
  back:
    labels: {engine: "${DOCKER_HOST:-unset}"}
`)
		u.writeServices(u.t, "app.yaml", "services:\n  app: {IMAGE, container_name: app, ports: ['8080:80']}\n")
		u.write(u.t, "compose.yaml", "include:\n  - ${PARTS}/compose.yaml\n  - path: app.yaml\n")
		u.types(user + "compose up -d; cp -r db db.before")
		u.reads(u.types(user+"weft migrate --in-place"), "/db/compose.yaml:", "!Warning")
		u.upChangesNothing(user)
		u.types(user + "weft migrate --undo && diff -r db db.before && weft migrate --in-place")

		u.types(user + "weft policy groups --yes")
		u.reads(u.types("cat compose.yaml"), "!services")
		u.reads(u.types("cat db/compose.yaml"), "group: db")
		u.types("sed -i /PARTS/d compose.yaml && compose config -q")
	})
}

func TestPrintedComposeCommandsWorkWithProfilesAndOrphans(t *testing.T) {
	t.Parallel()
	withEachCompose(t, func(u advisee) {
		u.needsCompose2()
		u.writeServices(u.t, "compose.yaml", "services:\n  old: {IMAGE}\n  app: {IMAGE, ports: ['8080:80'], profiles: [web]}\n")
		u.types("compose --profile web up -d && weft migrate --in-place && sed -i s/old:/db:/ compose.yaml")
		out := u.types("weft policy init --yes")
		u.follows(out, "First remove the containers .* volumes:")
		u.follows(out, "Recreate the containers once, .* volumes:")
		u.worksOn(harness.Driver)
	})
}

// The containers are older than weft's override, so their labels do not name it.
func TestAdviceToRecreateWorksWithOverrideProfilesAndOrphans(t *testing.T) {
	t.Parallel()
	withEachCompose(t, func(u advisee) {
		u.needsCompose2()
		u.writeServices(u.t, "compose.yaml", "services:\n  old: {IMAGE}\n  app: {IMAGE, ports: ['8080:80'], profiles: [web]}\n")
		u.types("compose --profile web up -d && weft migrate && sed -i s/old:/db:/ compose.yaml")
		out := u.isRefused("weft network update shop_default --yes -o mtu=1400")
		u.types(`echo 'networks: {default: {driver_opts: {mtu: "1400"}}}' >>compose.yaml`)
		u.types("cd / && " + u.advice(out, "services that the files no longer have:"))
		u.worksOn(harness.Driver)
		u.reads(u.types("weft network update shop_default --yes -o mtu=1400"), "Nothing to do")
	})
}

func TestHooksAndJobsOfNewestComposeAreEdited(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the newest Compose")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	u := newAdvisee(t, e)
	u.useNewestCompose(t)
	u.writeServices(t, "compose.yaml", `services:
  db: {IMAGE, pre_start: [{command: /probe facts}], post_start: [{command: /probe facts}]}
  app: {IMAGE, ports: ["8080:80"]}
jobs:
  backup: {IMAGE, triggers: {manual: true}, networks: [default, store]}
networks:
  store:
`)
	u.types("compose up -d")
	out := u.types("weft migrate --in-place")
	u.follows(out, "no hook of db runs.* type afterwards:")
	u.worksOn(harness.Driver)
	u.upChangesNothing("")
	u.follows(u.types("weft policy groups --yes"), "Containers get their groups .* volumes:")
	u.worksOn(harness.Driver)
	u.reads(u.types("compose --all-resources config | grep -A2 'name: shop_store'"), "driver: "+harness.Driver)
	u.reads(u.types("cat compose.yaml"), "group: backup", "group: db")
}

func TestMigrateRefusesUnknownOptionOfServiceBeforeItStops(t *testing.T) {
	t.Parallel()
	runAdviceCases(t, []adviceCase{{"typo", func(u advisee) {
		if harness.Suite.Version.Major < 28 {
			u.t.Skip("the Compose of this engine gives a service no driver_opts")
		}
		u.startsWith("", "networks: {default: {driver_opts: {color: red}}}", "")
		u.isRefusedBeforeStop("weft migrate", `endpoint option "color" is not known`)
	}}})
}
