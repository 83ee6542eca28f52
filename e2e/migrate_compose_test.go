//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// firstHealthCheck is how long checkedService takes at least to become healthy.
const firstHealthCheck = 2 * time.Second

const checkedService = `IMAGE, command: [/probe, site, 0.0.0.0], healthcheck: {test: [CMD, /probe, get, "http://127.0.0.1"], interval: 2s, retries: 100}`

func TestMigrateReadsAndStartsProjectsAsComposeDoes(t *testing.T) {
	t.Parallel()
	e := newComposeProject(t).e
	run := func(name string, test func(*testing.T, composeProject)) {
		t.Run(name, func(t *testing.T) { test(t, composeProjectOn(t, e, name)) })
	}
	run("order", migrateKeepsStartOrder)
	run("profiles", migrateIgnoresUnusedProfile)
	run("list", migrateExtendsListOfFiles)
	run("directory", migrateFindsProjectDirectory)
}

// writeServices writes a Compose file in which IMAGE stands for the settings that every service needs.
func (p composeProject) writeServices(tb testing.TB, name, text string) {
	tb.Helper()
	p.write(tb, name, strings.ReplaceAll(text, "IMAGE", `stop_signal: SIGKILL, image: "`+harness.Image+`"`))
}

// serviceState returns a field of the state of a service's container.
func (p composeProject) serviceState(tb testing.TB, service, field string) string {
	tb.Helper()
	const label = "--filter=label=com.docker.compose."
	id := p.e.Must(tb, "ps", "-aq", label+"project="+filepath.Base(p.dir), label+"service="+service)
	return p.e.Must(tb, "inspect", "-f", "{{.State."+field+"}}", id)
}

func (p composeProject) serviceTime(tb testing.TB, service, field string) time.Time {
	tb.Helper()
	at, err := time.Parse(time.RFC3339Nano, p.serviceState(tb, service, field))
	if err != nil {
		tb.Fatal(err)
	}
	return at
}

func (p composeProject) requireOnWeft(t *testing.T, network string) {
	t.Helper()
	if got := p.e.Must(t, "network", "inspect", "-f", "{{.Driver}}", network); got != harness.Driver {
		t.Fatalf("network %s has the driver %s", network, got)
	}
}

func migrateKeepsStartOrder(t *testing.T, p composeProject) {
	t.Helper()
	p.writeServices(t, "compose.yaml", `services:
  db: {`+checkedService+`}
  job: {IMAGE, command: [/probe, get, "http://db"], depends_on: {db: {condition: service_healthy}}}
  app: {IMAGE, depends_on: {job: {condition: service_completed_successfully}}}
  idle: {IMAGE, depends_on: {db: {condition: service_healthy}}}
  web: {IMAGE, depends_on: [idle]}
`)
	p.compose(t, "up", "-d")
	p.compose(t, "stop", "idle")
	started := func(service string) time.Time { return p.serviceTime(t, service, "StartedAt") }
	check := func() {
		t.Helper()
		db := started("db")
		for _, service := range []string{"app", "web"} {
			if delay := started(service).Sub(db); delay < firstHealthCheck {
				t.Errorf("%s started %v after db, which was not healthy yet", service, delay)
			}
		}
		if started("idle").After(db) || started("job").After(db) {
			t.Error("the stopped service or the job was started")
		}
		if p.serviceTime(t, "app", "FinishedAt").After(p.serviceTime(t, "db", "FinishedAt")) {
			t.Error("app stopped after db")
		}
	}
	p.interfering(t, "exit 1").migrate(t, "--yes", "Undoing the steps above", "exit status 1")
	check()
	p.migrate(t, "--yes", "<nil>")
	check()
	if got, err := p.try("ls", "-Am"); got != "compose.override.yaml, compose.yaml\n" {
		t.Errorf("files %q, %v", got, err)
	}
	p.compose(t, "down")
}

func migrateIgnoresUnusedProfile(t *testing.T, p composeProject) {
	t.Helper()
	p.writeServices(t, "base.yaml", `services: {base: {IMAGE, environment: {HASH: "$$2y$$$$"}}}`)
	text := `networks: {default: {name: "a$$b${SUFFIX}"}}
services:
  app: {extends: {file: base.yaml, service: base}, hostname: "${HOST_NAME}app"}
  tool: {IMAGE, profiles: [tools]}
`
	if _, err := p.try("docker", "compose", "version"); err == nil {
		p.writeServices(t, "part.yaml", `services: {backup: {IMAGE, profiles: [backup], env_file: backup.env, user: "${BACKUP_USER}"}}`)
		text += "include: [part.yaml]\n"
	}
	p.writeServices(t, "compose.yaml", text)
	p.write(t, ".env", "HOST_NAME=prod\nSUFFIX=\n")
	p.compose(t, "up", "-d", "app", "tool")
	p.write(t, ".env", "")
	p.migrate(t, "--yes", "variables that are not set: SUFFIX;", "exit status 1")
	p.write(t, ".env", "SUFFIX=\n")
	p.migrate(t, "--yes", "resolve as before: app, ", "<nil>")
	p.requireOnWeft(t, "a$b")
	p.compose(t, "--profile", "tools", "down")
}

func migrateExtendsListOfFiles(t *testing.T, p composeProject) {
	t.Helper()
	p.writeServices(t, "compose.dev.yaml", "services: {app: {IMAGE}}")
	p.writeServices(t, "more.yaml", "services: {more: {IMAGE}}")
	const own, edited = "COMPOSE_FILE=compose.${STAGE:-dev}.yaml\n", "COMPOSE_FILE=more.yaml:compose.dev.yaml\n"
	p.write(t, ".env", own)
	if out, err := p.try("sh", "-c", `umask 077 && "$0" migrate`, harness.Suite.Weft); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got, err := p.try("stat", "-c", "%a", "compose.dev.weft.yaml", ".env"); got != "644\n600\n" {
		t.Errorf("modes of the override and .env: %q, %v", got, err)
	}
	text, err := p.try("cat", ".env")
	if err != nil {
		t.Fatal(err)
	}
	p.write(t, ".env", strings.Replace(text, own, edited, 1))
	p.compose(t, "up", "-d", "more")
	p.requireOnWeft(t, "list_default")
	p.migrate(t, "--undo --yes", "rm compose.dev.weft.yaml", "<nil>")
	if got, err := p.try("cat", ".env"); got != edited {
		t.Errorf(".env: %q, %v", got, err)
	}
	p.compose(t, "down")
}

func migrateFindsProjectDirectory(t *testing.T, p composeProject) {
	t.Helper()
	if err := os.Mkdir(filepath.Join(p.dir, "deploy"), 0o700); err != nil {
		t.Fatal(err)
	}
	p.writeServices(t, "deploy/compose.yaml", "services: {app: {IMAGE}}")
	p.compose(t, "-f", "deploy/compose.yaml", "--project-directory", ".", "up", "-d")
	const flags = "--yes -f deploy/compose.yaml "
	advice := "--project-directory " + p.dir
	p.migrate(t, flags, "add "+advice+" to", "exit status 1")
	p.migrate(t, flags+advice, "<nil>")
	p.requireOnWeft(t, "directory_default")
	p.compose(t, "-f", "deploy/compose.yaml", "--project-directory", ".", "down")
}
