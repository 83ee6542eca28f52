//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The addresses that the sandbox may reach. The LAN's client has both.
const (
	listedAddress = "93.184.215.14"
	listedSite    = "93.184.216.14"
)

// restrictedProject is a Compose project that closes something, as a user of 1.3.0 may have written it.
type restrictedProject struct {
	name    string
	options string // the driver_opts of the network default
	subnet  string // the entry of its ipam.config, if any
	web     string // further lines of the service web
	others  string // further services
	port    string // the host's port for web's TCP port 80 and UDP port 53

	note       string // what the upgrade must say about the project, if anything
	refusal    string // why the next `up` fails, or ""
	old, fixed string // the edit that the note or the changelog advises
}

var restrictedProjects = []restrictedProject{
	{
		name: "sealed", options: "egress_policy: none", port: "8081",
		note: "has no --dns", refusal: "--dns", old: "hostname: sealed", fixed: "hostname: sealed\n    dns: 127.0.0.1",
	},
	{name: "sandbox", options: `egress_allow: "93.184.215.0/24,listed.test"`, web: "dns: " + vpnSite, port: "8082"},
	{
		name: "private", options: `egress: "group:vpn"`, web: "networks: [default, proxy]", port: "8083",
		others: `vpn:
    <<: *probe
    entrypoint: [busybox, sh, -ec, "ip addr add ` + vpnSite + `/32 dev lo; exec /probe serve tcp:80 udp:` + vpnSite + `:53"]
    cap_add: [NET_ADMIN]
    networks: {default: {driver_opts: {group: vpn}}}
  proxy: {<<: *probe, networks: [proxy]}`,
		refusal: "--dns", old: "hostname: private", fixed: "hostname: private\n    dns: 1.1.1.1",
	},
	{
		name: "overlay", options: `mode: overlay, policy: closed, allow: "web -> db"`, port: "8084",
		web:    "networks: {default: {driver_opts: {group: web}}}",
		others: "db: {<<: *probe, hostname: db, networks: {default: {driver_opts: {group: db}}}}",
		old:    "web -> db", fixed: "web -> db; any -> web",
	},
	{
		// Unlike the overlay above, it has a gateway, so it can change to egress=driver.
		name: "switched", options: `mode: overlay, policy: closed, allow: "any -> * tcp 80 udp 53"`, port: "8087",
		subnet: "{subnet: 10.44.0.0/24, gateway: 10.44.0.1}",
	},
	{
		name: "mistaken", options: `deny: "* -> wan"`, port: "8085",
		note: "write internet", refusal: "write internet", old: "-> wan", fixed: "-> internet",
	},
	{
		name: "tightened", port: "8086",
		note: "do not start without that policy", refusal: "policy_name: tightened_default",
		old: "driver_opts: {}", fixed: "driver_opts: {policy_name: tightened_default}",
	},
}

func (p restrictedProject) file() string {
	return fmt.Sprintf(`# Endpoint options need Compose 2.27.1.
x-probe: &probe
  image: %[1]s
  entrypoint: [/probe, serve, "tcp:80", "tcp:81", "udp:53"]
  restart: always
  stop_grace_period: 0s
services:
  web:
    <<: *probe
    hostname: %[3]s
    ports: ["%[4]s:80", "%[4]s:53/udp", "1%[4]s:81"]
    %[5]s
  %[6]s
networks:
  default: {driver: %[2]q, ipam: {driver: %[2]q, config: [%[8]s]}, driver_opts: {%[7]s}}
  proxy: {driver: %[2]q, ipam: {driver: %[2]q}}
`, harness.Image, harness.Driver, p.name, p.port, p.web, p.others, p.options, p.subnet)
}

func (p restrictedProject) editedFile() string { return strings.Replace(p.file(), p.old, p.fixed, 1) }

// restrictedHost runs all of restrictedProjects.
type restrictedHost struct{ installHost }

func (h restrictedHost) compose(project, text string, args ...string) error {
	file := filepath.Join(h.Dir, project+".yaml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	return h.Compose(file, project, args...)
}

func (h restrictedHost) mustCompose(t *testing.T, project, text string, args ...string) {
	t.Helper()
	if err := h.compose(project, text, args...); err != nil {
		t.Fatal(err)
	}
}

// serveInternet lets the LAN's client stand for the sites that the sandbox may reach.
func (h restrictedHost) serveInternet(t *testing.T) {
	t.Helper()
	client := h.LAN.Client
	for _, address := range []string{listedAddress, listedSite} {
		client.Net(t, "ip", "addr", "add", address+"/32", "dev", "lo")
		h.Net(t, "ip", "route", "add", address, "via", harness.Client4)
	}
	client.Serve(t, "tcp:7000", "udp:"+listedAddress+":53")
	startProviderDaemon(t, h.Engine, harness.Suite.Probe, "site", listedSite)
	siteDNS(t, h.Engine, "--address=/listed.test/"+listedSite)
}

// wantAllowedPaths checks every path that the projects' users rely on.
func (h restrictedHost) wantAllowedPaths(t *testing.T) {
	t.Helper()
	for _, p := range restrictedProjects {
		h.Sees(t, h.LAN.Client, harness.Host4+":"+p.port, p.name)
	}
	h.Dials(t, "overlay-web-1", h.Address(t, "overlay-db-1", "overlay_default"), "db")
	h.Dials(t, "private-proxy-1", h.Address(t, "private-web-1", "private_proxy"), "private")
	h.awaitOutput(t, "private-web-1", h.Address(t, "private-web-1", "private_default"), "dial", "tcp", vpnSite+":80")
	h.awaitOutput(t, "sandbox-web-1", harness.Host4, "dial", "tcp", listedAddress+":7000")
	h.awaitOutput(t, "sandbox-web-1", "listed.test at "+listedSite, "get", "https://listed.test/")
	resolves(t, commandsIn(t, h.Engine, "sandbox-web-1"), "listed.test", dockerDNS, listedSite)
	awaitClosed(t, h.LAN.Client, harness.Host4+":18086")
}

// awaitOutput waits until the probe prints a text in a container.
func (h restrictedHost) awaitOutput(t *testing.T, container, want string, args ...string) {
	t.Helper()
	waittest.For(t, fmt.Sprintf("%s gets %q from %s", container, want, args), func() error {
		out, err := h.Docker(append([]string{"exec", container, "/probe"}, args...)...)
		if !strings.Contains(out, want) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
}

// startFlows sends datagrams along the allowed paths.
func (h restrictedHost) startFlows(t *testing.T) map[string]*harness.Streamer {
	t.Helper()
	flows := map[string]*harness.Streamer{}
	for _, p := range restrictedProjects {
		// On two networks, the probe's datagrams come from the address on the route to the client, not from that of the port.
		if p.name != "private" {
			flows["the published port of "+p.name] = harness.StartFlow(t, h.LAN.Client, harness.Host4+":"+p.port)
		}
	}
	for container, to := range map[string]string{
		"sandbox-web-1":   listedAddress,
		"private-web-1":   vpnSite,
		"private-proxy-1": h.Address(t, "private-web-1", "private_proxy"),
		"overlay-web-1":   h.Address(t, "overlay-db-1", "overlay_default"),
	} {
		flows[container+" to "+to] = h.startIn(t, container, "flow", to+":53")
	}
	return flows
}

func (h restrictedHost) startIn(t *testing.T, container, command, to string) *harness.Streamer {
	t.Helper()
	s := harness.StartUntilClosed(t, commandsIn(t, h.Engine, container)("/probe", command, to))
	s.AwaitAnswer(t)
	return s
}

// upgradeUnderTraffic returns what `weft install` has printed.
func (h restrictedHost) upgradeUnderTraffic(t *testing.T) string {
	t.Helper()
	const why = "the earlier release lacks the routes that confine the sandbox and the container behind the gateway"
	h.Allow("routing rule for table", 1, 3, why)
	h.Allow("route add throw", 1, 6, why)
	h.Allow("route add unreachable", 1, 2, why)
	flows := h.startFlows(t)
	// A connection to a listed name passes through the plugin, and ends whenever that stops.
	streams := map[string]*harness.Streamer{"a listed address": h.startIn(t, "sandbox-web-1", "stream", listedAddress+":7000")}
	for _, p := range restrictedProjects {
		streams["the published port of "+p.name] = harness.StartStream(t, h.LAN.Client, harness.Host4+":"+p.port)
	}
	out, err := h.AsUser("sh", "-c", fmt.Sprintf("%s %s/weft install --bin-dir %s 2>&1", h.busEnv(), harness.Suite.Bundle, h.Home()))
	t.Log(out)
	if err != nil || !strings.Contains(out, "+ weft upgrade") {
		t.Fatalf("weft install has not upgraded: %v", err)
	}
	h.wantAllowedPaths(t)
	for what, flow := range flows {
		if lost, outage := flow.Lost(t); lost > 0 {
			t.Errorf("%s: %d datagrams were lost, up to %v in a row", what, lost, outage)
		}
	}
	for what, stream := range streams {
		stream.Finish(t, what)
	}
	return out
}

// notesAbout returns the lines that name a project.
func notesAbout(project, output string) (notes string) {
	for line := range strings.Lines(output) {
		if strings.Contains(line, "in the Compose project "+project+")") {
			notes += line
		}
	}
	return notes
}

// TestUpgradeKeepsRestrictedNetworksRunning upgrades from the last release that accepted all of restrictedProjects.
// Nothing that they allow may fail, except at the next `up` and as the upgrade or the changelog has announced.
func TestUpgradeKeepsRestrictedNetworksRunning(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	earlier := releasetest.Bundle(t, releaseWithBypassedPolicies)
	h := restrictedHost{newInstallHost(t, nil)}
	h.serveInternet(t)
	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "set", harness.PluginName, "UNDERLAY=lan0")
	h.Must(t, "plugin", "enable", harness.PluginName)
	for _, p := range restrictedProjects {
		h.mustCompose(t, p.name, p.file(), "up", "-d")
	}
	const tighten = `printf 'policy=closed\nallow any -> * tcp 80\nallow any -> * udp 53\n' | "$0" policy set tightened_default -`
	if out, err := h.AsUser("sh", "-c", tighten, filepath.Join(earlier, "rootfs/weft")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	h.wantAllowedPaths(t)
	containers := strings.Fields(h.Must(t, "ps", "-q"))
	inspect := append([]string{"inspect", "-f", "{{.Name}} {{.State.Running}}{{range .NetworkSettings.Networks}} {{.IPAddress}}{{end}}"}, containers...)
	before := h.Must(t, inspect...)
	wantAllBack := func(after string) {
		t.Helper()
		waittest.For(t, "all containers run at their addresses after "+after, func() error {
			if diff := cmp.Diff(before, h.Must(t, inspect...)); diff != "" {
				return errors.New(diff)
			}
			return nil
		})
		h.wantAllowedPaths(t)
	}

	output := h.upgradeUnderTraffic(t)
	for _, p := range restrictedProjects {
		if notes := notesAbout(p.name, output); !strings.Contains(notes, p.note) {
			t.Errorf("the notes about %s are %q, want %q", p.name, notes, p.note)
		}
	}
	h.Sees(t, h.LAN.Client, harness.Host4+":18087", "switched")
	for _, command := range []string{"stop", "start"} { // Under load, docker restart can leave a container without docker exec.
		h.Must(t, append([]string{command}, containers...)...)
	}
	wantAllBack("their restart")
	awaitClosed(t, h.LAN.Client, harness.Host4+":18087")
	if harness.Nightly(t.Name() + ": a restart of the engine") {
		h.Stop(t)
		h.Start(t)
		h.WaitPlugin(t)
		wantAllBack("a restart of the engine")
	}

	for _, p := range restrictedProjects {
		h.mustCompose(t, p.name, p.file(), "down")
		if p.refusal != "" {
			if err := h.compose(p.name, p.file(), "up", "-d"); !strings.Contains(fmt.Sprint(err), p.refusal) {
				t.Errorf("up of %s without the edit: got %v, want a refusal with %q", p.name, err, p.refusal)
			}
		}
		h.mustCompose(t, p.name, p.editedFile(), "up", "-d", "--force-recreate")
	}
	h.wantAllowedPaths(t)
}
