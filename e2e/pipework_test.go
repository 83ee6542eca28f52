//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// pipeworkRuns has the checks for the rows of the manual's pipework table that TestDocumentedPipeworkEquivalentsWork
// runs, keyed by each row's first cell.
var pipeworkRuns = map[string]func(p *pipeworkCase){
	"new `br1`": func(p *pipeworkCase) {
		p.connect()
		p.says(p.e.Net(p, "ip", "link", "show", "master", "br1"), "wfv")
		p.reaches(p.e.Machine)
	},
	"existing `br1`": func(p *pipeworkCase) {
		p.e.Net(p, "ip", "link", "add", "br1", "up", "type", "bridge")
		p.e.Net(p, "ip", "addr", "add", "10.1.0.1/24", "dev", "br1")
		p.connect()
		p.reaches(p.e.Machine)
		p.remove()
		p.e.Net(p, "ip", "link", "del", "br1")
	},
	"host's address on `br1`": func(p *pipeworkCase) {
		p.connect()
		p.says(p.e.Net(p, "ip", "route", "get", "10.1.0.5"), "src 10.1.0.254 ")
		p.reaches(p.e.Machine)
	},
	"`/20`":       func(p *pipeworkCase) { p.connect(); p.has("10.1.0.5/20", "addr") },
	"`@10.1.0.9`": func(p *pipeworkCase) { p.connect(); p.has("default via 10.1.0.9 ", "route") },
	"`-i lan0`":   func(p *pipeworkCase) { p.connect(); p.has("10.1.0.5/24", "addr", "show", "lan0") },
	"`eth0`": func(p *pipeworkCase) {
		p.onLAN().connect()
		p.reaches(p.e.LAN.Client)
	},
	"`eth0`, `@10.1.0.9`": func(p *pipeworkCase) { p.onLAN().connect(); p.has("default via 198.51.100.9 ", "route") },
	"`mac:…`": func(p *pipeworkCase) {
		p.onLAN().connect()
		p.reaches(p.e.LAN.Client)
	},
	"macvlan for the host": func(p *pipeworkCase) {
		p.onLAN().connect()
		p.reaches(p.e.Machine)
	},
	"`--wait`": func(p *pipeworkCase) {
		p.create()
		p.says(p.command("ip", "route"), "10.1.0.0/24 dev ")
	},
	"`0/0`": func(p *pipeworkCase) {
		p.withoutAddress().connect()
		p.e.Run(p, "peer", "--network", "net")
		for i, c := range []string{"web", "peer"} {
			links, err := harness.ParseFacts(p.in(c, "/probe", "facts"))
			if err != nil || len(links) != 2-i || len(links[1-i].Addrs) > 0 {
				p.Fatalf("%s: want a last interface without an address: %+v %v", c, links, err)
			}
			p.in(c, "ip", "addr", "add", fmt.Sprintf("10.1.0.%d/24", 5+i), "dev", links[1-i].Name)
		}
		p.e.Dials(p, "peer", "10.1.0.5", "web")
		p.e.Must(p, "rm", "-f", "peer")
	},
	"`dhcp`, `dhclient`, `udhcpc`, `dhcpcd`": func(p *pipeworkCase) {
		server := p.e.LAN.DHCPHost(p)
		p.onLAN().withoutAddress().connect()
		addr := p.e.PlaceOf(p, "web", "net").IPAddress
		server.Has(p, addr)
		p.e.Sees(p, p.e.LAN.Client, addr+":80", "web")
	},
	"DHCP host name, options": func(p *pipeworkCase) {
		server := p.e.LAN.DHCPHost(p)
		p.onLAN().with("`dhcp`, `dhclient`, `udhcpc`, `dhcpcd`").withoutAddress().connect()
		waittest.For(p, "the server learns the name", func() error {
			if !strings.Contains(server.Log(p), "client provides name: web") {
				return errors.New("not in its log")
			}
			return nil
		})
	},
	"MAC address": func(p *pipeworkCase) { p.connect(); p.has("02:00:00:00:00:05", "link") },
	"`U:web`":     func(p *pipeworkCase) { p.connect(); p.has("02:00:00:00:00:06", "link") },
	"`route add`": func(p *pipeworkCase) { p.connect(); p.has("10.5.0.0/16 via 10.1.0.9 ", "route") },
	"`rule`, any `route` or `tc`": func(p *pipeworkCase) {
		p.connect()
		p.command()
		p.has("from 10.1.0.5 lookup 1", "rule")
		p.typed = p.typed[:slices.Index(p.typed, "IMAGE")+1]
		p.command("ip", "route", "add", "default", "via", "10.1.0.9", "table", "1")
		p.has("default via 10.1.0.9 ", "route", "show", "table", "1")
		// Busybox's tc can only show qdiscs, so the container borrows this machine's tc.
		libraries, _ := filepath.Glob("/lib*")
		for _, dir := range append(libraries, "/usr") {
			p.typed = slices.Insert(p.typed, 2, "-v", dir+":"+dir+":ro")
		}
		link := p.interfaceWith("10.1.0.5/24")
		p.command("/usr/sbin/tc", "qdisc", "add", "dev", link, "root", "tbf", "rate", "1mbit", "burst", "32k", "latency", "50ms")
		p.says(p.in("web", "busybox", "tc", "qdisc", "show", "dev", link), "qdisc tbf ")
	},
	"cleanup": func(p *pipeworkCase) {
		p.connect()
		p.command()
		if out := p.in("web", "ip", "addr"); strings.Contains(out, "10.1.0.5") {
			p.Errorf("the container's end remains:\n%s", out)
		}
		waittest.For(p, "the host's end is deleted", func() error { // The plugin deletes the link in the background.
			if out := p.e.Net(p, "ip", "link"); strings.Contains(out, "wfv") {
				return errors.New(out)
			}
			return nil
		})
		p.connected = false
	},
}

// pipeworkElsewhere has the rows that other tests of `make test-all` cover: the options in the row, and the test's
// package and name.
var pipeworkElsewhere = map[string]struct{ typed, dir, test string }{
	"promiscuous mode in hypervisors":     {"-o mode=ipvlan", "internal/kernel", "TestIPvlanHostAndContainerReachEachOther"},   // needs make vm
	"`dummy`":                             {"-o mode=macvlan", "internal/kernel", "TestDummyParentIsCreatedAndRemoved"},        // needs make vm
	"VLAN `@10`":                          {"-o parent=eth0.10", "internal/kernel", "TestEnsureCreatesAndRepairsStackedVLANs"}, // needs make vm
	"`dhcp:-f`, `dhclient-f`, `udhcpc-f`": {"", "e2e/daemon", "TestLeaseIsRenewedAfterParentIsRecreated"},
	"`tc` for rates":                      {"--driver-opt rate_out=20mbit", "e2e", "TestRateLimitsAreEnforced"},
	"`ovsbr0`":                            {"-o bridge=ovs:ovsbr0", "e2e", "TestContainersAttachToOpenVSwitch"},
	"`ovsbr0`, VLAN `@10`":                {"-o vlan=10", "e2e", "TestContainersAttachToOpenVSwitch"},
	"gratuitous ARP":                      {"", "internal/kernel", "TestAnnounceUpdatesNeighborCaches"},
	"Compose":                             {"driver_opts", "e2e", "TestComposeExamplesWork"},
}

// pipeworkRareRows continue the manual's table with the features that few people use. The tests treat them like its rows.
var pipeworkRareRows = [][2]string{
	{"`/20`", "`--subnet 10.1.0.0/20`"},
	{"`mac:…`", "`-o parent=auto` chooses by subnet"},
	{"`--wait`", "unnecessary with `docker run --network net IMAGE`"},
	{"`0/0`", "`--ipam-driver null -o antispoof=false`"},
	{"`dummy`", "`-o mode=macvlan` without a parent"},
	{"`dhcp:-f`, `dhclient-f`, `udhcpc-f`", "automatic renewal"},
	{"`U:web`", "`--ipam-opt reserve.web=10.1.0.5,02:00:00:00:00:06`"},
	{"`ovsbr0`, VLAN `@10`", "`-o vlan=10`"},
	{"gratuitous ARP", "automatic on LANs"},
	{"host's address on `br1`", "`--gateway 10.1.0.254`"},
	{"DHCP host name, options", "`--driver-opt hostname=web`"},
}

// pipeworkPage is the part about pipework in docs/other-plugins.md, with pipeworkRareRows.
type pipeworkPage struct {
	create, connect []string          // the arguments of the page's docker network create and connect commands
	rows            []string          // the first cell of each row
	cells           map[string]string // the second cell of each row, keyed by the first
}

func readPipework(t *testing.T) pipeworkPage {
	t.Helper()
	b, err := os.ReadFile("../docs/other-plugins.md")
	if err != nil {
		t.Fatal(err)
	}
	_, part, _ := strings.Cut(string(b), "\n## pipework\n")
	part, _, _ = strings.Cut(strings.ReplaceAll(part, "\\\n", ""), "\n## ")
	commands := regexp.MustCompile(`(?m)^docker (.*)$`).FindAllStringSubmatch(part, -1)
	rows := regexp.MustCompile(`(?m)^\| (.*?) \| (.*) \|$`).FindAllStringSubmatch(part, -1)
	if len(commands) != 2 || len(rows) < 2 {
		t.Fatalf("the page has %d commands and %d rows about pipework", len(commands), len(rows))
	}
	page := pipeworkPage{create: strings.Fields(commands[0][1]), connect: strings.Fields(commands[1][1]), cells: map[string]string{}}
	for _, r := range rows[1:] {
		page.rows, page.cells[r[1]] = append(page.rows, r[1]), r[2]
	}
	for _, r := range pipeworkRareRows {
		page.rows, page.cells[r[0]] = append(page.rows, r[0]), r[1]
	}
	return page
}

// code returns the words in backticks of a row's second cell, as a shell splits them.
func (page pipeworkPage) code(row string) (words []string) {
	for _, span := range regexp.MustCompile("`([^`]*)`").FindAllStringSubmatch(page.cells[row], -1) {
		for _, w := range regexp.MustCompile(`"[^"]*"|\S+`).FindAllString(span[1], -1) {
			words = append(words, strings.Trim(w, `"`))
		}
	}
	return words
}

// TestEveryDocumentedPipeworkRowHasATest checks that each row of the manual's pipework table has a test or says why
// weft lacks the feature, and that each test has a row.
func TestEveryDocumentedPipeworkRowHasATest(t *testing.T) {
	t.Parallel()
	page := readPipework(t)
	tested := 0
	for _, row := range page.rows {
		other, elsewhere := pipeworkElsewhere[row]
		switch typed := strings.Join(page.code(row), " "); {
		case pipeworkRuns[row] != nil:
			tested++
		case elsewhere:
			tested++
			if typed != other.typed {
				t.Errorf("row %s says %q, but %s in %s covers %q", row, typed, other.test, other.dir, other.typed)
			}
			if !hasTest(t, other.dir, other.test) {
				t.Errorf("row %s: %s has no %s", row, other.dir, other.test)
			}
		case !strings.HasPrefix(page.cells[row], "no: ") || typed != "":
			t.Errorf("row %s has no test; add it to pipeworkRuns or pipeworkElsewhere", row)
		}
	}
	if all := len(pipeworkRuns) + len(pipeworkElsewhere); tested != all {
		t.Errorf("%d rows have a test, but there are tests for %d", tested, all)
	}
}

// hasTest reports whether a package declares a test.
func hasTest(t *testing.T, dir, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(file string) bool {
		b, err := os.ReadFile(file)
		return err == nil && strings.Contains(string(b), "\nfunc "+name+"(")
	})
}

// TestDocumentedPipeworkEquivalentsWork runs the manual's two commands with each row's options, for a container that
// runs all the time.
func TestDocumentedPipeworkEquivalentsWork(t *testing.T) {
	t.Parallel()
	page := readPipework(t)
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Run(t, "web")
	for _, row := range page.rows {
		run := pipeworkRuns[row]
		if run == nil {
			continue
		}
		ok := t.Run(strings.NewReplacer("`", "", "/", " ").Replace(row), func(t *testing.T) {
			p := &pipeworkCase{T: t, e: e, page: page, row: row, typed: page.code(row), local: strings.NewReplacer()}
			p.creates, p.connects = slices.Clone(page.create), slices.Clone(page.connect)
			run(p)
			p.remove()
		})
		if !ok {
			return // The failed row's network would conflict with the next row.
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// pipeworkCase is the state of the test of one row of the manual's pipework table.
type pipeworkCase struct {
	*testing.T
	e                  *harness.Engine
	page               pipeworkPage
	row                string
	typed              []string          // the words in backticks in the row's second cell
	creates, connects  []string          // the arguments of docker network create and connect so far
	local              *strings.Replacer // maps the manual's names to those of the test's LAN
	created, connected bool
}

// with adds a row's options to the commands, replacing options of the same name.
func (p *pipeworkCase) with(row string) *pipeworkCase {
	words := p.page.code(row)
	if len(words) == 0 || words[0] == "docker" {
		return p
	}
	for option := range slices.Chunk(words, 2) {
		to := &p.creates
		if option[0] == "--driver-opt" || option[0] == "--gw-priority" {
			to = &p.connects
		}
		if option[0] == "--gw-priority" && harness.Suite.Version.Major < 28 {
			// The default route belongs to the first network by name, so disconnect the other network.
			p.e.Must(p, "network", "disconnect", "bridge", "web")
			p.Cleanup(func() { p.e.Must(p, "network", "connect", "bridge", "web") })
			continue
		}
		if option[0] == "--subnet" || option[0] == "--ipam-driver" {
			*to = withoutFlag(*to, option[0])
		}
		*to = append(*to, option...) // If -o sets an option twice, the last value counts.
	}
	return p
}

func withoutFlag(args []string, flag string) []string {
	if i := slices.Index(args, flag); i >= 0 {
		return slices.Delete(args, i, i+2)
	}
	return args
}

func (p *pipeworkCase) withoutAddress() *pipeworkCase {
	p.creates, p.connects = withoutFlag(p.creates, "--subnet"), withoutFlag(p.connects, "--ip")
	return p
}

// onLAN puts the network on the host's card, as the manual's table row for eth0 describes.
func (p *pipeworkCase) onLAN() *pipeworkCase {
	p.local = strings.NewReplacer("10.1.0.", "198.51.100.", "eth0", p.e.LAN.Card)
	return p.with("`eth0`")
}

func (p *pipeworkCase) docker(args []string) string {
	p.Helper()
	args = slices.Clone(args)
	for i, a := range args {
		args[i] = p.local.Replace(a)
	}
	return p.e.Must(p, args...)
}

func (p *pipeworkCase) create() {
	p.Helper()
	p.with(p.row).docker(p.creates)
	p.created = true
}

func (p *pipeworkCase) connect() {
	p.Helper()
	p.create()
	p.docker(p.connects)
	p.connected = true
}

func (p *pipeworkCase) remove() {
	p.Helper()
	if p.connected {
		p.e.Must(p, "network", "disconnect", "net", "web")
	}
	if p.created {
		p.e.Must(p, "network", "rm", "net")
	}
	p.created, p.connected = false, false
}

// command runs the row's docker command, with more arguments.
func (p *pipeworkCase) command(more ...string) string {
	p.Helper()
	args := slices.Concat(p.typed[1:], more)
	if i := slices.Index(args, "IMAGE"); i >= 0 {
		args[i] = harness.Image
	}
	return p.docker(args)
}

// in runs a command in a container.
func (p *pipeworkCase) in(container string, args ...string) string {
	p.Helper()
	c, err := p.e.In(container, args...)
	if err != nil {
		p.Fatal(err)
	}
	out, err := harness.Output(c)
	if err != nil {
		p.Fatal(err)
	}
	return out
}

// has fails unless the output of ip in the container "web" contains the text.
func (p *pipeworkCase) has(text string, args ...string) {
	p.Helper()
	p.says(p.in("web", append([]string{"ip"}, args...)...), text)
}

func (p *pipeworkCase) says(out, text string) {
	p.Helper()
	if !strings.Contains(out, text) {
		p.Errorf("no %q in:\n%s", text, out)
	}
}

// reaches fails the test unless a machine reaches the container "web" at the address that the manual's example uses.
func (p *pipeworkCase) reaches(from *harness.Machine) {
	p.Helper()
	p.e.Sees(p, from, p.local.Replace("10.1.0.5:80"), "web")
}

// interfaceWith returns the name of web's interface that has an address. Docker 20.10 gives each connect a new name.
func (p *pipeworkCase) interfaceWith(addr string) string {
	p.Helper()
	links, err := harness.ParseFacts(p.in("web", "/probe", "facts"))
	i := slices.IndexFunc(links, func(l harness.Iface) bool { return slices.Contains(l.Addrs, addr) })
	if err != nil || i < 0 {
		p.Fatalf("no interface has %s: %+v %v", addr, links, err)
	}
	return links[i].Name
}
