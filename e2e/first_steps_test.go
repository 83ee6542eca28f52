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

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	readmePage  = "../README.md"
	tourPage    = "../docs/getting-started.md"
	installPage = "../docs/install.md"
	welcomePage = "Welcome to nginx!"
	shopProject = `services:
  web: {image: nginx, ports: ["8081:80"]}
  db: {image: nginx}
`
)

// needsClone reports whether a block of the README runs make.
func needsClone(block string) bool { return strings.HasPrefix(block, "sudo make ") }

// TestReadmeCommandsAreTested checks that .ci/run types the README's commands for a clone, in their order.
// TestGettingStartedCommandsWork runs the other blocks.
func TestReadmeCommandsAreTested(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	blocks := commandBlocks(t, readmePage)
	blocks = slices.DeleteFunc(blocks, func(block string) bool { return !needsClone(block) })
	if len(blocks) == 0 {
		t.Fatal("the README has no commands for a clone")
	}
	remaining := strings.Split(string(script), "\n")
	for line := range strings.Lines(strings.Join(blocks, "")) {
		command, _, _ := strings.Cut(strings.TrimPrefix(line, "sudo "), "#")
		i := slices.Index(remaining, strings.TrimSpace(command))
		if i < 0 {
			t.Fatalf(".ci/run does not type %q at this point", command)
		}
		remaining = remaining[i+1:]
	}
}

// TestGettingStartedCommandsWork follows the README and then the tour, whose last section removes the examples of both.
func TestGettingStartedCommandsWork(t *testing.T) {
	t.Parallel()
	r := followReadmeAndTour(t)

	runScript(t, r.one, "cd first\ndocker compose down")
	runScript(t, r.one, "docker rm -f db\ndocker network rm blue")
	runScript(t, r.two, "docker network rm blue; weft uninstall --all")
	r.types("weft uninstall", r.one)
	for _, e := range []*harness.Engine{r.one, r.two} {
		if left := e.Must(t, "plugin", "ls", "-q"); left != "" {
			t.Errorf("%s still has the plugin %s", e.Name, left)
		}
	}
	r.wantNoBlockLeft()
}

// followReadmeAndTour types the README's blocks that need no clone, connects the hosts as the guide to two hosts does,
// and then types the tour up to its clean-up. It returns the reader of the tour.
func followReadmeAndTour(t *testing.T) *pageReader {
	t.Helper()
	r := newPageReader(t, tourPage)
	install := harness.CodeBlock(t, installPage, "weft-plugin/weft install") // The hosts have no clone for make install.
	runScript(t, r.one, install)
	runScript(t, r.two, install)
	r.installsCompose()

	readme := &pageReader{t: t, one: r.one, two: r.two, router: r.router, blocks: commandBlocks(t, readmePage)}
	readme.blocks = slices.DeleteFunc(readme.blocks, needsClone)
	readme.types("--lan", r.one)
	readme.wantPageOnLAN(r.one.PlaceOf(t, "web", "lan").IPAddress)
	readme.requestsPageByName()
	readme.runsReadmeProject()
	readme.connectsHosts()
	readme.wantNoBlockLeft()
	wantOnlyAnnouncedWarning(t, readmePage, r.one, r.two)

	listed := r.types("weft ps", r.one)
	address := r.one.PlaceOf(t, "web", "lan").IPAddress
	r.wantText(listed, address)
	r.wantPageOnLAN(address)
	r.wantText(r.types("weft explain", r.one), "host reaches web:80")

	r.types("weft set METRICS", r.one)
	r.wantText(r.one.Net(t, "curl", "-fsS", "--noproxy", "*", "http://localhost:9793"), "<title>")

	r.startsProject()
	r.types("weft migrate", r.one)
	r.wantProjectOn(harness.Driver)
	wantOnlyAnnouncedWarning(t, tourPage, r.one, r.two)
	r.types("--undo", r.one)
	r.wantProjectOn("bridge")
	return r
}

// pageReader follows a page from top to bottom, on two hosts without weft and a LAN with a DHCP server.
type pageReader struct {
	t        *testing.T
	one, two *harness.Engine
	router   *harness.Dnsmasq
	blocks   []string // the command blocks that have not been run
}

func newPageReader(t *testing.T, page string) *pageReader {
	t.Helper()
	all, router := newReaderHosts(t, 2)
	r := &pageReader{t: t, one: all[0], two: all[1], router: router, blocks: commandBlocks(t, page)}
	bundle := packBundle(t, r.one, harness.Suite.Bundle)
	for _, e := range all {
		runScript(t, e, "ln "+bundle+" .")
	}
	return r
}

// newReaderHosts returns hosts without weft, on a LAN with a DHCP server. They have the images that the pages use.
func newReaderHosts(t *testing.T, n int) (harness.Members, *harness.Dnsmasq) {
	t.Helper()
	harness.NeedPlugin(t)
	all := harness.NewMembers(t, n)
	router := all[0].LAN.DHCPHost(t)
	for _, e := range all {
		e.Must(t, "plugin", "rm", harness.PluginName) // The engine's prepared data root has it.
		e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
		runScript(t, e, webAppImage+"\ntar -c . | docker import - busybox")
	}
	return all, router
}

// commandBlocks returns a page's code blocks, except those marked as text, which show output.
func commandBlocks(t *testing.T, page string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(string(text), "```") {
		language, block, _ := strings.Cut(part, "\n")
		if i%2 == 1 && language != "text" {
			blocks = append(blocks, block)
		}
	}
	return blocks
}

// next takes the page's next block, which must contain a text.
func (r *pageReader) next(with string) string {
	r.t.Helper()
	if len(r.blocks) == 0 || !strings.Contains(r.blocks[0], with) {
		r.t.Fatalf("want a block with %q next; the page continues with %q", with, r.blocks)
	}
	block := r.blocks[0]
	r.blocks = r.blocks[1:]
	return block
}

func (r *pageReader) wantNoBlockLeft() {
	r.t.Helper()
	for _, block := range r.blocks {
		r.t.Errorf("no test runs this block:\n%s", block)
	}
}

// types runs the next block on each host, and returns the last one's output. --yes stands for the answer at a terminal.
func (r *pageReader) types(with string, hosts ...*harness.Engine) (out string) {
	r.t.Helper()
	block := strings.ReplaceAll(r.next(with), "weft migrate", "weft migrate --yes")
	for _, e := range hosts {
		out = runScript(r.t, e, block)
	}
	return out
}

// cutLastCommand splits a block before its last line.
func cutLastCommand(block string) (before, last string) {
	i := strings.LastIndex(strings.TrimRight(block, "\n"), "\n") + 1
	return block[:i], strings.TrimSpace(block[i:])
}

// typesAndRetries runs the next block, and repeats its last command until that prints a text. Names and addresses
// spread in the background, and a test types faster than a reader.
func (r *pageReader) typesAndRetries(with string, e *harness.Engine, want string) {
	r.t.Helper()
	setup, check := cutLastCommand(r.next(with))
	runScript(r.t, e, setup)
	r.retries(e, check, want)
}

// retries repeats a command until it prints a text.
func (r *pageReader) retries(e *harness.Engine, check, want string) {
	r.t.Helper()
	waittest.For(r.t, check+" prints "+want, func() error {
		if out := runScript(r.t, e, check+" 2>&1 || true"); !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})
}

// requestsPageByName types the README's request for web.lan on the LAN's client. Meanwhile, the router is that
// client's DNS server, and serves the names of its leases. Before Docker 29, the README says that it has none.
func (r *pageReader) requestsPageByName() {
	t := r.t
	t.Helper()
	request := r.next("http://web.lan")
	if harness.Suite.Version.Major < 29 {
		leases, err := os.ReadFile(r.router.File("leases"))
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(strings.Fields(string(leases)), "web") {
			t.Errorf("the router knows the name web, although the README says that it does not:\n%s", leases)
		}
		return
	}
	restartRouter := func(args []string) {
		r.router.Shutdown()
		r.router.Args = args
		r.router.Start(t)
	}
	client := r.one.LAN.Client
	withoutDNS := r.router.Args
	withDNS := slices.DeleteFunc(slices.Clone(withoutDNS), func(arg string) bool { return arg == "--port=0" })
	client.Net(t, "ip", "address", "add", harness.NameServer+"/32", "dev", "lan0")
	restartRouter(append(withDNS, "--no-resolv", "--no-hosts", "--domain=lan", "--local=/lan/"))

	args := append(strings.Fields(request), "-fsS", "--noproxy", "*", "--max-time", "5", "--write-out", "from %{remote_ip}.")
	var page string
	waittest.For(t, "the LAN reaches web by its name", func() (err error) {
		page, err = harness.Output(client.Inside(args...))
		return err
	})
	r.wantText(page, welcomePage)
	r.wantText(page, "from "+r.one.Address(t, "web", "lan")+".")

	restartRouter(withoutDNS) // The provider in the guide to a VPN needs port 53 of the same machine.
	client.Net(t, "ip", "address", "del", harness.NameServer+"/32", "dev", "lan0")
}

// runsReadmeProject starts the README's Compose file in the directory first, and checks it.
func (r *pageReader) runsReadmeProject() {
	t := r.t
	t.Helper()
	r.one.Must(t, "tag", "nginx", "redis")
	runScript(t, r.one, "mkdir first; cd first; cat >compose.yaml <<'END'\n"+r.next("services:")+"END\ndocker compose up -d")
	r.wantPageOnLAN(r.one.PlaceOf(t, "app", "lan").IPAddress)
	waittest.For(t, "app reaches cache by name", func() error {
		_, err := r.one.Docker("exec", "app", "wget", "-qO-", "http://cache")
		return err
	})
}

// These commands start a container on the network of the guide to two hosts, and reach it by name from the other host.
const (
	startDBOnBlue = "docker run -d --name db --network blue nginx"
	pingDBOnBlue  = "docker run --rm --network blue --dns 10.168.128.1 busybox ping -c 3 db"
)

// twoHostsCommand returns a command of the guide to two hosts, for a root shell.
func twoHostsCommand(t *testing.T, with string) string {
	t.Helper()
	return strings.TrimPrefix(strings.TrimSpace(harness.CodeBlock(t, twoHostsGuide, with)), "sudo ")
}

// connectsHosts joins the hosts and creates their network with the commands of the guide to two hosts.
func (r *pageReader) connectsHosts() {
	t := r.t
	t.Helper()
	r.grantsSocketIfNeeded()
	token, _, _ := strings.Cut(runScript(t, r.one, twoHostsCommand(t, "weft cluster token")), "\n")
	create := twoHostsCommand(t, "weft network create blue")
	runScript(t, r.one, create+"\n"+startDBOnBlue)
	address := r.one.PlaceOf(t, "db", "blue").IPAddress
	runScript(t, r.two, strings.Replace(twoHostsCommand(t, "weft cluster join"), "TOKEN", token, 1)+"\n"+create)
	r.retries(r.two, pingDBOnBlue, "bytes from "+address)
	r.wantText(runScript(t, r.two, "weft cluster ps"), "db    host1  blue     "+address)
	r.examinesRemoteName(address)
}

// grantsSocketIfNeeded does what the guide says for Docker before 29, where names are refused without the socket.
func (r *pageReader) grantsSocketIfNeeded() {
	r.t.Helper()
	if harness.Suite.Version.Major >= 29 {
		return
	}
	const grant = "weft install --docker-socket"
	r.wantText(runScript(r.t, r.one, "! weft network create blue --overlay -o dns=true 2>&1"), grant)
	runScript(r.t, r.one, grant)
	runScript(r.t, r.two, grant)
}

// examinesRemoteName runs weft ping and weft explain on the second host, for the first one's db.
func (r *pageReader) examinesRemoteName(address string) {
	t := r.t
	t.Helper()
	runScript(t, r.two, "docker run -d --name app --network blue --dns 10.168.128.1 nginx")
	waittest.For(t, "weft ping reaches db on host1", func() error {
		if out := runScript(t, r.two, "weft ping -c 1 app db 2>&1 || echo failed"); strings.Contains(out, "failed") || !strings.Contains(out, "host1") {
			return errors.New(out)
		}
		return nil
	})
	explainSays(t, r.two, "app", "postgres:80", "service names", "--docker-socket")
	runScript(t, r.two, "docker run -d --name db --network blue nginx")
	explainSays(t, r.two, "app", "db:80", "db runs on this host and on host1 ("+address+")")
	r.two.Must(t, "kill", "db")
	explainSays(t, r.two, "app", "db:80", "app reaches db:80")
	r.two.Must(t, "rm", "-f", "app", "db")
}

// installsCompose gives the first host `docker compose`.
func (r *pageReader) installsCompose() {
	r.t.Helper()
	dir, client, err := harness.Tree("29")
	if err != nil {
		r.t.Fatal(err)
	}
	loader := client[:len(client)-1]
	compose := filepath.Join(dir, "usr/libexec/docker/cli-plugins/docker-compose")
	writeLauncher(r.t, filepath.Join(r.one.Dir, "cli-plugins/docker-compose"), append(loader, compose))
}

// startsProject gives the first host a project that runs on Docker's own bridge.
func (r *pageReader) startsProject() {
	r.t.Helper()
	runScript(r.t, r.one, fmt.Sprintf("echo '%s' >compose.yaml; echo COMPOSE_PROJECT_NAME=shop >.env; docker compose up -d", shopProject))
	r.wantProjectOn("bridge")
}

func (r *pageReader) wantProjectOn(driver string) {
	r.t.Helper()
	r.wantText(r.one.Must(r.t, "network", "inspect", "-f", "{{.Driver}}", "shop_default"), driver)
	r.wantPageOnLAN(harness.UnderlayAddr(1) + ":8081")
	waittest.For(r.t, "web reaches db by name", func() error {
		_, err := r.one.Docker("exec", "shop-web-1", "wget", "-qO-", "http://db")
		return err
	})
}

func (r *pageReader) wantPageOnLAN(address string) {
	r.t.Helper()
	waittest.For(r.t, "the LAN reaches "+address, func() error {
		_, err := harness.Output(r.one.LAN.Client.InNet("curl", "-fsS", "--noproxy", "*", "--max-time", "5", "http://"+address))
		return err
	})
}

func (r *pageReader) wantText(out, want string) {
	r.t.Helper()
	if !strings.Contains(out, want) {
		r.t.Errorf("want %q in:\n%s", want, out)
	}
}
