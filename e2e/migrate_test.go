//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const migratedProject = `services:
  web: {image: %[1]q, ports: ["8080:80"]}
  db: {image: %[1]q, volumes: [/data]}
  side: {image: %[1]q, network_mode: "service:web", command: [/probe, serve, "tcp:81"]}
  idle: {image: %[1]q, volumes: [/data], profiles: [tools]}
`

// killWeft ends weft once it has removed a network. It closes the inherited lock first, because it may outlive weft.
const killWeft = `docker "$@"; exec 3<&-; kill -KILL $PPID; exit`

// composeProject is a directory in which a user types commands, with the Compose that comes with the engine.
type composeProject struct {
	e    *harness.Engine
	dir  string
	path string // a directory that is searched for programs first, or ""
}

func newComposeProject(t *testing.T) composeProject {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	return composeProjectOn(t, e, "shop")
}

// composeProjectOn makes the directory of a project. One engine can have several projects.
func composeProjectOn(tb testing.TB, e *harness.Engine, name string) composeProject {
	tb.Helper()
	p := composeProject{e: e, dir: filepath.Join(e.Dir, name)}
	if err := os.Mkdir(p.dir, 0o700); err != nil {
		tb.Fatal(err)
	}
	if program := os.Getenv("E2E_COMPOSE"); program != "" {
		p.useCompose(tb, program)
	}
	return p
}

// useCompose makes a program the engine's docker compose.
func (p composeProject) useCompose(tb testing.TB, program string) {
	tb.Helper()
	plugin := filepath.Join(p.e.Dir, "cli-plugins", "docker-compose")
	if _, err := harness.Output(exec.Command("install", "-D", "--compare", program, plugin)); err != nil {
		tb.Fatal(err)
	}
	version, err := p.try("docker", "compose", "version")
	if err != nil {
		tb.Fatalf("%s as docker compose: %v: %s", program, err, version)
	}
	tb.Log(strings.TrimSpace(version))
}

// interfering returns the project with a docker command that runs a shell command before it removes a network.
func (p composeProject) interfering(t *testing.T, command string) composeProject {
	t.Helper()
	return p.intercepting(t, "'network rm '*", command)
}

// failingOnWeft returns the project with a docker command that starts no container while a network is on weft.
// Containers that start at once do not pass that command, so one must start alone.
func (p composeProject) failingOnWeft(t *testing.T) composeProject {
	t.Helper()
	return p.intercepting(t, "'start '*", "docker network ls --format {{.Driver}} | grep -q weft && exit 1")
}

// misleadingCompose returns the project with a Compose that creates networks from a file which sed has edited.
func (p composeProject) misleadingCompose(t *testing.T, sed string) composeProject {
	t.Helper()
	return p.intercepting(t, "*'up --no-start --scale weft-'*", "sed -i '"+sed+"' compose.yaml")
}

func (p composeProject) try(args ...string) (string, error) {
	c := p.e.Inside(append([]string{"env", "-C", p.dir}, args...)...)
	c.Env = append(c.Env, "DOCKER_HOST=unix://"+p.e.Socket(), "DOCKER_CONFIG="+p.e.Dir)
	if p.path != "" {
		c.Env = append(c.Env, "PATH="+p.path+":"+os.Getenv("PATH"))
	}
	out, err := c.CombinedOutput()
	return string(out), err
}

func (p composeProject) compose(tb testing.TB, args ...string) {
	tb.Helper()
	program := []string{"docker", "compose"}
	if _, err := p.try("docker", "compose", "version"); err != nil {
		program = []string{"docker-compose"}
	}
	if out, err := p.try(append(program, args...)...); err != nil {
		tb.Fatalf("%v: %s", err, out)
	}
}

// startedByCompose1 reports whether the project's containers are those of Compose 1.
func (p composeProject) startedByCompose1(t *testing.T) bool {
	t.Helper()
	return strings.HasPrefix(p.e.Must(t, "ps", "--format", `{{.Label "com.docker.compose.version"}}`), "1.")
}

// migrate runs weft migrate. Its output, followed by its exit status, must have all the texts.
func (p composeProject) migrate(tb testing.TB, flags string, want ...string) {
	tb.Helper()
	out, err := p.try(append([]string{harness.Suite.Weft, "migrate"}, strings.Fields(flags)...)...)
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(out, err), text) {
			tb.Fatalf("weft migrate %s: no %q in: %s%v", flags, text, out, err)
		}
	}
}

func (p composeProject) write(tb testing.TB, name, text string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// containers describes what must survive: names, IDs, states, volumes and networks.
func (p composeProject) containers(t *testing.T) string {
	t.Helper()
	const format = `{{.Name}} {{.Id}} {{.State.Running}} {{range .Mounts}}{{.Name}}{{end}} {{range $name, $_ := .NetworkSettings.Networks}}{{$name}}{{end}}.`
	ids := strings.Fields(p.e.Must(t, "ps", "-aq"))
	lines := strings.Split(p.e.Must(t, append([]string{"inspect", "-f", format}, ids...)...), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func TestMigrateKeepsContainersThroughKillUndoAndRollback(t *testing.T) {
	t.Parallel()
	p := newComposeProject(t)
	e := p.e
	p.write(t, "compose.yaml", fmt.Sprintf(migratedProject, harness.Image))
	p.compose(t, "up", "-d", "--scale", "db=2")
	p.compose(t, "up", "--no-start", "idle")
	before := p.containers(t)
	check := func(driver, files string) {
		t.Helper()
		if got := p.containers(t); got != before {
			t.Fatalf("containers:\n%s\nwant:\n%s", got, before)
		}
		if got := e.Must(t, "network", "inspect", "-f", "{{.Driver}}", "shop_default"); got != driver {
			t.Fatalf("driver %s, want %s", got, driver)
		}
		if got, err := p.try("ls", "-Am"); got != files+"\n" {
			t.Fatalf("files %q, %v; want %s", got, err, files)
		}
	}

	p.migrate(t, "", "The containers keep their files", "`docker ps` will not", "add --yes", "exit status 1")
	p.migrate(t, "--dry-run", "+ docker network rm -- shop_default", "<nil>")
	check("bridge", "compose.yaml")

	if harness.Nightly(t.Name() + ": a rollback before any network is gone") {
		p.interfering(t, "exit 1").migrate(t, "--yes", "Undoing the steps above", "exit status 1")
		check("bridge", "compose.yaml")
	}

	p.interfering(t, killWeft).migrate(t, "--yes", "+ docker network rm")
	p.migrate(t, "--yes", "did not finish", "resolve as before: db, web\n", "answer as before: 8080\n", "<nil>")
	p.compose(t, "up", "-d", "web")
	p.migrate(t, "", "uses weft already", "<nil>")
	check(harness.Driver, "compose.override.yaml, compose.yaml")

	p.migrate(t, "--undo --yes", "resolve as before: db, web\n", "<nil>")
	check("bridge", "compose.yaml")

	p.write(t, "compose.override.yaml", "services: {db: {}}\n")
	p.failingOnWeft(t).migrate(t, "--yes", "write compose.weft.yaml", "Undoing the steps above", "exit status 1")
	check("bridge", "compose.override.yaml, compose.yaml")
	if harness.Nightly(t.Name() + ": the rollback of a run that was killed") {
		p.interfering(t, killWeft).migrate(t, "--yes", "+ docker network rm")
		p.failingOnWeft(t).migrate(t, "--yes", "did not finish", "Undoing the steps above", "exit status 1")
		check("bridge", "compose.override.yaml, compose.yaml")
		p.interfering(t, killWeft).migrate(t, "--yes", "+ docker network rm")
		p.migrate(t, "--undo --yes", "did not finish", "as it was before", "<nil>")
		check("bridge", "compose.override.yaml, compose.yaml")
	}
	p.compose(t, "--profile", "tools", "down", "-v")
}

// guardedProject has a macvlan network without a gateway, on a link where the host has no router.
const guardedProject = `services:
  sensor: {image: %q, hostname: "${HOST_NAME:-test}", networks: [iot]%s}
  db: {image: %[1]q}
networks:
  iot:
    driver: macvlan
    driver_opts: {parent: iot0}
    ipam: {config: [{subnet: 192.168.20.0/24}]}
`

//tier:older-engines weft migrate with Compose 1
func TestMigrateRefusesLossesAndKeepsGateway(t *testing.T) {
	t.Parallel()
	p := newComposeProject(t)
	e := p.e
	e.Net(t, "ip", "link", "add", "iot0", "up", "type", "veth", "peer", "name", "iot1")
	e.Net(t, "ip", "link", "set", "iot1", "up")
	p.write(t, "compose.yaml", fmt.Sprintf(guardedProject, harness.Image, ""))
	p.write(t, "prod.env", "HOST_NAME=prod\n")
	p.compose(t, "--env-file", "prod.env", "up", "-d")
	gateway := func() string {
		id := e.Must(t, "ps", "-q", "--filter", "name=sensor")
		return e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.shop_iot.Gateway}}", id)
	}
	before, gatewayBefore := p.containers(t), gateway()

	const flags = "--yes --env-file prod.env"
	p.write(t, "compose.yaml", fmt.Sprintf(guardedProject, harness.Image, `, ports: ["8080:80"]`))
	p.migrate(t, flags, "weft would open them", "exit status 1")

	p.write(t, "compose.yaml", fmt.Sprintf(guardedProject, harness.Image, ""))
	p.migrate(t, "--yes", "was started with --env-file", "exit status 1")
	p.migrate(t, flags+" --egress engine", "egress: engine", "<nil>")
	if after := p.containers(t); after != before {
		t.Errorf("containers:\n%s\nwant:\n%s", after, before)
	}
	if got := gateway(); got != gatewayBefore {
		t.Errorf("gateway %q, want %q", got, gatewayBefore)
	}
	p.compose(t, "down", "-v")
}
