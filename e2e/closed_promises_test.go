//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/promises"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

var (
	promisesCommit = flag.String("promises.commit", "", "let TestWhatIsClosedStaysClosed install this commit instead of build/plugin")
	promisesOnly   = flag.String("promises.only", "", "a pattern for the networks of that test, such as overlay-deny")
)

// promisesBeforeLanding selects a network for each way of closing, and the overlays whose default matters.
const promisesBeforeLanding = `^(bridge-(internal|egress-none|closed-but-lan|closed-later|deny-to-lan|deny-from-lan|only-internet|only-lan|` +
	`nothing-leaves|suggested|deny-groups-any|port-for-host|deny-service|sandbox|vpn-down)|overlay-(sealed|only-internet))$`

// TestWhatIsClosedStaysClosed has a network for each option that closes something, in each mode, with the default
// settings. It compares all paths with what the manual and the commands say.
//
// The site is a home network with a provider's IPv6 prefix, a NAS, and the internet behind a router. Containers send
// through each of their interfaces, and a path out is open if one packet or DNS query arrives. The test tries all paths
// again after a restart, after down and up, during and after reloads of the firewall, and with second networks.
//
//tier:essential each way of closing a network
func TestWhatIsClosedStaysClosed(t *testing.T) {
	t.Parallel()
	pattern := *promisesOnly
	if pattern == "" && !harness.Nightly(t.Name()+": the other restrictions and modes") {
		pattern = promisesBeforeLanding
	}
	selected := regexp.MustCompile(pattern)
	cases := slices.DeleteFunc(promises.Cases(), func(c promises.Case) bool { return !selected.MatchString(c.Title()) })
	bundle := ""
	if *promisesCommit != "" {
		bundle = releasetest.Bundle(t, *promisesCommit)
	}
	for i, some := range dealToHosts(cases) {
		t.Run(fmt.Sprint("host", i+1), func(t *testing.T) {
			t.Parallel()
			checkPromises(t, promises.Build(t, some, bundle))
		})
	}
}

// dealToHosts gives each host a case in turn, so that similar cases get different hosts.
func dealToHosts(cases []promises.Case) [][]promises.Case {
	const networksPerHost = 7
	hosts := make([][]promises.Case, (len(cases)+networksPerHost-1)/networksPerHost)
	for i, c := range cases {
		hosts[i%len(hosts)] = append(hosts[i%len(hosts)], c)
	}
	return hosts
}

func checkPromises(t *testing.T, site *promises.Site) {
	t.Helper()
	t.Run("new", site.CheckWithAnswers)
	site.Restart(t)
	t.Run("after a restart", site.CheckWithAnswers)
	site.DownAndUp(t)
	t.Run("after down and up", site.Check)
	t.Run("during reloads", func(t *testing.T) { site.CheckReloads(t, 3) })
	t.Run("after reloads", site.Check)
	networks := promises.ProxyNetworks
	if !harness.Nightly("TestWhatIsClosedStaysClosed: a second network whose name sorts last") {
		networks = networks[1:]
	}
	for _, network := range networks {
		site.AddSecondNetworks(t, network)
		t.Run("with "+network, site.Check)
		site.Restart(t)
		t.Run("with "+network+", after a restart", site.CheckWithAnswers)
	}
	t.Run("with second networks, during reloads", func(t *testing.T) { site.CheckReloads(t, 2) })
}
