//go:build e2e

package e2e

import (
	"debug/elf"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	piholeAddress  = "198.51.100.53"
	mediaAddress   = "198.51.100.54"
	printerAddress = "198.51.100.55"

	// mediaPortLabel is for a container whose gateway is on the LAN, which egress=engine does not help.
	mediaPortLabel = "traefik.http.services.media.loadbalancer.server.port=80"

	// piholePorts has no effect on Docker's macvlan.
	piholePorts = "    ports: [\"8053:80\"]\n"
)

// homeLabServices has the services of each project. Traefik has to get the ports of wiki and whoami from Docker.
var homeLabServices = map[string]string{
	"traefik": `
  traefik:
    <<: *common
    container_name: traefik
    image: traefik:test
    command:
      - /traefik
      - --global.checknewversion=false
      - --global.sendanonymoususage=false
      - --entrypoints.web.address=:80
      - --providers.docker.exposedbydefault=false
      - --providers.docker.network=proxy
    ports: ["80:80"]
    volumes: ["${SOCKET}:/var/run/docker.sock:ro"]
    networks: [proxy]
  whoami:
    <<: *common
    command: [/probe, site, 0.0.0.0]
    expose: ["80"]
    labels: [traefik.enable=true, 'traefik.http.routers.whoami.rule=Host("whoami.test")']
    networks: [proxy]
`,
	"wiki": `
  wiki:
    <<: *common
    container_name: wiki
    command: [/probe, site, 0.0.0.0]
    expose: ["80"]
    labels: [traefik.enable=true, 'traefik.http.routers.wiki.rule=Host("wiki.test")']
    networks: [default, proxy]
  db:
    <<: *common
    hostname: db
`,
	"media": `
  media:
    <<: *common
    container_name: media
    command: [/probe, site, 0.0.0.0]
    expose: ["80"]
    labels: [traefik.enable=true, 'traefik.http.routers.media.rule=Host("media.test")', ` + mediaPortLabel + `]
    networks:
      proxy:
      lan: {ipv4_address: ` + mediaAddress + `}
`,
	"pihole": `
  pihole:
    <<: *common
    container_name: pihole
    hostname: pihole
    networks:
      lan: {ipv4_address: ` + piholeAddress + `}
` + piholePorts,
}

const homeLabFile = `x-common: &common
  image: %q
  restart: unless-stopped
networks:
  proxy: {external: true}
  lan: {external: true}
services:%s`

// traefikLab is a host whose projects share the external networks proxy, a bridge, and lan, a macvlan.
type traefikLab struct {
	e        *harness.Engine
	projects map[string]composeProject
}

// programArchive returns an archive for docker import. It has the program of hack/NAME.sh as /NAME, and the loader that
// a position-independent build needs.
func programArchive(t *testing.T, name string) string {
	t.Helper()
	run := func(command string, args ...string) string {
		t.Helper()
		out, err := harness.Output(exec.Command(command, args...))
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	program := run("../hack/" + name + ".sh")
	binary, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = binary.Close() }()
	archive := filepath.Join(t.TempDir(), name+".tar")
	run("tar", "-chf", archive, "--transform", "s,.*,"+name+",", program)
	if section := binary.Section(".interp"); section != nil {
		loader, err := section.Data()
		if err != nil {
			t.Fatal(err)
		}
		run("tar", "-rhf", archive, strings.TrimRight(string(loader), "\x00"))
	}
	return harness.WrapInGzip(t, archive)
}

func newTraefikLab(t *testing.T) traefikLab {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Must(t, "import", programArchive(t, "traefik"), "traefik:test")
	e.Must(t, "network", "create", "proxy")
	e.Must(t, "network", "create", "-d", "macvlan", "-o", "parent=lan0",
		"--subnet", "198.51.100.0/24", "--gateway", harness.Client4, "--ip-range", "198.51.100.192/27", "lan")
	lab := traefikLab{e, map[string]composeProject{}}
	for name, services := range homeLabServices {
		p := composeProjectOn(t, e, name)
		p.write(t, "compose.yaml", fmt.Sprintf(homeLabFile, harness.Image, services))
		p.write(t, ".env", "SOCKET="+e.Socket()+"\n")
		lab.projects[name] = p
	}
	lab.compose(t, "up", "-d")
	lab.runPrinter(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(e.Docker("ps", "-a"))
			t.Log(e.Docker("logs", "--tail", "10", "traefik"))
		}
	})
	return lab
}

// runPrinter starts a container without Compose, on both networks.
func (l traefikLab) runPrinter(t *testing.T, labels ...string) {
	t.Helper()
	args := []string{"--restart", "always", "--network", "proxy", "--network-alias", "cups", "--expose", "80"}
	for _, label := range append(labels, "traefik.enable=true", `traefik.http.routers.printer.rule=Host("printer.test")`) {
		args = append(args, "--label", label)
	}
	l.e.Run(t, "printer", append(args, harness.Image, "/probe", "site", "0.0.0.0")...)
	l.e.Must(t, "network", "connect", "--ip", printerAddress, "lan", "printer")
}

// compose runs a command of Compose in each project.
func (l traefikLab) compose(t *testing.T, args ...string) {
	t.Helper()
	for _, p := range l.projects {
		p.compose(t, args...)
	}
}

// recreateWithNewerCompose gives the engine the Compose of Docker 29, and recreates the containers of all projects.
func (l traefikLab) recreateWithNewerCompose(t *testing.T) {
	t.Helper()
	tree, _, err := harness.Tree("29")
	if err != nil {
		t.Fatal(err)
	}
	l.projects["traefik"].useCompose(t, filepath.Join(tree, "usr/libexec/docker/cli-plugins/docker-compose"))
	l.compose(t, "up", "-d", "--force-recreate")
}

// awaitPage waits until the LAN's client gets a site from an address.
func (l traefikLab) awaitPage(t *testing.T, site, address string) {
	t.Helper()
	waittest.For(t, site+" at "+address, func() error {
		page, err := harness.Output(l.e.LAN.Client.InNet("curl", "-qsS", "--noproxy", "*", "-m", "10", "-H", "Host: "+site, "http://"+address))
		if err == nil && !strings.HasPrefix(page, site+" at ") {
			return fmt.Errorf("got %q", page)
		}
		return err
	})
}

// check tests the drivers, Traefik's routes, the fixed addresses, the names and the closed port.
func (l traefikLab) check(t *testing.T, when, proxyDriver, lanDriver string) {
	t.Helper()
	t.Log(when)
	e := l.e
	for network, want := range map[string]string{"proxy": proxyDriver, "lan": lanDriver} {
		if got := e.Must(t, "network", "inspect", "-f", "{{.Driver}}", network); got != want {
			t.Fatalf("%s has the driver %s, want %s", network, got, want)
		}
	}
	for _, site := range []string{"whoami.test", "wiki.test", "media.test", "printer.test"} {
		l.awaitPage(t, site, harness.Host4)
	}
	l.awaitPage(t, "media.test", mediaAddress)
	l.awaitPage(t, "printer.test", printerAddress)
	e.Sees(t, e.LAN.Client, piholeAddress+":80", "pihole")
	e.Dials(t, "media", "pihole", "pihole")
	e.Dials(t, "wiki", "db", "db")
	if page := e.Must(t, "exec", "wiki", "/probe", "get", "http://cups"); !strings.HasPrefix(page, "cups at ") {
		t.Errorf("the printer's alias: %s", page)
	}
	if reply := e.LAN.Client.Net(t, harness.Suite.Probe, "dial", "tcp", harness.Host4+":8053"); strings.Contains(reply, "pihole") {
		t.Errorf("Pi-hole's ignored port is open: %s", reply)
	}
}

// checkSameContainers fails if the host's containers are not those with the IDs.
func (l traefikLab) checkSameContainers(t *testing.T, ids string) {
	t.Helper()
	if got := l.e.Must(t, "ps", "-q"); got != ids {
		t.Errorf("running containers:\n%s\nwant:\n%s", got, ids)
	}
}

func TestHomeLabWithTraefikMovesToWeftAndBack(t *testing.T) {
	harness.OnlyNightly(t, "four projects behind Traefik")
	t.Parallel()
	lab := newTraefikLab(t)
	e, pihole := lab.e, lab.projects["pihole"]
	shell := composeProject{e: e, dir: "/"}
	if e.Must(t, "inspect", "-f", "{{.HostConfig.NetworkMode}}", "traefik") != "proxy" { // Compose 2.26 uses the ID.
		shell.migrate(t, "--network proxy --yes", "recreate it with Compose 2.40 or later", "exit status 1")
		lab.recreateWithNewerCompose(t)
	}
	lab.check(t, "on Docker's drivers", "bridge", "macvlan")

	const printerPortLabel = "traefik.http.services.printer.loadbalancer.server.port=80"
	shell.migrate(t, "--network proxy --yes", "recreate printer with the label "+printerPortLabel, "exit status 1")
	e.Must(t, "rm", "-f", "printer")
	lab.runPrinter(t, printerPortLabel)

	ids := e.Must(t, "ps", "-q")
	lab.projects["media"].migrate(t, "--dry-run", "weft migrate --network proxy", "weft migrate --network lan")
	shell.migrate(t, "--network proxy --yes", "Closes: traefik, traefik", "may announce", "exit status 1")
	shell.migrate(t, "--network proxy --egress engine --yes", "now uses weft", "<nil>")
	shell.migrate(t, "--network lan --yes", "Opens: pihole publishes 80/tcp", "exit status 1")
	lab.check(t, "after proxy has moved", harness.Driver, "macvlan")
	lab.checkSameContainers(t, ids)

	withoutPorts := strings.TrimSuffix(homeLabServices["pihole"], piholePorts)
	pihole.write(t, "compose.yaml", fmt.Sprintf(homeLabFile, harness.Image, withoutPorts))
	pihole.compose(t, "up", "-d")
	ids = e.Must(t, "ps", "-q")
	shell.migrate(t, "--network lan --yes", "now uses weft", "<nil>")
	lab.check(t, "after lan has moved", harness.Driver, harness.Driver)
	lab.compose(t, "up", "-d")
	lab.check(t, "after up", harness.Driver, harness.Driver)
	lab.checkSameContainers(t, ids)

	lab.compose(t, "down")
	lab.compose(t, "up", "-d")
	lab.check(t, "after down and up", harness.Driver, harness.Driver)
	e.Reboot(t)
	lab.check(t, "after a reboot", harness.Driver, harness.Driver)

	ids = e.Must(t, "ps", "-q")
	shell.migrate(t, "--network proxy --undo --yes", "now uses Docker's", "<nil>")
	shell.migrate(t, "--network lan --undo --yes", "now uses Docker's", "<nil>")
	lab.check(t, "after the way back", "bridge", "macvlan")
	lab.compose(t, "up", "-d")
	lab.checkSameContainers(t, ids)

	lab.compose(t, "down")
	e.Must(t, "rm", "-f", "printer")
	e.Must(t, "network", "rm", "proxy", "lan")
}
