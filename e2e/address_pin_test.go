//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// pinnedNetworks ends a Compose file. The DHCP network is external, because most versions of Compose drop its option.
const pinnedNetworks = `networks:
  leased: {external: true}
  default:
    driver: %[1]s
    driver_opts: {mode: macvlan, parent: lan0}
    ipam:
      driver: %[1]s
      config: [{subnet: 203.0.113.0/24, gateway: 203.0.113.1, ip_range: 203.0.113.64/27}]
`

// pin runs weft address pin outside the project. Its output, followed by its exit status, must have all the texts.
func (p composeProject) pin(t *testing.T, args string, want ...string) {
	t.Helper()
	p.dir = "/"
	out, err := p.try(append([]string{harness.Suite.Weft, "address", "pin"}, strings.Fields(args)...)...)
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(out, err), text) {
			t.Fatalf("weft address pin %s: no %q in: %s%v", args, text, out, err)
		}
	}
}

// intercepting returns the project with Docker and Compose running a shell command first if their arguments match.
func (p composeProject) intercepting(t *testing.T, pattern, command string) composeProject {
	t.Helper()
	p.path = filepath.Join(p.e.Dir, "intercepting")
	script := "#!/bin/sh\nPATH=${PATH#*:}\ncase \"$*\" in " + pattern + ") " + command + ";; esac\nexec ${0##*/} \"$@\"\n"
	const install = `mkdir -p "$0" && cd "$0" && printf %s "$1" | tee docker >docker-compose && chmod +x *`
	if out, err := p.try("sh", "-c", install, p.path, script); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return p
}

// watchAddresses returns a function that waits until containers have their present IP and MAC addresses.
func watchAddresses(t *testing.T, e *harness.Engine, names ...string) (check func(when string)) {
	t.Helper()
	read := func() map[string]any {
		all := map[string]any{}
		for _, name := range names {
			all[name] = e.Inspect(t, name).NetworkSettings.Networks
		}
		return all
	}
	want := read()
	return func(when string) {
		t.Helper()
		waittest.For(t, "the addresses "+when, func() error {
			if diff := cmp.Diff(want, read()); diff != "" {
				return errors.New(diff)
			}
			return nil
		})
	}
}

// newPinHost returns a project on a host with the DHCP network leased. It is false if the engine needs no pins.
func newPinHost(t *testing.T) (composeProject, *harness.Dnsmasq, bool) {
	t.Helper()
	p := newComposeProject(t)
	if harness.Suite.Version.Major >= 29 {
		p.pin(t, "web", "Nothing is needed", "<nil>")
		return p, nil, false
	}
	router := p.e.LAN.DHCPHost(t)
	p.e.LeaseNetwork(t, "leased", "lan0", append(onMacvlan, "--subnet", "198.51.100.0/24")...)
	return p, router, true
}

// TestPinnedContainersKeepAddresses has plain containers and Compose services, each by DHCP and from a range.
//
//tier:older-engines addresses stay only with weft address pin
func TestPinnedContainersKeepAddresses(t *testing.T) {
	t.Parallel()
	p, router, needed := newPinHost(t)
	if !needed {
		return
	}
	e := p.e
	e.WeftNetwork(t, "ranged", append(onMacvlan, "--subnet", "192.0.2.0/24", "--gateway", "192.0.2.1", "--ip-range", "192.0.2.64/27")...)
	file := "services:\n"
	var names []string
	for i := range harness.Many(t, 6, 1, "twelve containers by DHCP, and twelve from ranges") {
		for network, setting := range map[string]string{"leased": "    networks: [leased]\n", "ranged": ""} {
			plain, service := fmt.Sprint(network, i), fmt.Sprint(network, "-service", i)
			e.Run(t, plain, "--network", network, "--restart", "always")
			file += fmt.Sprintf("  %s:\n    container_name: %[1]s\n    image: %s\n    restart: always\n%s", service, harness.Image, setting)
			names = append(names, plain, service)
		}
	}
	p.write(t, "compose.yaml", file+fmt.Sprintf(pinnedNetworks, harness.Driver))
	p.compose(t, "up", "-d")
	check := watchAddresses(t, e, names...)
	p.pin(t, "--yes "+strings.Join(names, " "), "Your next up recreates", "The addresses are pinned")
	check("after the command")
	p.pin(t, "--network leased", "Nothing to do")
	if strings.Contains(router.Log(t), "DHCPRELEASE") {
		t.Error("a lease was released")
	}

	p.compose(t, "down")
	p.compose(t, "up", "--no-start")
	e.Run(t, "unpinned1", "--network", "leased", "--restart", "always")
	e.Run(t, "unpinned2", "--network", "shop_default", "--restart", "always")
	p.compose(t, "up", "-d")
	check("after down and up")

	if harness.Nightly(t.Name() + ": a clean reboot") {
		e.Stop(t)
		e.Boot(t)
		e.WaitPlugin(t)
		check("after a reboot")
	}
	router.Stop()
	if err := os.Remove(router.File("leases")); err != nil {
		t.Fatal(err)
	}
	router.Start(t)
	e.Boot(t)
	e.WaitPlugin(t)
	check("after a power cut in which the router has lost its leases")
	e.Sees(t, e.LAN.Client, e.Address(t, "leased0", "leased")+":80", "leased0")
	e.RemoveAll(t)
}

// killPin ends weft. It closes the inherited lock first, because it may outlive weft.
const killPin = `exec 3<&-; kill -KILL $PPID; exit`

//tier:older-engines weft address pin reconnects containers
func TestPinRefusesRollsBackAndResumes(t *testing.T) {
	t.Parallel()
	p, _, needed := newPinHost(t)
	if !needed {
		return
	}
	t.Run("container", func(t *testing.T) { pinContainerWithFaults(t, p) })
	t.Run("service", func(t *testing.T) {
		if harness.Nightly(t.Name() + ": failures and kills of Compose") {
			pinServiceWithFaults(t, p)
		}
	})
	p.e.RemoveAll(t)
	p.e.CheckClean(t)
}

func pinContainerWithFaults(t *testing.T, p composeProject) {
	t.Helper()
	e := p.e
	e.WeftNetwork(t, "automatic")
	e.WeftNetwork(t, "back", "--subnet", "10.90.0.0/24", "--ipv6", "--subnet", "fd00:90::/64")
	e.Run(t, "brief", "--rm", "--network", "leased")
	flags := []string{"--network", "leased"}
	if harness.Suite.Version.Major < 25 || harness.Suite.Version.Major >= 29 { // The others would forget it.
		flags = append(flags, "--mac-address", "02:00:00:00:00:07")
	}
	e.Run(t, "web", flags...)
	e.Must(t, "network", "connect", "--alias", "www", "--driver-opt", `"group=a,b"`, "back", "web")
	e.Must(t, "network", "connect", "automatic", "web")
	e.Run(t, "manual", "--network", "back", "--ip", "10.90.0.50", "--ip6", "fd00:90::50")
	e.Must(t, "run", "-d", "--name", "side", "--network", "container:web", harness.Image, "/probe", "serve", "tcp:81")
	settings := func() string {
		routes := e.Net(t, "nsenter", "--net="+e.File("proc", e.ContainerPID(t, "side"), "ns/net"), "ip", "route", "show", "default")
		gateway, _, _ := strings.Cut(routes, " dev ")
		return gateway + e.Must(t, "inspect", "-f", "{{with .NetworkSettings.Networks.back}}{{.Aliases}} {{.DriverOpts}}{{end}}", "web")
	}
	starts := func() []string {
		return strings.Fields(e.Must(t, "inspect", "-f", "{{.State.StartedAt}}", "manual", "web"))
	}
	check, before, started := watchAddresses(t, e, "web", "manual"), settings(), starts()

	p.pin(t, "--yes --network leased", "brief: started with --rm", "exit status 1")
	p.pin(t, "--yes --network automatic", "created without a subnet", "exit status 1")
	p.pin(t, "--network back", "add --yes", "exit status 1")
	p.pin(t, "--dry-run --network back", "--ip 10.90.0.2 --ip6 fd00:90::2", "Dry run")
	p.pin(t, "manual", "The addresses are pinned")
	p.pin(t, "--undo manual", "no longer pinned")
	if !slices.Equal(starts(), started) {
		t.Error("a container was restarted")
	}
	p.intercepting(t, "*--ip*web", "exit 1").pin(t, "--yes --network back web", "Undoing", "exit status 1")
	check("after a rollback")
	p.pin(t, "--undo web", "Nothing to undo")
	p.intercepting(t, "*--ip*web", killPin).pin(t, "--yes web", "network disconnect")
	p.pin(t, "--yes web", "did not finish", "Nothing to do", "<nil>")
	check("after a kill")
	if got := settings(); got != before {
		t.Errorf("default route, aliases and options: %s, want %s", got, before)
	}
	p.pin(t, "--yes --undo web", "no longer pinned")
	if got := e.Must(t, "inspect", "-f", "{{json .NetworkSettings.Networks}}", "web"); strings.Contains(got, `"IPv4Address"`) {
		t.Errorf("after --undo: %s", got)
	}
}

func pinServiceWithFaults(t *testing.T, p composeProject) {
	t.Helper()
	file := fmt.Sprintf(`services:
  app: {image: %[1]q, container_name: app, networks: [leased], volumes: [/data], depends_on: [many]}
  vpn: {image: %[1]q, container_name: vpn, network_mode: "service:app", command: [/probe, serve, "tcp:81"]}
  many: {image: %[1]q, scale: 2}
`, harness.Image) + fmt.Sprintf(pinnedNetworks, harness.Driver)
	p.write(t, "compose.yaml", file)
	p.compose(t, "up", "-d")
	ids := p.e.Must(t, "ps", "-q")
	unchanged := func() {
		t.Helper()
		if got := p.e.Must(t, "ps", "-q"); got != ids {
			t.Fatalf("the containers are %s, want %s", got, ids)
		}
		if got, err := os.ReadFile(filepath.Join(p.dir, "compose.yaml")); string(got) != file {
			t.Fatalf("the file: %s, %v", got, err)
		}
	}
	p.pin(t, "--yes --network shop_default", "2 replicas", "exit status 1")
	p.intercepting(t, "'start '*", "grep -q ipv4_address "+filepath.Join(p.dir, "compose.yaml")+" && exit 1").pin(t, "--yes app", "Undoing", "exit status 1")
	unchanged()
	check := watchAddresses(t, p.e, "app")
	p.intercepting(t, "'start '*", killPin).pin(t, "--yes app", "Your next up recreates app, vpn", "Containers to restart: app, vpn")
	p.pin(t, "--yes app", "did not finish", "<nil>")
	check("after a kill")
	p.e.Sees(t, p.e.LAN.Client, p.e.Address(t, "app", "leased")+":81", p.e.Must(t, "inspect", "-f", "{{.Config.Hostname}}", "vpn"))
	p.pin(t, "--yes --undo app", "no longer pinned")
	unchanged()
}
