//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestPagesWorkInTheOrderOfTheirLinks follows the README, the tour, and each guide that the README links to, on the same
// hosts. It removes nothing in between, so a page fails if it needs a name, a port or an address that an earlier one
// has taken. The guides' own tests begin on an empty host, run on older engines too, and try the other choices.
func TestPagesWorkInTheOrderOfTheirLinks(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the README, the tour and all guides on the same hosts")
	if harness.Suite.Version.Major < 29 {
		t.Skip("the pages are written for Docker 29; each has its own test for older engines")
	}
	r := followReadmeAndTour(t)
	hosts := harness.Members{r.one, r.two}
	inDirectory := func(name string) groupMember { return groupMember{composeProjectOn(t, r.one, name), t} }
	steps := map[string]func(){
		piholeGuide:       func() { inDirectory("home-lab").followsPiholeGuide(r.router) },
		reverseProxyGuide: func() { inDirectory("projects").followsReverseProxyGuide(caddyProxy) },
		macvlanGuide: func() {
			macvlan := newMacvlanReader(t, r.one)
			macvlan.followsStepsForProjectNetwork()
			macvlan.switchesToDHCP(r.router, false)
		},
		twoHostsGuide: func() { followRestOfTwoHostsGuide(t, hosts) },
		vpnGuide:      func() { newVPNReader(t, r.one).followsGuide() },
		lockDownGuide: func() {
			lockDown := newLockDownReader(t, hosts)
			lockDown.followsGuide()
			lockDown.client.stop()
			for _, host := range lockDown.hosts() { // Their DNS queries leave until then.
				host.types("docker compose restart")
			}
		},
		backupGuide: func() { backUpRunningHost(t, r.one) },
	}
	for _, guide := range guidesLinkedFromReadme(t) {
		if slices.Contains(guidesWithOwnHosts, filepath.Base(guide)) {
			continue
		}
		follow, ok := steps[guide]
		if !ok {
			t.Fatalf("the README links to %s, which this test does not follow", guide)
		}
		t.Logf("following %s", guide)
		follow()
		delete(steps, guide)
	}
	for guide := range steps {
		t.Errorf("the README does not link to %s", guide)
	}

	for _, container := range []string{"web", "app", "wiki", "photos"} {
		r.wantPageOnLAN(r.one.PlaceOf(t, container, "lan").IPAddress)
	}
	wantNoWarningOfDoctor(t, hosts...)
	hosts.End(t)
}

// guidesWithOwnHosts set hosts up anew or switch one off, so only their own tests follow them.
var guidesWithOwnHosts = []string{"script.md", "move-service.md"}

var guideLink = regexp.MustCompile(`\]\((docs/guides/[^)#]+)`)

// guidesLinkedFromReadme returns the paths of the guides, in the order of their first links.
func guidesLinkedFromReadme(t *testing.T) (guides []string) {
	t.Helper()
	text, err := os.ReadFile(readmePage)
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range guideLink.FindAllStringSubmatch(string(text), -1) {
		guide := "../" + link[1]
		if !slices.Contains(guides, guide) {
			guides = append(guides, guide)
		}
	}
	return guides
}

// followRestOfTwoHostsGuide skips the steps that followReadmeAndTour has taken to connect the hosts.
func followRestOfTwoHostsGuide(t *testing.T, hosts harness.Members) {
	t.Helper()
	r := newTwoHostsReader(t, hosts)
	for _, skipped := range []string{"--docker-socket", "UNDERLAY", "cluster token", "cluster join", "--overlay"} {
		r.next(skipped)
	}
	r.startsContainers()
}

// backUpRunningHost makes the guide's backup, and then starts the containers that have no restart policy. The guide's
// restore needs another host, so only the guide's own tests follow it.
func backUpRunningHost(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.Allow(" -I FORWARD ", 0, 2*harness.HookMoves, "the plugin starts first, and the engine puts its own rules before the plugin's")
	writeLauncher(t, filepath.Join(e.Home(), "gzip"), []string{"gzip", "-1"}) // to save time
	typeBackupBlock(t, e, harness.CodeBlock(t, backupGuide, "-czf"))
	runScript(t, e, "docker start $(docker ps -aq)")
}
