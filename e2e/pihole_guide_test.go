//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const piholeGuide = "../docs/guides/pihole.md"

// piholeImage builds the guide's image, because no registry is reachable. dnsmasq stands in for Pi-hole: it too
// answers only its own subnet, and resolves pi.hole to its own address.
const piholeImage = `mkdir -p pihole-image/bin pihole-image/etc; cd pihole-image
	cp /bin/busybox "$(command -v dnsmasq)" bin
	cp --parents $(ldd bin/dnsmasq | grep -o '/[^ ]*') .
	echo root:x:0:0::/: >etc/passwd
	printf '%s\n' user=root pid-file no-resolv local-service local=/hole/ interface-name=pi.hole,eth0/4 >etc/dnsmasq.conf
	tar -c . | docker import --change 'CMD ["dnsmasq","--keep-in-foreground"]' - pihole/pihole:latest`

// dockerGroupShell runs commands as a user who may use Docker's socket, and with sudo as root. The capability lets the
// user enter the test's directories.
const dockerGroupShell = `chgrp 65534 "${DOCKER_HOST#unix://}"
	member="setpriv --reuid=65534 --regid=65534 --clear-groups --inh-caps=+dac_read_search --ambient-caps=+dac_read_search"
	weft() { $member "$0" "$@"; }
	sudo() { member= "$@"; }
	if ! docker compose version >/dev/null 2>&1; then
		docker() { if [ "$1" = compose ]; then docker-compose "${@:2}"; else command docker "$@"; fi; }
	fi
	`

// toTestLAN puts the test's subnet and interface into the text of a page.
var toTestLAN = strings.NewReplacer("192.168.1.", "198.51.100.", "eth0", "lan0").Replace

// lanAddressOf returns a host's first IPv4 address on the LAN.
func lanAddressOf(e *harness.Engine) string {
	address, _, _ := strings.Cut(e.Addrs[0], "/")
	return address
}

// groupMember is a member of the group docker, in the directory of a project.
type groupMember struct {
	composeProject
	t *testing.T
}

func (m groupMember) tries(commands string) (string, error) {
	return m.try("bash", "-ec", dockerGroupShell+commands, harness.Suite.Weft)
}

func (m groupMember) types(commands string) string {
	m.t.Helper()
	out, err := m.tries(commands)
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", commands, err, out)
	}
	m.t.Logf("$ %s\n%s", commands, out)
	return out
}

// TestPiholeGuideCommandsWork follows the guide as a member of the group docker, with the engine's own Compose.
func TestPiholeGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to Pi-hole")
	e := newWebAppHost(t)
	m := groupMember{composeProjectOn(t, e, "home-lab"), t}
	r := &pageReader{t: t}

	out, _ := m.tries("weft network create lan --lan")
	r.wantText(out, "no DHCP server answered on lan0")
	router := e.LAN.DHCPHost(t)
	const settings = "{{json .IPAM}} {{json .Options}}"
	m.types("weft network create lan --lan")
	withoutSudo := e.Must(t, "network", "inspect", "-f", settings, "lan")
	e.Must(t, "network", "rm", "lan")

	lookup := m.followsPiholeGuide(router)
	r.wantText(e.Must(t, "network", "inspect", "-f", settings, "lan"), withoutSudo)

	err := e.TryRun("router", "--network", "lan", "--ip", harness.Client4)
	r.wantText(fmt.Sprint(err), "is the gateway")
	e.Must(t, "rm", "-f", "router")

	if harness.Suite.Version.Major < 29 {
		m.types("sudo weft address pin wiki --yes")
	}
	router.Stop()
	m.types("docker compose up -d --force-recreate pihole")
	m.types("docker compose restart wiki")
	wantPiholeAnswers(t, e, lookup)
	router.Start(t)
	m.types("docker compose down -v")
	e.Must(t, "network", "rm", "lan")

	m.followsRefusalsOfLANNetworks(r)
	e.CheckClean(t)
}

// followsPiholeGuide types the guide's blocks on a host that has the image nginx. It returns the guide's DNS query.
func (m groupMember) followsPiholeGuide(router *harness.Dnsmasq) (lookup []string) {
	t, e := m.t, m.e
	t.Helper()
	r := &pageReader{t: t, blocks: commandBlocks(t, piholeGuide)}
	runScript(t, e, piholeImage)

	r.wantText(stableWords(m.types(toTestLAN(r.next("--lan")))), stableWords(piholeOutput(t, "is static")))
	m.write(t, "compose.yaml", toTestLAN(r.next("services:")))
	listed := m.types(r.next("compose up"))
	wiki := e.Address(t, "wiki", "lan")
	router.Has(t, wiki)
	for row := range strings.Lines(piholeOutput(t, "NETWORKS")) { // Compose creates the containers in any order.
		r.wantText(stableWords(listed), strings.ReplaceAll(stableWords(row), "198.51.100.146", wiki))
	}
	lookup = strings.Fields("busybox " + toTestLAN(r.next("nslookup")))
	r.wantNoBlockLeft()
	wantPiholeAnswers(t, e, lookup)
	wantOnlyAnnouncedWarning(t, piholeGuide, e)
	return lookup
}

// followsRefusalsOfLANNetworks tries to let Compose create the network. The last file gets no leases.
func (m groupMember) followsRefusalsOfLANNetworks(r *pageReader) {
	const project = "services: {web: {image: nginx}}\nnetworks: {default: {driver: 'weft:latest', driver_opts: {%s}, ipam: {driver: 'weft:latest'%s}}}\n"
	const macvlan = "mode: macvlan, parent: lan0"
	for _, options := range []string{"mode: lan", "lan: 'true'", macvlan} {
		m.write(m.t, "compose.yaml", fmt.Sprintf(project, options, ""))
		out, _ := m.tries("docker compose up -d")
		r.wantText(out, ": use `weft network create NAME --lan")
	}
	m.write(m.t, "compose.yaml", fmt.Sprintf(project, macvlan, ", config: [{subnet: 198.51.100.0/24}]"))
	m.types("docker compose up -d")
	m.e.Net(m.t, "ip", "address", "change", harness.Host4+"/24", "dev", "lan0", "valid_lft", "86400", "preferred_lft", "86400") // as a DHCP client does
	r.wantText(m.types("sudo weft doctor || true"), "weft chooses addresses from a whole LAN")
	m.types("docker compose down")
}

func wantPiholeAnswers(t *testing.T, e *harness.Engine, lookup []string) {
	t.Helper()
	want := stableWords(piholeOutput(t, "Name:"))
	for who, query := range map[string]func() (string, error){
		"the LAN":  func() (string, error) { return harness.Output(e.LAN.Client.InNet(lookup...)) },
		"the host": func() (string, error) { return harness.Output(e.InNet(lookup...)) },
		"the app":  func() (string, error) { return e.Docker("exec", "wiki", "busybox", "nslookup", "pi.hole") },
	} {
		waittest.For(t, "Pi-hole answers "+who, func() error {
			out, err := query()
			if err == nil && !strings.Contains(stableWords(out), want) {
				return fmt.Errorf("want %q in:\n%s", want, out)
			}
			return err
		})
	}
}

// piholeOutput returns the guide's block of output that has a text.
func piholeOutput(t *testing.T, with string) string {
	t.Helper()
	return toTestLAN(strings.TrimPrefix(harness.CodeBlock(t, piholeGuide, with), "text\n"))
}

var uptimeColumn = regexp.MustCompile(`Up( \w+)+`)

// stableWords returns output without alignment and uptimes.
func stableWords(out string) string {
	return strings.Join(strings.Fields(uptimeColumn.ReplaceAllString(out, "Up")), " ")
}
