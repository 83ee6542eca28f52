//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const proxiedProject = `services:
  web: {image: %q, container_name: web, expose: [80], labels: [traefik.enable=true], networks: [default, traefik]}
networks: {traefik: {external: true}}
`

func TestDoctorKnowsWhatMigrateKnows(t *testing.T) {
	t.Parallel()
	runAdviceCases(t, []adviceCase{
		{"labels", followMissingPortLabel},
		{"checkout", followRestoredFile},
	})
}

// wantUnknownPorts checks whether doctor has the finding ports-unknown, and returns its output.
func (u advisee) wantUnknownPorts(want bool) string {
	u.t.Helper()
	out, _ := u.shell("weft doctor") // The exit code may report a missing kernel feature.
	if strings.Contains(out, "ports from Docker, which does not know them") != want {
		u.t.Fatalf("want unknown ports: %t; weft doctor says:\n%s", want, out)
	}
	return out
}

// runsAs starts the test image under another name, which the container gets too.
func (u advisee) runsAs(image, flags, args string) {
	u.t.Helper()
	u.types(fmt.Sprintf("docker tag %s %s && docker run -d --name %[2]s %s %[2]s %[4]s", harness.Image, image, flags, args))
}

const plainlyLabeled = "--network proxy --expose 80 -l 'traefik.http.routers.web.rule=PathPrefix(`/`)'"

func followMissingPortLabel(u advisee) {
	u.types("weft network create proxy")
	u.runsAs("web", plainlyLabeled, "")
	u.wantUnknownPorts(false) // Nobody reads the labels.

	u.runsAs("traefik", "--network proxy", "")
	label := u.advice(u.wantUnknownPorts(true), "recreate web with the label")
	u.advice(u.types("weft explain traefik web:80"), "recreate web with the label")
	u.types("docker rm -f web")
	u.runsAs("web", plainlyLabeled+" -l "+label, "")
	u.wantUnknownPorts(false)
}

func followRestoredFile(u advisee) {
	u.types("cp compose.yaml committed && weft migrate --in-place && compose up -d")
	u.appliesChangedNetwork("cp committed compose.yaml && compose up -d")
	_, resolves := u.shell("weft explain app db:80") // An old Compose keeps the network.
	remedy := u.projectFindings()["project-names-lost"]
	if resolves == strings.Contains(remedy, "--force-recreate") {
		u.t.Fatalf("the name resolves: %t; weft doctor advises %q", resolves, remedy)
	}
	if resolves {
		return
	}
	u.t.Log(remedy)
	u.types("cd / && " + remedy)
	u.worksOn("bridge")
	if left := u.projectFindings(); len(left) > 0 {
		u.t.Errorf("weft doctor still reports %v", left)
	}
}

func TestPortsThatDockerKnowsByChanceAreNamed(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "differs by engine; in make test-all, see TestOlderDockerKnowsPortsOnlyThroughTheGatewayNetwork")
	runAdviceCases(t, []adviceCase{{"migrated", migrateBesideDockerBridge}})
}

func migrateBesideDockerBridge(u advisee) {
	u.write(u.t, "compose.yaml", fmt.Sprintf(proxiedProject, harness.Image))
	u.types("docker network create traefik && compose up -d")
	u.runsAs("traefik", "--network traefik", "")
	byChance := harness.Suite.Version.Major < 29
	if out := u.types("weft migrate"); strings.Contains(out, "only after some starts") != byChance {
		u.t.Errorf("want a warning: %t; got:\n%s", byChance, out)
	}
	u.wantUnknownPorts(byChance)
	const restarts = 12
	for range restarts {
		u.e.Must(u.t, "restart", "web")
		known := u.e.Must(u.t, "inspect", "-f", "{{len .NetworkSettings.Ports}}", "web")
		u.t.Logf("Docker knows %s ports", known)
		if known == "0" && !byChance {
			u.t.Error("Docker has lost the port")
		}
	}
}

func TestDoctorsCuresWorkWithTraefikAndPrometheus(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "needs the real programs; in make test-all, see TestDoctorKnowsWhatMigrateKnows")
	runAdviceCases(t, []adviceCase{{"traefik", cureTraefik}, {"prometheus", curePrometheus}})
}

// runsReader runs a program of this machine in a container that has the engine's socket, and the directory at /project.
func (u advisee) runsReader(name, program, network, args string) {
	u.t.Helper()
	const flags = ` -v "$PWD:/project:ro" -v "${DOCKER_HOST#unix://}:/docker.sock" -v /lib:/lib:ro -v /lib64:/lib64:ro --entrypoint /project/program`
	if _, err := harness.Output(exec.Command("cp", program, u.dir+"/program")); err != nil { // The engine may have another root.
		u.t.Fatal(err)
	}
	u.runsAs(name, "--network "+network+flags, args)
}

// awaitsPage waits until a page has a text.
func (u advisee) awaitsPage(url, text string) {
	u.t.Helper()
	waittest.For(u.t, text+" in "+url, func() error {
		if page, _ := harness.Output(u.e.InNet("curl", "-qsSi", "--noproxy", "*", "-m", "10", url)); !strings.Contains(page, text) {
			return errors.New(page)
		}
		return nil
	})
}

func cureTraefik(u advisee) {
	program, err := exec.Command("../hack/traefik.sh").Output()
	if err != nil {
		u.t.Fatalf("hack/traefik.sh: %v", err)
	}
	const site = "/probe site 0.0.0.0"
	u.types("weft network create proxy")
	u.runsAs("web", plainlyLabeled, site)
	u.runsReader("traefik", strings.TrimSpace(string(program)), "proxy",
		"--global.checknewversion=false --global.sendanonymoususage=false --providers.docker.endpoint=unix:///docker.sock")
	url := "http://" + u.e.Address(u.t, "traefik", "proxy")
	u.awaitsPage(url, "404 Not Found")

	label := u.advice(u.wantUnknownPorts(true), "recreate web with the label")
	u.types("docker rm -f web")
	u.runsAs("web", plainlyLabeled+" -l "+label, site)
	u.awaitsPage(url, "200 OK")
	u.wantUnknownPorts(false)
}

const (
	scrapedProject = `services:
  node: {image: %[1]q, container_name: node, expose: [9100], labels: [metrics_port=9100]}
  db: {image: %[1]q, container_name: db, expose: [5432]}
`
	dockerDiscovery = `scrape_configs:
- job_name: docker
  docker_sd_configs: [{host: "unix:///docker.sock", refresh_interval: 2s}]
  relabel_configs:
`
	keepByPort     = "  - {source_labels: [__meta_docker_port_private], regex: 9100, action: keep}\n"
	addressByLabel = `  - source_labels: [__meta_docker_network_ip, __meta_docker_container_label_metrics_port]
    separator: ":"
    target_label: __address__
`
)

func curePrometheus(u advisee) {
	const targets = "http://127.0.0.1:9090/api/v1/targets?state=active"
	target := func() string { return u.e.Address(u.t, "node", "shop_default") + ":9100/metrics" }
	u.write(u.t, "compose.yaml", fmt.Sprintf(scrapedProject, harness.Image))
	u.write(u.t, "jobs.yml", dockerDiscovery+keepByPort)
	u.types("compose up -d")
	u.runsReader("prometheus", netnstest.Program(u.t, "prometheus"), "host", "--config.file=/project/jobs.yml")

	u.advice(u.isRefused("weft migrate"), "gets egress=engine, because Prometheus reads the ports of node")
	u.types("weft migrate --egress engine") // node has a neighbor, so the plan needs consent.
	u.awaitsPage(targets, target())
	u.wantUnknownPorts(false)

	u.types("weft migrate --undo && weft migrate --egress driver")
	u.awaitsPage(targets, `"activeTargets":[]`)
	if out := u.wantUnknownPorts(true); !strings.Contains(out, "container node") || strings.Contains(out, "container db") {
		u.t.Errorf("want a finding for node only:\n%s", out)
	}

	u.write(u.t, "jobs.yml", dockerDiscovery+addressByLabel)
	u.types("docker restart prometheus")
	u.awaitsPage(targets, target())
	u.wantUnknownPorts(false)
}
