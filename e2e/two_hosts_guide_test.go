//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const twoHostsGuide = "../docs/guides/two-hosts.md"

// largePageImage builds a stand-in for nginx, because no registry is reachable. Its page fills many packets.
const largePageImage = `mkdir -p image/bin; cd image; cp /bin/busybox bin
	{ seq 5000; echo '` + welcomePage + `'; } >index.html
	tar -c . | docker import --change 'CMD ["busybox","httpd","-f"]' - nginx`

// TestTwoHostsGuideCommandsWork follows the guide as a member of the group docker, with the engine's own Compose.
func TestTwoHostsGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to two hosts")

	t.Run("LAN", func(t *testing.T) {
		all := harness.NewMembers(t, 2)
		r := prepareTwoHosts(t, all)
		r.next("UNDERLAY")
		r.joinsAndStartsContainers()
		all.End(t)
	})
	t.Run("tunnel like Tailscale", func(t *testing.T) {
		all := harness.NewMembers(t, 2)
		tunnel := newFakeTailnet(t, all)
		r := prepareTwoHosts(t, all)
		r.typesOnBoth(r.next("UNDERLAY"))
		r.joinsAndStartsContainers()

		out, _ := r.host1.tries("sudo weft network create red --overlay --encrypted")
		r.wantText(out, "tailscale0 carries packets of 1280 bytes")

		// At boot, Docker may start before the tunnel.
		all[0].RebootAfter(t, func() { tunnel.closeLAN(t, 0) })
		all[0].WaitPlugin(t)
		wantAdviceToStartVPN(t, all[0])
		tunnel.up(t, 0)
		r.awaitsSite()
		wantNoWarningOfDoctor(t, all...)
		wantAdviceAfterTailscaleDown(t, all[0])
		r.awaitsSite()
		all.End(t)
	})
}

type twoHostsReader struct {
	*pageReader
	host1, host2 groupMember
	request      string // the page's commands that list the containers and request the site
}

// newTwoHostsReader gives each host a new directory, and the second one the proxy's image.
func newTwoHostsReader(t *testing.T, all harness.Members) *twoHostsReader {
	t.Helper()
	all[1].Must(t, "import", "--change", "ENV PATH=/", programArchive(t, "caddy"), "caddy")
	return &twoHostsReader{
		pageReader: &pageReader{t: t, blocks: commandBlocks(t, twoHostsGuide)},
		host1:      groupMember{composeProjectOn(t, all[0], "site"), t},
		host2:      groupMember{composeProjectOn(t, all[1], "edge"), t},
	}
}

// prepareTwoHosts installs weft, and takes the page's step for Docker before 29.
func prepareTwoHosts(t *testing.T, all harness.Members) *twoHostsReader {
	t.Helper()
	r := newTwoHostsReader(t, all)
	runScript(t, all[0], largePageImage)
	grantSocket := strings.TrimPrefix(r.next("--docker-socket"), "sudo ")
	for _, e := range all {
		e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
		e.InstallPlugin(t)
		e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the engine inserts the rules of docker_gwbridge for the first container")
		if harness.Suite.Version.Major < 29 {
			runScript(t, e, "cp "+harness.Suite.Weft+" weft; "+grantSocket)
		}
	}
	return r
}

// typesOnBoth returns the output of the second host.
func (r *twoHostsReader) typesOnBoth(commands string) string {
	r.t.Helper()
	r.host1.types(commands)
	return r.host2.types(commands)
}

// output returns the words of the guide's block of output that has a text.
func (r *twoHostsReader) output(with string) string {
	r.t.Helper()
	return stableWords(strings.TrimPrefix(harness.CodeBlock(r.t, twoHostsGuide, with), "text\n"))
}

func (r *twoHostsReader) joinsAndStartsContainers() {
	token := regexp.MustCompile(`(?m)^JOIN=.*`).FindString(r.host1.types(r.next("cluster token")))
	join := strings.ReplaceAll(r.next("cluster join"), "TOKEN", token)
	r.wantText(r.host2.types(join), r.output("Joined"))
	r.wantText(stableWords(r.typesOnBoth(r.next("--overlay"))), r.output("Created"))
	r.startsContainers()
}

func (r *twoHostsReader) startsContainers() {
	r.host1.write(r.t, "compose.yaml", r.next("image: nginx"))
	r.host2.write(r.t, "compose.yaml", r.next("image: caddy"))
	r.typesOnBoth(r.next("compose up"))
	r.request = r.next("curl")
	r.wantNoBlockLeft()
	r.awaitsSite()
	r.wantText(r.host2.types("sudo weft explain front site:80"), "front reaches site:80")
	wantNoWarningOfDoctor(r.t, r.host1.e, r.host2.e)
}

func (r *twoHostsReader) awaitsSite() {
	r.t.Helper()
	list, curl, _ := strings.Cut(r.request, "\n")
	args := append(strings.Fields(curl), "-fsS", "--noproxy", "*", "--max-time", "10")
	var page string
	waittest.For(r.t, "the proxy serves the site", func() (err error) {
		page, err = harness.Output(r.host2.e.InNet(args...))
		return err
	})
	r.wantText(page, welcomePage)
	addresses := strings.NewReplacer(
		"10.168.128.2", r.host1.e.Address(r.t, "site", "blue"),
		"10.168.140.1", r.host2.e.Address(r.t, "front", "blue"))
	listed := stableWords(r.host2.types(list))
	rows := strings.TrimPrefix(harness.CodeBlock(r.t, twoHostsGuide, "ADDRESS"), "text\n")
	for row := range strings.Lines(rows) { // The hosts may have other containers too.
		r.wantText(listed, addresses.Replace(stableWords(row)))
	}
}
