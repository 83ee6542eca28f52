//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// substituteImages has substitutes, built from the probe, for the images that the examples name. The tests cannot reach
// a registry, and the probe listens on the same ports.
var substituteImages = map[string]string{
	"nginx:alpine": `CMD ["/probe","serve","tcp:80"]`,
	"redis:alpine": `CMD ["/probe","serve","tcp:6379"]`,

	"pihole/pihole:latest":                         `CMD ["/probe","serve","tcp:80","tcp:53","udp:53"]`,
	"ghcr.io/home-assistant/home-assistant:stable": `CMD ["/probe","serve","tcp:8123"]`,
	"python:3-slim":                                `CMD ["/probe","serve","tcp:80"]`,
	"plexinc/pms-docker:latest":                    `CMD ["/probe","serve","tcp:32400"]`,
}

// example has the checks for one file of examples/.
type example struct {
	before func(w *world) // the function that prepares the host for the example
	probes []probe
}

func exampleTable() map[string]example {
	return map[string]example{
		"compose.yaml": {probes: []probe{
			{name: "from outside", run: dial("client", "tcp", "host:8090", "-wait", patience()), want: "web sees client"},
			{name: "to the cache by name", run: dial("web", "tcp", "name/cache:6379"), want: "cache sees web@back"},
			{name: "web to outside", run: dial("web", "tcp", "client:7000"), want: "client sees host"},
			{name: "cache to outside", run: dial("cache", "tcp", "client:7000"), want: "unreachable"},
		}},
		"addresses.yaml": {probes: []probe{
			{name: "from outside", run: dial("client", "tcp", "host:8091", "-wait", patience()), want: "web sees client"},
			{name: "from outside, IPv6", run: dial("client", "tcp", "host6:8091"), want: "web sees client"},
			{name: "addresses", run: fact("web", func(_ *world, ifs []iface) string { return strings.Join(ifs[0].Addrs, " ") }),
				want: "10.42.0.10/24 fd42::10/64"},
			{name: "interface", run: fact("web", interfaceFacts), want: "eth0 mtu 1400 up"},
			{name: "bridge", run: func(w *world) string { return strings.Fields(w.e.net(w, "ip", "-br", "link", "show", "lab0"))[0] }, want: "lab0"},
		}},
		"dhcp.yaml": {
			before: func(w *world) { w.e.lan.dhcpHost(w) },
			probes: []probe{
				{name: "from the LAN", run: dial("client", "tcp", "web:80", "-wait", patience()), want: "web sees client"},
				{name: "to the LAN", run: dial("web", "tcp", "client:7000"), want: "client sees web"},
				{name: "from the host", run: dial("host", "tcp", "web:80"), want: "web sees host"},
				{name: "published, from the LAN", run: answered("client", "host:8092"), want: "web"},
			},
		},
		"reservations.yaml": {probes: []probe{
			{name: "to what has a reservation", run: dial("web", "tcp", "name/db:6379", "-wait", patience()), want: "db sees web"},
			{name: "its address", run: fact("db", func(_ *world, ifs []iface) string { return ifs[0].Addrs[0] + " " + ifs[0].MAC }),
				want: "10.41.0.20/24 02:00:0a:29:00:14"},
		}},
		"rates.yaml": {probes: []probe{
			{name: "from outside", run: dial("client", "tcp", "host:8093", "-wait", patience()), want: "web sees client"},
			{name: "the backup to outside", run: dial("backup", "tcp", "client:7000"), want: "client sees host"},
			{name: "its limit", run: limits, want: "tbf 2500000"},
		}},
		"existing-bridge.yaml": {
			before: func(w *world) {
				w.e.net(w, "ip", "link", "add", "br0", "type", "bridge")
				w.e.net(w, "ip", "addr", "add", "10.43.0.1/24", "dev", "br0")
				w.e.net(w, "ip", "link", "set", "br0", "up")
			},
			probes: []probe{
				{name: "from the host", run: dial("host", "tcp", "web:80", "-wait", patience()), want: "web sees 10.43.0.1"},
			},
		},
		"lan.yaml": {
			before: homeLAN,
			probes: []probe{
				{name: "from the LAN", run: dial("client", "tcp", "dns:80", "-wait", patience()), want: "dns sees router"},
				{name: "to the LAN", run: dial("web", "tcp", "router:7000"), want: "client sees web"},
				{name: "address", run: fact("dns", func(_ *world, ifs []iface) string { return ifs[0].Addrs[0] }), want: "192.168.1.230/24"},
				{name: "from the host", run: dial("host", "tcp", "web:80"), want: "web sees lan.host"},
				{name: "by name", run: dial("web", "tcp", "name/dns:80"), want: "dns sees web"},
				{name: "from a bridge", run: answered("cache", "web:80"), want: "web"},
				{name: "published, from the LAN", run: answered("client", "lan.host:8094"), want: "web"},
			},
		},
		"home-lab.yaml": {
			before: homeLAN,
			probes: []probe{
				{name: "DNS, from the LAN", run: dial("client", "udp", "pihole:53", "-wait", patience()), want: "pihole sees router"},
				{name: "DNS, from the host", run: dial("host", "udp", "pihole:53"), want: "pihole sees lan.host"},
				{name: "addresses", run: func(w *world) string {
					return strings.Join([]string{w.address["pihole"], w.address["homeassistant"], w.address["plex"]}, " ")
				}, want: "192.168.1.241 192.168.1.242 192.168.1.243"},
				{name: "Home Assistant to the LAN", run: dial("homeassistant", "tcp", "router:7000"), want: "client sees homeassistant"},
				{name: "Plex, from the LAN", run: dial("client", "tcp", "plex:32400"), want: "plex sees router"},
			},
		},
		"routed.yaml": {probes: []probe{
			{name: "from outside at its own address", run: dial("client", "tcp", "web:80", "-wait", patience()), want: "web sees client"},
			{name: "to outside", run: dial("web", "tcp", "client:7000"), want: "client sees web"},
		}},
		"policy.yaml": {
			before: func(w *world) {
				// The client's machine gets a public address and simulates the internet.
				w.e.lan.client.net(w, "ip", "addr", "replace", "9.9.9.9/32", "dev", "lan0")
				w.e.net(w, "ip", "route", "replace", "9.9.9.9", "via", client4)
				w.e.lan.client.serve(w, "tcp:443", "udp:53")
				w.learn("internet", "9.9.9.9")
			},
			probes: []probe{
				{name: "published, from the LAN", run: dial("client", "tcp", "host:8095", "-wait", patience()), want: "web sees client"},
				{name: "web to api", run: dial("web", "tcp", "name/api:80"), want: "api sees web"},
				{name: "api to db", run: dial("api", "tcp", "name/db:6379"), want: "db sees api"},
				{name: "api to the internet", run: dial("api", "tcp", "internet:443"), want: "client sees host"},
				{name: "api to the DNS server", run: dial("api", "udp", "client:53"), want: "client sees host"},
				{name: "web to db", run: dial("web", "tcp", "db:6379"), want: "timeout"},
				{name: "api to web", run: dial("api", "tcp", "web:80"), want: "timeout"},
				{name: "api to the published port", run: dial("api", "tcp", "host:8095"), want: "timeout"},
				{name: "web to the internet", run: dial("web", "tcp", "internet:443"), want: "timeout"},
				{name: "api to the LAN", run: dial("api", "tcp", "client:7000"), want: "timeout"},
				{name: "the host to api", run: dial("host", "tcp", "api:80"), want: "timeout"},
			},
		},
		"agent-sandbox.yaml":    sandboxExample(),
		"address-server.yaml":   serverExample(),
		"isolated-tenants.yaml": tenantsExample(),
	}
}

// limits returns the rate of each token bucket, in bytes per second.
func limits(w *world) string {
	var list []struct {
		Kind    string
		Options struct{ Rate int }
	}
	if err := json.Unmarshal([]byte(w.e.net(w, "tc", "-j", "qdisc", "show")), &list); err != nil {
		return err.Error()
	}
	var out []string
	for _, q := range list {
		if q.Options.Rate > 0 {
			out = append(out, fmt.Sprint(q.Kind, " ", q.Options.Rate))
		}
	}
	return strings.Join(out, ", ")
}

// answered returns a check that dials a server and yields only the server's name. It omits the client address that the
// server saw, because that depends on the host sub-interface.
func answered(from, to string) func(*world) string {
	return func(w *world) string {
		who, _, _ := strings.Cut(w.dialFrom(from, "tcp", to), " sees ")
		return who
	}
}

// homeLAN gives the host an address as on a home LAN, with the client as its router.
func homeLAN(w *world) {
	w.e.net(w, "ip", "addr", "replace", "192.168.1.10/24", "dev", "lan0")
	w.e.lan.client.net(w, "ip", "addr", "replace", "192.168.1.1/24", "dev", "lan0")
	w.learn("lan.host", "192.168.1.10")
	w.learn("router", "192.168.1.1")
}

// TestComposeExamplesWork runs every file of examples/ with Compose.
func TestComposeExamplesWork(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	e.lan.client.serve(t, "tcp:7000")
	for name, cmd := range substituteImages {
		e.must(t, "import", "--change", cmd, suite.image, name)
	}
	files, err := filepath.Glob("../examples/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("examples: %v, %v", files, err)
	}
	table := exampleTable()
	for _, f := range files {
		if filepath.Base(f) == "cluster" {
			continue // TestClusterExamplesWorkOnTwoHosts runs these files, which need several hosts.
		}
		if filepath.Base(f) == "routed" {
			continue // TestSubnetsAreAnnouncedToRouterByBGP runs these files, which need routers.
		}
		if filepath.Base(f) == "discovery.yaml" {
			continue // TestDiscoveryRelaysMDNSSSDPAndWakeOnLAN runs this file with every engine.
		}
		if filepath.Base(f) == "names.yaml" {
			continue // TestDNSNamesResolveOnlyWhereAllowed runs this file, which needs the engine's socket.
		}
		if f == vpnFile {
			continue // TestVPNExampleLeaksNothingOutsideTunnel runs this file on a host of its own.
		}
		x, ok := table[filepath.Base(f)]
		if !ok {
			t.Errorf("%s is not tested", f)
			continue
		}
		t.Run(filepath.Base(f), func(t *testing.T) { e.runExample(t, f, x) })
	}
}

func (e *engine) runExample(t *testing.T, file string, x example) {
	t.Helper()
	w := newWorld(t, e, ours)
	if x.before != nil {
		x.before(w)
	}
	if err := e.compose(file, "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := e.compose(file, "example", "down"); err != nil {
			t.Error(err)
		}
		e.checkClean(t)
	}()
	w.readComposeContainers()
	for _, p := range x.probes {
		if got := w.retryProbe(p); got != p.want {
			t.Errorf("%s: %q, want %q", p.name, got, p.want)
		}
	}
}

// readComposeContainers finds the containers by their service names.
func (w *world) readComposeContainers() {
	w.Helper()
	for id := range strings.FieldsSeq(w.e.must(w, "ps", "-q")) {
		service := w.e.must(w, "inspect", "-f", `{{index .Config.Labels "com.docker.compose.service"}}`, id)
		w.pids[service] = w.e.containerPID(w, id)
		// The probe responds with its host name, which the engine chooses because Compose sets none.
		host := w.e.must(w, "inspect", "-f", "{{.Config.Hostname}}", id)
		w.names[host] = service
		nets := w.e.must(w, "inspect", "-f", `{{range $n, $x := .NetworkSettings.Networks}}{{$n}} {{$x.IPAddress}} {{$x.Gateway}}{{"\n"}}{{end}}`, id)
		lines := strings.Split(nets, "\n")
		for _, l := range lines {
			f := strings.Fields(l)
			symbol := service
			if len(lines) > 1 {
				_, net, _ := strings.Cut(f[0], "_")
				symbol += "@" + net
			}
			w.learn(symbol, f[1])
			if len(f) > 2 && w.symbol[f[2]] == "" && f[2] != "10.43.0.1" {
				w.learn("gateway", f[2])
			}
		}
	}
}

// compose runs Compose against this engine. It uses Debian 12's Compose, or a newer one for files that require it.
func (e *engine) compose(file, project string, args ...string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	program := []string{"docker-compose"}
	if strings.Contains(string(text), "Compose 2.27.1") {
		dir, client, err := tree("29")
		if err != nil {
			return err
		}
		program = append(client[:len(client)-1], filepath.Join(dir, "usr/libexec/docker/cli-plugins/docker-compose"))
	}
	c := exec.Command(program[0], slices.Concat(program[1:], []string{"-f", file, "-p", project}, args)...)
	c.Env = append(hostEnv(), "DOCKER_HOST=unix://"+e.socket(), "DOCKER_CONFIG="+e.dir, "COMPOSE_HTTP_TIMEOUT=120",
		"PARENT=lan0", "IPAM_SERVER=https://"+ipam4+":8443", "WG_CONF="+filepath.Join(e.dir, "wg0.conf"))
	_, err = output(c)
	return err
}
