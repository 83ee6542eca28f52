//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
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

	"ghcr.io/matter-js/python-matter-server:stable": `CMD ["/probe","serve","tcp:5580"]`,
}

// example has the checks for one file of examples/.
type example struct {
	before func(w *parity.World) // the function that prepares the host for the example
	probes []parity.Probe
}

func exampleTable() map[string]example {
	return map[string]example{
		"compose.yaml": {probes: []parity.Probe{
			{Name: "from outside", Run: parity.Dial("client", "tcp", "host:8090", "-wait", harness.Patience()), Want: "web sees client"},
			{Name: "to the cache by name", Run: parity.Dial("web", "tcp", "name/cache:6379"), Want: "cache sees web@back"},
			{Name: "web to outside", Run: parity.Dial("web", "tcp", "client:7000"), Want: "client sees host"},
			{Name: "cache to outside", Run: parity.Dial("cache", "tcp", "client:7000"), Want: "unreachable"},
		}},
		"addresses.yaml": {probes: []parity.Probe{
			{Name: "from outside", Run: parity.Dial("client", "tcp", "host:8091", "-wait", harness.Patience()), Want: "web sees client"},
			{Name: "from outside, IPv6", Run: parity.Dial("client", "tcp", "host6:8091"), Want: "web sees client"},
			{Name: "addresses", Run: parity.Fact("web", func(_ *parity.World, ifs []harness.Iface) string { return strings.Join(ifs[0].Addrs, " ") }),
				Want: "10.42.0.10/24 fd42::10/64"},
			{Name: "interface", Run: parity.Fact("web", interfaceFacts), Want: "eth0 mtu 1400 up"},
			{Name: "bridge", Run: func(w *parity.World) string {
				return strings.Fields(w.Engine.Net(w, "ip", "-br", "link", "show", "lab0"))[0]
			}, Want: "lab0"},
		}},
		"dhcp.yaml": {
			before: func(w *parity.World) {
				w.Engine.LAN.DHCPHost(w)
				useRouter(w, w.Engine, harness.Client4)
			},
			probes: []parity.Probe{
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "web:80", "-wait", harness.Patience()), Want: "web sees client"},
				{Name: "to the LAN", Run: parity.Dial("web", "tcp", "client:7000"), Want: "client sees web"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "web:80"), Want: "web sees host"},
				{Name: "published, from the LAN", Run: answered("client", "host:8092"), Want: "web"},
			},
		},
		"reservations.yaml": {probes: []parity.Probe{
			{Name: "to what has a reservation", Run: parity.Dial("web", "tcp", "name/db:6379", "-wait", harness.Patience()), Want: "db sees web"},
			{Name: "its address", Run: parity.Fact("db", func(_ *parity.World, ifs []harness.Iface) string { return ifs[0].Addrs[0] + " " + ifs[0].MAC }),
				Want: "10.41.0.20/24 02:00:0a:29:00:14"},
		}},
		"rates.yaml": {probes: []parity.Probe{
			{Name: "from outside", Run: parity.Dial("client", "tcp", "host:8093", "-wait", harness.Patience()), Want: "web sees client"},
			{Name: "the backup to outside", Run: parity.Dial("backup", "tcp", "client:7000"), Want: "client sees host"},
			{Name: "its limit", Run: limits, Want: "tbf 2500000"},
		}},
		"existing-bridge.yaml": {
			before: func(w *parity.World) {
				w.Engine.Net(w, "ip", "link", "add", "br0", "type", "bridge")
				w.Engine.Net(w, "ip", "addr", "add", "10.43.0.1/24", "dev", "br0")
				w.Engine.Net(w, "ip", "link", "set", "br0", "up")
			},
			probes: []parity.Probe{
				{Name: "from the host", Run: parity.Dial("host", "tcp", "web:80", "-wait", harness.Patience()), Want: "web sees 10.43.0.1"},
			},
		},
		"lan.yaml": {
			before: homeLAN,
			probes: []parity.Probe{
				{Name: "from the LAN", Run: parity.Dial("client", "tcp", "dns:80", "-wait", harness.Patience()), Want: "dns sees router"},
				{Name: "to the LAN", Run: parity.Dial("web", "tcp", "router:7000"), Want: "client sees web"},
				{Name: "address", Run: parity.Fact("dns", func(_ *parity.World, ifs []harness.Iface) string { return ifs[0].Addrs[0] }), Want: "192.168.1.230/24"},
				{Name: "from the host", Run: parity.Dial("host", "tcp", "web:80"), Want: "web sees lan.host"},
				{Name: "by name", Run: parity.Dial("web", "tcp", "name/dns:80"), Want: "dns sees web"},
				{Name: "from a bridge", Run: answered("cache", "web:80"), Want: "web"},
				{Name: "published, from the LAN", Run: answered("client", "lan.host:8094"), Want: "web"},
			},
		},
		"home-lab.yaml": {
			before: homeLAN,
			probes: []parity.Probe{
				{Name: "DNS, from the LAN", Run: parity.Dial("client", "udp", "pihole:53", "-wait", harness.Patience()), Want: "pihole sees router"},
				{Name: "DNS, from the host", Run: parity.Dial("host", "udp", "pihole:53"), Want: "pihole sees lan.host"},
				{Name: "addresses", Run: func(w *parity.World) string {
					return strings.Join([]string{w.Address["pihole"], w.Address["homeassistant"], w.Address["plex"]}, " ")
				}, Want: "192.168.1.241 192.168.1.242 192.168.1.243"},
				{Name: "Home Assistant to the LAN", Run: parity.Dial("homeassistant", "tcp", "router:7000"), Want: "client sees homeassistant"},
				{Name: "Home Assistant to Matter", Run: answered("homeassistant", "name/matter:5580"), Want: "matter"},
				{Name: "Plex, from the LAN", Run: parity.Dial("client", "tcp", "plex:32400"), Want: "plex sees router"},
			},
		},
		"routed.yaml": {probes: []parity.Probe{
			{Name: "from outside at its own address", Run: parity.Dial("client", "tcp", "web:80", "-wait", harness.Patience()), Want: "web sees client"},
			{Name: "to outside", Run: parity.Dial("web", "tcp", "client:7000"), Want: "client sees web"},
		}},
		"policy.yaml": {
			before: func(w *parity.World) {
				// The client's machine gets a public address and simulates the internet.
				w.Engine.LAN.Client.Net(w, "ip", "addr", "replace", "9.9.9.9/32", "dev", "lan0")
				w.Engine.Net(w, "ip", "route", "replace", "9.9.9.9", "via", harness.Client4)
				w.Engine.LAN.Client.Serve(w, "tcp:443", "udp:53")
				w.Learn("internet", "9.9.9.9")
			},
			probes: []parity.Probe{
				{Name: "published, from the LAN", Run: parity.Dial("client", "tcp", "host:8095", "-wait", harness.Patience()), Want: "web sees client"},
				{Name: "web to api", Run: parity.Dial("web", "tcp", "name/api:80"), Want: "api sees web"},
				{Name: "api to db", Run: parity.Dial("api", "tcp", "name/db:6379"), Want: "db sees api"},
				{Name: "api to the internet", Run: parity.Dial("api", "tcp", "internet:443"), Want: "client sees host"},
				{Name: "api to the DNS server", Run: parity.Dial("api", "udp", "client:53"), Want: "client sees host"},
				{Name: "web to db", Run: parity.Dial("web", "tcp", "db:6379"), Want: "timeout"},
				{Name: "api to web", Run: parity.Dial("api", "tcp", "web:80"), Want: "timeout"},
				{Name: "api to the published port", Run: parity.Dial("api", "tcp", "host:8095"), Want: "timeout"},
				{Name: "web to the internet", Run: parity.Dial("web", "tcp", "internet:443"), Want: "timeout"},
				{Name: "api to the LAN", Run: parity.Dial("api", "tcp", "client:7000"), Want: "timeout"},
				{Name: "the host to api", Run: parity.Dial("host", "tcp", "api:80"), Want: "timeout"},
			},
		},
		"agent-sandbox.yaml":    sandboxExample(),
		"address-server.yaml":   serverExample(),
		"isolated-tenants.yaml": tenantsExample(),
	}
}

// limits returns the rate of each token bucket, in bytes per second.
func limits(w *parity.World) string {
	var list []struct {
		Kind    string
		Options struct{ Rate int }
	}
	if err := json.Unmarshal([]byte(w.Engine.Net(w, "tc", "-j", "qdisc", "show")), &list); err != nil {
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
func answered(from, to string) func(*parity.World) string {
	return func(w *parity.World) string {
		who, _, _ := strings.Cut(w.DialFrom(from, "tcp", to), " sees ")
		return who
	}
}

// homeLAN gives the host an address as on a home LAN, with the client as its router.
func homeLAN(w *parity.World) {
	w.Engine.Net(w, "ip", "addr", "replace", "192.168.1.10/24", "dev", "lan0")
	w.Engine.LAN.Client.Net(w, "ip", "addr", "replace", "192.168.1.1/24", "dev", "lan0")
	w.Learn("lan.host", "192.168.1.10")
	w.Learn("router", "192.168.1.1")
}

// TestComposeExamplesWork runs every file of examples/ with Compose.
func TestComposeExamplesWork(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	resolveAddressServer(t, e)
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000")
	for name, cmd := range substituteImages {
		e.Must(t, "import", "--change", cmd, harness.Suite.Image, name)
	}
	files, err := filepath.Glob("../examples/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("examples: %v, %v", files, err)
	}
	table := exampleTable()
	for _, f := range files {
		if filepath.Base(f) == "README.md" {
			continue
		}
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
		if f == gluetunFile {
			continue // TestGluetunExampleForwardsProvidersPort runs this file on a host of its own.
		}
		x, ok := table[filepath.Base(f)]
		if !ok {
			t.Errorf("%s is not tested", f)
			continue
		}
		t.Run(filepath.Base(f), func(t *testing.T) { runExample(t, e, f, x) })
	}
	for _, name := range []string{"dhcp.yaml", "reservations.yaml"} {
		t.Run("inline "+name, func(t *testing.T) { runExample(t, e, "testdata/ipam-options/"+name, table[name]) })
	}
	t.Run("advice", func(t *testing.T) { checkComposeAdvice(t, e) })
}

func runExample(t *testing.T, e *harness.Engine, file string, x example) {
	t.Helper()
	w := parity.NewWorld(t, e, harness.Driver)
	if x.before != nil {
		x.before(w)
	}
	stop := startExample(t, e, file)
	defer func() {
		stop()
		e.CheckClean(t)
	}()
	readComposeContainers(w)
	for _, p := range x.probes {
		if got := w.RetryProbe(p); got != p.Want {
			t.Errorf("%s: %q, want %q", p.Name, got, p.Want)
		}
	}
}

// readComposeContainers finds the containers by their service names.
func readComposeContainers(w *parity.World) {
	w.Helper()
	for id := range strings.FieldsSeq(w.Engine.Must(w, "ps", "-q")) {
		service := w.Engine.Must(w, "inspect", "-f", `{{index .Config.Labels "com.docker.compose.service"}}`, id)
		w.PIDs[service] = w.Engine.ContainerPID(w, id)
		// The probe responds with its host name, which the engine chooses because Compose sets none.
		host := w.Engine.Must(w, "inspect", "-f", "{{.Config.Hostname}}", id)
		w.Names[host] = service
		nets := w.Engine.Must(w, "inspect", "-f", `{{range $n, $x := .NetworkSettings.Networks}}{{$n}} {{$x.IPAddress}} {{$x.Gateway}}{{"\n"}}{{end}}`, id)
		lines := strings.Split(nets, "\n")
		for _, l := range lines {
			f := strings.Fields(l)
			symbol := service
			if len(lines) > 1 {
				_, net, _ := strings.Cut(f[0], "_")
				symbol += "@" + net
			}
			w.Learn(symbol, f[1])
			if len(f) > 2 && w.Symbol[f[2]] == "" && f[2] != "10.43.0.1" {
				w.Learn("gateway", f[2])
			}
		}
	}
}
