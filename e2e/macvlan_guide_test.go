//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
)

const (
	macvlanGuide        = "../docs/guides/from-macvlan.md"
	macvlanGuideRequest = "curl -sS http://198.51.100.200"
)

// usersShim is the boot script with which a host reaches the containers of Docker's macvlan.
const usersShim = `ip link add shim up link lan0 type macvlan mode bridge
	ip address add 198.51.100.208/32 dev shim
	ip route add 198.51.100.200/29 dev shim`

// macvlanReader follows the guide on a host that has a shim.
type macvlanReader struct {
	groupMember
	page *pageReader
	file string // the guide's Compose file
}

func TestMacvlanGuideMovesSharedNetwork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to leaving macvlan, with a shared network")
	r := newMacvlanReader(t, newWebAppHost(t))
	r.followsStepsForSharedNetwork()

	r.e.Must(t, "stop", "printer")
	r.movesSharedNetwork(r.page.next("--network lan --undo"))
	r.e.Must(t, "start", "printer")
	r.wantBackOnMacvlan("lan")
}

func TestMacvlanGuideMovesProjectNetwork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to leaving macvlan, with a project's network")
	r := newMacvlanReader(t, newWebAppHost(t))
	r.followsStepsForProjectNetwork()

	r.page.next("--network lan --undo")
	r.confirms(r.page.next("migrate --undo"))
	r.page.wantText(r.types("cat compose.yaml"), r.file)
	r.wantBackOnMacvlan("lab_lan")
}

// TestPagesWorkInTheOrderOfTheirLinks does the same for a project's network.
func TestMacvlanGuideSwitchesSharedNetworkToDHCP(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to leaving macvlan, up to addresses by DHCP")
	e := newWebAppHost(t)
	router := e.LAN.DHCPHost(t)
	r := newMacvlanReader(t, e)
	r.followsStepsForSharedNetwork()
	r.switchesToDHCP(router, true)
	e.RemoveAll(t)
	e.CheckClean(t)
}

// newWebAppHost returns a host with weft and the image nginx.
func newWebAppHost(t *testing.T) *harness.Engine {
	t.Helper()
	e, _ := newSwitchedHost(t)
	runScript(t, e, webAppImage)
	return e
}

func newMacvlanReader(t *testing.T, e *harness.Engine) macvlanReader {
	t.Helper()
	e.Net(t, "sh", "-ec", usersShim)
	file := strings.TrimPrefix(harness.CodeBlock(t, macvlanGuide, "services:"), "yaml\n") + "\n"
	return macvlanReader{
		groupMember: groupMember{composeProjectOn(t, e, "lab"), t},
		page:        &pageReader{t: t, blocks: commandBlocks(t, macvlanGuide)},
		file:        toTestLAN(strings.Replace(file, "gateway: 192.168.1.1", "gateway: "+harness.Client4, 1)),
	}
}

// followsStepsForSharedNetwork creates a shared macvlan with a project and a printer, and moves it to weft.
func (r macvlanReader) followsStepsForSharedNetwork() {
	t := r.t
	t.Helper()
	r.e.Must(t, "network", "create", "-d", "macvlan", "-o", "parent=lan0",
		"--subnet", "198.51.100.0/24", "--gateway", harness.Client4, "--ip-range", "198.51.100.200/29", "lan")
	services, _, _ := strings.Cut(r.file, "\nnetworks:")
	r.prepares("lan", services+"\nnetworks: {lan: {external: true}}\n")
	r.e.Run(t, "printer", "--network", "lan")
	printer := r.e.Address(t, "printer", "lan")

	r.wantOutput(r.movesSharedNetwork(r.page.next("--network lan -o")), "The network lan moves")
	r.page.next("services:") // These two blocks are for a project's network.
	r.page.next("--in-place")
	r.wantAppOn("lan", harness.Driver)
	r.checksHostAccess()
	r.e.Sees(t, r.e.Machine, printer+":80", "printer")
}

// followsStepsForProjectNetwork starts a project that has its own macvlan, and moves it to weft.
func (r macvlanReader) followsStepsForProjectNetwork() {
	r.t.Helper()
	r.prepares("lab_lan", strings.Replace(r.file, "host_access:", "#", 1))

	r.page.next("--network lan -o") // This block is for a shared network.
	r.page.next("host_access:")
	r.write(r.t, "compose.yaml", r.file)
	out := r.confirms(r.page.next("--in-place"))
	r.wantOutput(out, "Networks of lab")
	r.page.wantText(out, "Opens: lab_lan has host_access=true")
	r.types("docker compose up -d")
	r.wantAppOn("lab_lan", harness.Driver)
	r.checksHostAccess()
}

// switchesToDHCP follows the guide's section of that name, instead of going back.
func (r macvlanReader) switchesToDHCP(router *harness.Dnsmasq, shared bool) {
	t := r.t
	t.Helper()
	typesIfShared := func(block string) {
		if shared {
			runScript(t, r.e, block)
		}
	}
	r.page.next("--network lan --undo")
	r.page.next("migrate --undo")
	r.types(r.page.next("compose down"))
	typesIfShared(r.page.next("network disconnect"))
	r.types(toTestLAN(r.page.next("--lan")))
	r.write(t, "compose.yaml", toTestLAN(r.page.next("external: true")))
	r.types(r.page.next("compose up"))
	typesIfShared(r.page.next("network connect"))
	r.page.wantNoBlockLeft()

	photos := r.e.Address(t, "photos", "lan")
	leased := []string{photos}
	if shared {
		r.e.Must(t, "restart", "printer") // It was created on the network that is gone.
		printer := r.e.Address(t, "printer", "lan")
		r.e.Sees(t, r.e.LAN.Client, printer+":80", "printer")
		leased = append(leased, printer)
	}
	router.Has(t, leased...)
	for _, client := range []*harness.Machine{r.e.LAN.Client, r.e.Machine} {
		awaitCurlOutput(t, client, "curl -sS http://"+photos, welcomePage)
		awaitCurlOutput(t, client, "curl -sS http://198.51.100.207", welcomePage)
	}
	wantOnlyAnnouncedWarning(t, macvlanGuide, r.e)
}

// prepares starts a project with ports and without a fixed address, and follows the guide up to the move.
// The project then has the given file.
func (r macvlanReader) prepares(network, file string) {
	unprepared := strings.NewReplacer("ipv4_address:", "#", "    restart:", "    ports: ['8080:80']\n    restart:")
	r.write(r.t, "compose.yaml", unprepared.Replace(file))
	r.types("docker compose up -d")
	r.wantOutput(runScript(r.t, r.e, r.page.next("network ls")), network+" project=")
	inspect := strings.Replace(r.page.next("network inspect"), " lan ", " "+network+" ", 1)
	r.wantOutput(runScript(r.t, r.e, inspect), "photos 192.168.1.")
	r.write(r.t, "compose.yaml", file)
	r.types(r.page.next("compose up"))
	r.wantAppOn(network, "macvlan")
	r.page.wantText(r.types(r.page.next("type macvlan")), "shim@lan0")
	r.types(r.page.next("ip link delete"))
}

// confirms types a command of weft as root at a terminal, and answers up to two questions.
func (r macvlanReader) confirms(command string) string {
	args := strings.TrimPrefix(strings.TrimSpace(command), "sudo weft")
	return terminaltest.WithoutStatusLines(r.types("(echo y; echo y) | script -qec 'stty cols 10000; " + harness.Suite.Weft + args + "' /dev/null"))
}

// movesSharedNetwork confirms a command, with the steps that its error asks for under Compose 2.26.
func (r macvlanReader) movesSharedNetwork(command string) string {
	if !strings.Contains(r.types("docker compose version"), "2.26.") {
		return r.confirms(command)
	}
	r.types("docker compose down")
	out := r.confirms(command)
	r.types("docker compose up -d")
	return out
}

func (r macvlanReader) checksHostAccess() {
	r.wantOutput(r.types(r.page.next("weft explain")), "host reaches")
	wantNoWarningOfDoctor(r.t, r.e)
}

// wantOutput checks that a command has printed each line of the guide's block that has a text.
func (r macvlanReader) wantOutput(out, with string) {
	r.t.Helper()
	block := strings.TrimPrefix(harness.CodeBlock(r.t, macvlanGuide, with), "text\n")
	for line := range strings.SplitSeq(toTestLAN(block), "\n") {
		r.page.wantText(out, line)
	}
}

// wantAppOn checks the network's driver, and that the LAN and the host reach the app at its first address.
func (r macvlanReader) wantAppOn(network, driver string) {
	r.t.Helper()
	r.page.wantText(r.e.Must(r.t, "network", "inspect", "-f", "{{.Driver}}", network), driver)
	for _, client := range []*harness.Machine{r.e.LAN.Client, r.e.Machine} {
		awaitCurlOutput(r.t, client, macvlanGuideRequest, welcomePage)
	}
}

func (r macvlanReader) wantBackOnMacvlan(network string) {
	r.e.Net(r.t, "sh", "-ec", usersShim)
	r.wantAppOn(network, "macvlan")
	r.e.Net(r.t, "ip", "link", "delete", "shim")
	r.e.RemoveAll(r.t)
	r.e.CheckClean(r.t)
}
