//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

const (
	addedAddress  = "172.30.1.66"
	addedAddress6 = "fd00:30::66"
	vpnClients    = "10.8.0.0/24"
	vpnClient     = "10.8.0.5"
)

// sendersProject has a service that holds a virtual address, and a VPN server with a dynamic address.
var sendersProject = fmt.Sprintf(`services:
  web:
    image: %[1]q
    container_name: web
    hostname: web
    cap_add: [NET_ADMIN]
  vpn:
    image: %[1]q
    container_name: vpn
    hostname: vpn
    cap_add: [NET_ADMIN]
    networks: [default]
    depends_on: [web]
networks:
  default:
    enable_ipv6: true
    ipam: {config: [{subnet: 172.30.1.0/24}, {subnet: "fd00:30::/64"}]}
`, harness.Image)

// addsAddresses does what keepalived does in web, and what a VPN server does in vpn, whose client is a local address.
func (u advisee) addsAddresses() {
	u.t.Helper()
	inside := func(container, script string) {
		const findInterface = `eth=$(ip -o link | grep -o 'eth[0-9]*' | head -1); `
		if _, err := harness.Output(u.e.Inside("nsenter", "-t", u.e.ContainerPID(u.t, container), "-n", "sh", "-ec", findInterface+script)); err != nil {
			u.t.Fatal(err)
		}
	}
	inside("web", "ip addr add "+addedAddress+"/32 dev $eth; ip addr add "+addedAddress6+"/128 dev $eth nodad")
	inside("vpn", "ip link add tun0 up type bridge; ip addr add "+vpnClient+"/24 dev tun0; ip addr add 10.99.0.1/24 dev tun0")
}

// routesToVPN adds a route of the host through the container vpn.
func (u advisee) routesToVPN(network, destination string) {
	u.t.Helper()
	u.types("ip route add " + destination + " via " + u.e.Address(u.t, "vpn", network))
}

// reachesAddedAddresses needs replies from each of the addresses.
func (u advisee) reachesAddedAddresses() {
	u.t.Helper()
	u.e.Sees(u.t, u.e.Machine, addedAddress+":80", "web")
	u.e.Sees(u.t, u.e.Machine, "["+addedAddress6+"]:80", "web")
	u.e.Sees(u.t, u.e.Machine, vpnClient+":80", "vpn")
}

// answers runs weft migrate at a terminal, and gives the same answer to all questions.
func (u advisee) answers(answer, flags string) string {
	out, _ := u.shell(fmt.Sprintf(`(echo %[1]s; echo %[1]s; echo %[1]s) | script -qec "stty cols 10000; $0 migrate %s" /dev/null`, answer, flags))
	return strings.ReplaceAll(terminaltest.WithoutStatusLines(out), "\r", "")
}

// restoresRoute types the command that follows a text.
func (u advisee) restoresRoute(out, text string) {
	u.t.Helper()
	u.follows(out, text+".* type as root:")
}

func (u advisee) reads(out string, texts ...string) {
	u.t.Helper()
	for _, text := range texts {
		if word, absent := strings.CutPrefix(text, "!"); strings.Contains(out, word) == absent {
			u.t.Fatalf("want %q in:\n%s", text, out)
		}
	}
}

// isToldOfAddresses checks the plan, and the refusal of --yes.
func (u advisee) isToldOfAddresses(flags string) string {
	u.t.Helper()
	out := u.isRefused("weft migrate " + flags)
	u.reads(out, "web has added "+addedAddress+","+addedAddress6+" to its interface", "routes "+vpnClients+" through vpn",
		"vpn may get another address", "keepalived standby", "nothing was changed; agree at a terminal", "!10.99.0", "!fe80")
	return out
}

func (u advisee) startsSendersProject() {
	u.t.Helper()
	u.write(u.t, "compose.yaml", sendersProject)
	u.types("compose up -d")
	u.addsAddresses()
	u.routesToVPN("shop_default", vpnClients)
}

func (u advisee) startsSendersOnSharedNetwork() {
	u.t.Helper()
	u.types("docker network create --subnet 172.30.1.0/24 --ipv6 --subnet fd00:30::/64 shared")
	u.e.Run(u.t, "web", "--network", "shared", "--cap-add", "NET_ADMIN")
	u.e.Run(u.t, "vpn", "--network", "shared", "--cap-add", "NET_ADMIN")
	u.addsAddresses()
	u.routesToVPN("shared", vpnClients)
}

func TestMigrateAllowsAddedAndRoutedAddresses(t *testing.T) {
	t.Parallel()
	cases := []adviceCase{{"network", allowAddressesOnKilledNetworkMove}}
	if harness.Suite.Version.Major < 28 { // The Compose of these engines has no driver_opts for a service.
		runAdviceCases(t, append(cases, adviceCase{"oldcompose", turnAntispoofingOff}))
		return
	}
	cases = append(cases, adviceCase{"inplace", allowAddressesInPlace})
	if harness.Nightly(t.Name() + ": the override, a rollback, and the advice of --yes") {
		cases = append(cases, adviceCase{"override", allowAddressesInKilledOverride}, adviceCase{"rollback", restoreRouteAfterRollback},
			adviceCase{"written", allowAddressesByHand}, adviceCase{"typed", allowAddressesByConnect})
	}
	runAdviceCases(t, cases)
}

func allowAddressesInPlace(u advisee) {
	u.startsSendersProject()
	u.reachesAddedAddresses()
	u.isToldOfAddresses("--in-place")
	out := u.answers("y", "--in-place")
	u.reads(out, "now uses weft")
	u.addsAddresses()
	u.restoresRoute(out, "Closes: this host loses")
	u.reachesAddedAddresses()

	if harness.Nightly(u.t.Name() + ": the way back") {
		out = u.types("weft migrate --undo")
		u.addsAddresses()
		u.restoresRoute(out, "To restore")
		u.reachesAddedAddresses()
		if got := u.types("cat compose.yaml"); got != sendersProject {
			u.t.Errorf("--undo leaves:\n%s", got)
		}
	}
}

// killedAtNetworkRemoval agrees to a move, which is killed when the host has lost its route, and repeats it with --yes.
func (u advisee) killedAtNetworkRemoval(flags string) string {
	u.t.Helper()
	killed := advisee{u.interfering(u.t, killWeft), u.t}
	u.reads(killed.answers("y", flags), "+ docker network rm", "!now uses weft")
	out := u.types("weft migrate " + flags)
	u.reads(out, "did not finish", "now uses weft")
	return out
}

func allowAddressesOnKilledNetworkMove(u advisee) {
	u.startsSendersOnSharedNetwork()
	u.isToldOfAddresses("--network shared")
	u.reads(u.answers("n", "--network shared"), "nothing was changed; answer y, or with addresses")
	out := u.killedAtNetworkRemoval("--network shared")
	u.addsAddresses()
	u.restoresRoute(out, "To restore")
	u.reachesAddedAddresses()
}

func allowAddressesInKilledOverride(u advisee) {
	u.startsSendersProject()
	out := u.killedAtNetworkRemoval("")
	u.addsAddresses()
	u.restoresRoute(out, "To restore")
	u.reachesAddedAddresses()
	u.reads(u.types("weft migrate --in-place && cat compose.yaml"), "allowed_addresses: "+vpnClients+" # added by weft migrate")
	u.types("weft migrate --undo")
	if got := u.types("cat compose*.yaml"); got != sendersProject {
		u.t.Errorf("--undo leaves:\n%s", got)
	}
}

func restoreRouteAfterRollback(u advisee) {
	u.startsSendersProject()
	out := advisee{u.failingOnWeft(u.t), u.t}.answers("y", "--in-place")
	u.reads(out, "Undoing the steps above")
	u.restoresRoute(out, "To restore")
	u.reads(u.types("cat compose*.yaml; ip route show "+vpnClients), "dev br-", "!allowed_addresses")
}

// allowAddressesByHand follows the advice of --yes, and of a default route, which not even a terminal gets past.
func allowAddressesByHand(u advisee) {
	u.startsSendersProject()
	options := map[string]string{}
	write := func(refusal string) {
		advice := regexp.MustCompile(`write (allowed_addresses: "\S+") below services\.(\w+)\.networks\.default\.driver_opts`)
		for _, match := range advice.FindAllStringSubmatch(refusal, -1) {
			options[match[2]] = match[1]
		}
		const text = "services:\n  web: {networks: {default: {driver_opts: {%s}}}}\n  vpn: {networks: {default: {driver_opts: {%s}}}}\n"
		u.write(u.t, "compose.override.yaml", fmt.Sprintf(text, options["web"], options["vpn"]))
	}
	write(u.isToldOfAddresses(""))
	u.routesToVPN("shop_default", "default table 100")
	u.types("ip route add 10.9.0.5 dev $(ip -o route get " + addedAddress + " | cut -d' ' -f3)")
	out := u.answers("y", "")
	u.reads(out, "pose as almost any host, so nothing was changed", "![y/N]")
	write(out)

	u.reads(u.isRefused("weft migrate"), "Closes: this host loses its route", "nothing was changed")
	out = u.answers("y", "")
	u.addsAddresses()
	for _, to := range []string{vpnClients, "0.0.0.0/0", "10.9.0.5/32"} {
		u.restoresRoute(out, "loses its route to "+to)
	}
	u.reachesAddedAddresses()
	u.reads(u.types("ip route show table 100; ip route show 10.9.0.5"), "default via", "10.9.0.5 dev wfb")
}

func allowAddressesByConnect(u advisee) {
	u.startsSendersOnSharedNetwork()
	out := u.isToldOfAddresses("--network shared")
	u.follows(out, "first type:")
	u.follows(out, "also type:")
	u.types("docker restart web vpn")
	u.addsAddresses()
	u.types("ip route replace " + vpnClients + " via " + u.e.Address(u.t, "vpn", "shared"))
	out = u.answers("y", "--network shared")
	u.addsAddresses()
	u.restoresRoute(out, "To restore")
	u.reachesAddedAddresses()
}

func turnAntispoofingOff(u advisee) {
	u.startsSendersProject()
	u.reads(u.isRefused("weft migrate"), `write antispoof: "false" below networks.default.driver_opts`)
	u.write(u.t, "compose.yaml", sendersProject+"    driver_opts: {antispoof: \"false\"}\n")
	out := u.answers("y", "")
	u.addsAddresses()
	u.restoresRoute(out, "To restore")
	u.reachesAddedAddresses()
}
