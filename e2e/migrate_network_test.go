//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// projectOnProxy has a service whose port Traefik would read from Docker.
const projectOnProxy = `services:
  web:
    image: ` + harness.Image + `
    container_name: web
    hostname: web
    ports: ["8080:80"]
    labels: {traefik.enable: "true"}
    networks: {proxy: {aliases: [www]}}
networks:
  proxy: {external: true}
`

const (
	sharedLANFlags = "--subnet 198.51.100.0/24 --gateway " + harness.Client4 + " --ip-range 198.51.100.192/28 -o parent=lan0"
	sharedLANFixed = "198.51.100.53"
)

// sharedHost is a host with networks that no Compose project owns.
type sharedHost struct{ composeProject }

func (h sharedHost) docker(t *testing.T, command string) string {
	t.Helper()
	return h.e.Must(t, strings.Fields(command)...)
}

// settings describes what a move must not change.
func (h sharedHost) settings(t *testing.T, networks ...string) string {
	t.Helper()
	const (
		ofContainer = `{{.Name}} {{.Id}} {{.State.Running}}{{range $name, $_ := .NetworkSettings.Networks}} {{$name}} {{range .Aliases}}{{.}},{{end}} ` +
			`{{with .IPAMConfig}}{{json .}}{{end}}{{end}}.`
		ofNetwork = `{{.Name}} {{.Labels}} {{.Internal}} {{.Attachable}} {{.EnableIPv6}} {{json .IPAM.Config}}`
	)
	ids := strings.Fields(h.docker(t, "ps -aq"))
	containers := h.e.Must(t, append([]string{"inspect", "-f", ofContainer}, ids...)...)
	lines := strings.Split(strings.ReplaceAll(containers, "{}", ""), "\n")
	slices.Sort(lines)
	lines = append(lines, h.e.Must(t, append([]string{"network", "inspect", "-f", ofNetwork}, networks...)...))
	return strings.Join(lines, "\n")
}

func (h sharedHost) checkSettings(t *testing.T, want string, networks ...string) {
	t.Helper()
	if got := h.settings(t, networks...); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if _, err := os.Stat(filepath.Join(h.e.Data(), "weft-migrate-network.json")); err == nil {
		t.Error("the journal is left")
	}
}

func (h sharedHost) checkDriver(t *testing.T, network, want string) {
	t.Helper()
	if got := h.docker(t, "network inspect -f {{.Driver}} "+network); !strings.HasPrefix(got, want) {
		t.Errorf("%s has the driver %s, want %s", network, got, want)
	}
}

// connectDropsMAC reports whether the engine loses a fixed MAC address when a container is connected again.
func connectDropsMAC() bool {
	return harness.Suite.Version.Major >= 25 && harness.Suite.Version.Major < 29
}

//tier:older-engines Docker 20.10 stores endpoints and MAC addresses in another way
func TestMigrateNetworkKeepsContainersThroughKillAndUndo(t *testing.T) {
	t.Parallel()
	const mac = "02:00:00:00:00:53"
	h := sharedHost{newComposeProject(t)}
	e := h.e
	h.docker(t, "network create --label owner=me --attachable proxy")
	h.docker(t, "network create -d macvlan --aux-address nas=198.51.100.192 "+sharedLANFlags+" lan")
	h.write(t, "compose.yaml", projectOnProxy)
	h.compose(t, "up", "-d")
	composeUsesID := h.docker(t, "inspect -f {{.HostConfig.NetworkMode}} web") != "proxy"
	h.migrate(t, "--yes", "weft migrate --network proxy")
	if composeUsesID {
		h.migrate(t, "--network proxy --yes", "with Compose 2.40 or later")
		h.compose(t, "down")
		e.Run(t, "web", "--network", "proxy", "--network-alias", "www", "-p", "8080:80", "--label", "traefik.enable=true")
	}
	e.Run(t, "dns", "--network", "lan", "--ip", sharedLANFixed, "--mac-address", mac)
	if connectDropsMAC() {
		h.migrate(t, "--network lan --yes", "dns has a fixed MAC address")
		h.docker(t, "rm -f dns")
		e.Run(t, "dns", "--network", "lan", "--ip", sharedLANFixed)
	}
	h.docker(t, "network connect --alias resolver proxy dns")
	h.docker(t, "run -d --name side --network container:dns "+harness.Image+" /probe serve tcp:81")
	e.Run(t, "idle", "--network", "lan")
	e.Run(t, "cam", "--network", "lan")
	h.docker(t, "stop idle")
	cam := e.Address(t, "cam", "lan")
	before := h.settings(t, "proxy", "lan")

	h.migrate(t, "--network proxy --dry-run", "+ docker network rm", "<nil>")
	h.migrate(t, "--network proxy", "add --yes")
	h.checkDriver(t, "proxy", "bridge")

	h.interfering(t, killWeft).migrate(t, "--network proxy --yes", "+ docker network rm")
	if out, _ := h.try(harness.Suite.Weft, "doctor"); !strings.Contains(out, "weft migrate --network proxy") {
		t.Errorf("doctor does not tell how to finish the move:\n%s", out)
	}
	h.migrate(t, "--network lan --yes", "weft migrate --network proxy", "exit status 1")
	h.migrate(t, "--network proxy --yes", "did not finish", "www", "8080", "now uses weft")
	h.migrate(t, "--network proxy --yes --egress engine", "Nothing to do")
	h.migrate(t, "--network proxy --yes --egress driver", "weft network update proxy -o egress=driver", "exit status 1")
	h.checkSettings(t, before, "proxy", "lan")
	if ports := h.docker(t, "port web"); !strings.Contains(ports, "8080") {
		t.Errorf("Docker knows the ports %q", ports)
	}

	h.docker(t, "create --name ignored --network lan -p 8053:80 "+harness.Image)
	h.migrate(t, "--network lan --yes", "Opens: ignored", "nothing was changed")
	h.docker(t, "rm ignored")
	h.migrate(t, "--network lan --yes", "now uses weft", "weft network update lan -o host_access=true")
	h.migrate(t, "--network lan --yes", "Nothing to do")
	h.weft(t, "network update lan -o host_access=true --yes", "is updated")
	e.Sees(t, e.Machine, sharedLANFixed+":80", "dns")
	if !composeUsesID {
		h.compose(t, "up", "-d")
	}
	h.checkDriver(t, "lan", "weft")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")
	e.Sees(t, e.LAN.Client, sharedLANFixed+":81", "dns")
	e.Sees(t, e.LAN.Client, cam+":80", "cam")

	h.migrate(t, "--network proxy --undo --yes", "now uses Docker's bridge driver")
	h.migrate(t, "--network lan --undo --yes", "cam may get another address", "now uses Docker's macvlan driver")
	h.checkSettings(t, before, "proxy", "lan")
	if got := e.Inspect(t, "dns").NetworkSettings.Networks["lan"].MacAddress; got != mac && !connectDropsMAC() {
		t.Errorf("dns has the MAC address %s", got)
	}
}

func TestMigrateNetworkRefusesOrRollsBack(t *testing.T) {
	t.Parallel()
	h := sharedHost{newComposeProject(t)}
	e := h.e
	id := h.docker(t, "network create proxy")
	h.migrate(t, "--network missing --yes", "docker network ls")
	h.migrate(t, "--network missing --network proxy --yes", "one network at a time")
	h.migrate(t, "--network bridge --yes", "Docker's own")
	e.Run(t, "job", "--network", "proxy", "--rm")
	h.migrate(t, "--network proxy --yes", "job has --rm")
	h.docker(t, "network disconnect proxy job")
	h.docker(t, "create --name byid --network "+id+" "+harness.Image)
	h.migrate(t, "--network proxy --yes", "byid names the network by its ID")
	h.docker(t, "rm byid")

	e.Run(t, "typo", "--network", "name=proxy,driver-opt=rate_in=fast") // Docker's bridge accepts any option.
	h.migrate(t, "--network proxy --yes", "weft: container typo: endpoint option rate_in", "exit status 1")
	h.docker(t, "rm -f typo")

	e.Run(t, "one", "--network", "proxy")
	e.Run(t, "two", "--network", "proxy")
	before := h.settings(t, "proxy")
	h.docker(t, "pause one")
	h.migrate(t, "--network proxy --yes", "docker unpause one", "exit status 1")
	h.docker(t, "unpause one")
	h.failingOnWeft(t).migrate(t, "--network proxy --yes", "uses Docker's bridge driver again", "exit status 1")
	h.checkDriver(t, "proxy", "bridge")
	h.checkSettings(t, before, "proxy")
}

func TestMigrateNetworkNamesNetworkThatTookItsSubnet(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an engine for one message")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create --subnet 10.61.0.0/24 proxy")
	h.interfering(t, killWeft).migrate(t, "--network proxy --yes", "+ docker network rm")
	h.docker(t, "network prune -f")
	h.docker(t, "network create --subnet 10.61.0.0/16 other")
	h.migrate(t, "--network proxy --yes", "network other has taken the subnet 10.61.0.0/24")
	h.docker(t, "network rm other")
	h.migrate(t, "--network proxy --yes", "now uses weft")
}

func TestMigrateNetworkStartsFixedAddressesFirst(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "three moves")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create -d macvlan "+sharedLANFlags+" lan")
	h.e.Run(t, "dns", "--network", "lan", "--ip", "198.51.100.192")
	h.e.Run(t, "cam", "--network", "lan")
	h.migrate(t, "--network lan --yes", "now uses weft")
	h.docker(t, "restart dns")
	h.migrate(t, "--network lan --undo --yes", "now uses Docker's macvlan driver")

	h.docker(t, "network create --subnet 10.61.0.0/24 proxy")
	h.docker(t, "network connect --ip 10.61.0.2 proxy cam")
	h.docker(t, "network create --subnet 10.62.0.0/24 backend")
	h.e.Run(t, "db", "--network", "backend", "--ip", "10.62.0.9")
	h.docker(t, "network connect proxy db")
	h.docker(t, "restart cam")
	h.migrate(t, "--network proxy --yes", "now uses weft")
}

func TestMigrateNetworkRollbackLeavesAddressesDynamic(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a move and its rollback")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create -d macvlan "+sharedLANFlags+" lan")
	h.e.Run(t, "one", "--network", "lan")
	h.e.Run(t, "two", "--network", "lan")
	h.docker(t, "restart one")
	before := h.settings(t, "lan")
	h.failingOnWeft(t).migrate(t, "--network lan --yes", "uses Docker's macvlan driver again")
	h.checkSettings(t, before, "lan")
	h.e.Sees(t, h.e.LAN.Client, "198.51.100.192:80", "one")
}

func TestMigrateNetworkRefusesOnlyMACsThatDockerDrops(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a move that matters on Docker 25 to 28")
	h := sharedHost{newComposeProject(t)}
	hasMAC := func(container, network, mac string) bool {
		return h.e.Inspect(t, container).NetworkSettings.Networks[network].MacAddress == mac
	}
	h.docker(t, "network create other")
	h.docker(t, "network create proxy")
	h.e.Run(t, "dynamic", "--network", "proxy")
	h.docker(t, "restart dynamic")
	h.e.Run(t, "elsewhere", "--network", "other", "--mac-address", "02:00:00:00:00:01")
	h.docker(t, "network connect proxy elsewhere")
	h.docker(t, "create --name unstarted --network proxy --mac-address 02:00:00:00:00:02 "+harness.Image+" /probe serve tcp:80")
	h.migrate(t, "--network proxy --yes", "now uses weft")
	h.docker(t, "start unstarted")
	if !hasMAC("elsewhere", "other", "02:00:00:00:00:01") || !hasMAC("unstarted", "proxy", "02:00:00:00:00:02") {
		t.Error("a fixed MAC address is lost")
	}
	if connectDropsMAC() {
		h.migrate(t, "--network other --yes", "elsewhere has a fixed MAC address")
	}
}

// moveAndUndo moves a network with one container to weft and back. Its address and gateway must stay.
func (h sharedHost) moveAndUndo(t *testing.T, networkFlags, runFlags string) {
	t.Helper()
	const format = `{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}} {{.Gateway}}{{end}}`
	h.docker(t, "network create "+networkFlags+" shared")
	h.e.Run(t, "web", strings.Fields("--network shared "+runFlags)...)
	want := h.e.Must(t, "inspect", "-f", format, "web")
	for _, flags := range []string{"", "--undo"} {
		h.migrate(t, "--network shared --yes "+flags, "now uses", "<nil>")
		if got := h.e.Must(t, "inspect", "-f", format, "web"); got != want {
			t.Errorf("%s, after migrate %s: got %s, want %s", networkFlags, flags, got, want)
		}
	}
	h.docker(t, "rm -f web")
	h.docker(t, "network rm shared")
}

func TestMigrateNetworkMovesIPvlanAndVLAN(t *testing.T) {
	t.Parallel()
	harness.NeedKind(t, "ipvlan")
	h := sharedHost{newComposeProject(t)}
	h.moveAndUndo(t, "-d ipvlan "+sharedLANFlags, "--ip "+sharedLANFixed)
	h.moveAndUndo(t, "-d ipvlan -o ipvlan_mode=l3 -o parent=lan0.10 --subnet 10.61.0.0/24", "--ip 10.61.0.9")
}

func TestMigrateNetworkKeepsUncommonSettings(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two moves for each kind of network")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create --config-only "+sharedLANFlags+" template")
	h.moveAndUndo(t, "-d macvlan --config-from template", "")
	h.moveAndUndo(t, "--ipv6 --subnet fd00:61::/64 --subnet 10.61.0.0/24", "--ip6 fd00:61::9 -p 8080:80")
	h.moveAndUndo(t, "--ipv6 --subnet fd00:62::/64", "")
	h.moveAndUndo(t, "-o com.docker.network.bridge.name=shared0 -o com.docker.network.driver.mtu=1400 -o unknown=1", "-p 8080:80")
	h.moveAndUndo(t, "-d macvlan -o parent=lan0 --subnet 198.51.100.0/24 --ip-range 198.51.100.192/28", "")
	h.docker(t, "network create --internal backend")
	h.e.Run(t, "db", "--network", "backend")
	h.migrate(t, "--network backend --yes", "--internal", "now uses weft")
	h.e.Net(t, "ip", "link", "add", "shim", "up", "link", "lan0", "type", "macvlan", "mode", "bridge")
	h.e.Net(t, "ip", "addr", "add", "198.51.100.207/32", "dev", "shim")
	h.e.Net(t, "ip", "route", "add", "198.51.100.192/28", "dev", "shim")
	h.docker(t, "network create -d macvlan --aux-address host=198.51.100.207 "+sharedLANFlags+" lan")
	h.e.Run(t, "dns", "--network", "lan", "--ip", "198.51.100.200")
	h.migrate(t, "--network lan --yes", "now uses weft")
	h.e.Sees(t, h.e.Machine, "198.51.100.200:80", "dns")
}

func TestMigrateNetworkSurvivesHangupAndUndoesWithDisabledPlugin(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "restarts of the plugin")
	h := sharedHost{newComposeProject(t)}
	h.docker(t, "network create proxy")
	h.e.Run(t, "web", "--network", "proxy", "-p", "8080:80")
	h.interfering(t, "exit 1").migrate(t, "--network proxy --yes", "uses Docker's bridge driver again")
	h.interfering(t, killWeft).migrate(t, "--network proxy --yes", "+ docker network rm")
	h.migrate(t, "--network proxy --undo --yes", "now uses Docker's bridge driver")
	closedOutput := fmt.Sprintf("%s migrate --network proxy --yes 2>&1 | head -n 1", harness.Suite.Weft)
	if out, err := h.interfering(t, "kill -HUP $PPID").try("sh", "-c", closedOutput); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	h.checkDriver(t, "proxy", "weft")
	h.e.Run(t, "later", "--network", "proxy", "--network-alias", "added")
	before := h.settings(t, "proxy")
	h.docker(t, "plugin disable -f weft")
	h.migrate(t, "--network proxy --undo --yes", "is disabled", "now uses Docker's bridge driver")
	h.checkSettings(t, before, "proxy")
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8080", "web")
	h.docker(t, "plugin enable weft")
	h.e.WaitPlugin(t)
}

func TestMigrateNetworkSurvivesPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	newProject := func(t *testing.T) cutProject {
		t.Helper()
		p := newCutProject(t)
		p.e.Must(t, "network", "create", "--subnet", "10.61.0.0/24", "proxy")
		p.e.Run(t, "db", "--network", "proxy", "--ip", "10.61.0.9", "--restart", "always", "-p", "8080:80")
		p.target = harness.Host4 + ":8080"
		return p
	}
	sweepPowerCuts(t, newProject, "migrate --network proxy --yes", "migrate --network proxy --undo --yes")
}
