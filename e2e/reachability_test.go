//go:build e2e

package e2e

import (
	"flag"
	"os"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/reachability"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

var (
	reachabilityCommit = flag.String("reachability.commit", "", "let the tests TestEveryPath… install this commit instead of build/plugin")
	reachabilitySample = flag.Int("reachability.sample", 1, "the number of paths of each kind with which they check weft explain")
)

// driverMix is a choice of drivers that is compared with Docker's.
type driverMix struct {
	name    string
	drivers reachability.Drivers
	nightly bool
}

var (
	everyNetwork = []string{"app", "proxy", "named", "inner", "lan", "vlan"}

	onlyWeft       = driverMix{name: "weft", drivers: reachability.Drivers{Weft: everyNetwork}}
	withHostAccess = driverMix{name: "host_access", drivers: reachability.Drivers{Weft: everyNetwork, HostAccess: []string{"lan", "vlan"}}}
	mixedDrivers   = driverMix{name: "mixed", drivers: reachability.Drivers{Weft: []string{"app", "lan", "vlan"}, HostAccess: []string{"lan"}}}

	driverMixes = []driverMix{
		onlyWeft,
		withHostAccess,
		mixedDrivers,
		{name: "masquerade_bridges", nightly: true, drivers: reachability.Drivers{Weft: everyNetwork, Masquerade: true}},
		{name: "swapped", nightly: true, drivers: reachability.Drivers{Weft: []string{"proxy", "named", "inner", "vlan"}, HostAccess: []string{"vlan"}}},
	}

	asBooted            = reachability.Condition{Name: "default"}
	withBridgeNetfilter = reachability.Condition{Name: "bridge-nf", BridgeNetfilter: true}
	withOwnRules        = reachability.Condition{Name: "open-router-drop-rules", OpenRouter: true, DropRules: true}
)

// TestEveryPathMatchesDocker lets the host, its containers and the devices around it try every address and port, with
// Docker's drivers and with weft's.
//
// The host is that of internal/reachability/layout.go. Each variant of the drivers is a subtest, with a further subtest
// for each condition of the host, such as bridge netfilter. A failure lists the wrong paths in groups, as OPEN, CLOSED,
// OTHER SOURCE or OTHER SERVER. The test also checks that weft explain does not contradict one open and one closed path
// of each kind.
func TestEveryPathMatchesDocker(t *testing.T) {
	t.Parallel()
	onlyWithCurrentDrivers(t)
	compareEveryPath(t, reachability.Plan{Layout: reachability.HomeServer(), Explain: true}, driverMixes, asBooted, withBridgeNetfilter, withOwnRules)
}

func TestEveryPathBehindFirewallMatchesDocker(t *testing.T) {
	t.Parallel()
	onlyWithCurrentDrivers(t)
	harness.OnlyNightly(t, "ufw and firewalld; in make test-all, see TestEveryPathMatchesDocker")
	for name, start := range map[string]func(*testing.T, *harness.Engine){"ufw": bootWithUFW, "firewalld": bootWithFirewalld} {
		t.Run(name, func(t *testing.T) {
			plan := reachability.Plan{Layout: reachability.HomeServer(), Firewall: start, Explain: true, FirewallDropsForwarded: name == "ufw"}
			compareEveryPath(t, plan, []driverMix{onlyWeft, withHostAccess}, asBooted, withBridgeNetfilter)
		})
	}
}

// TestEveryPathOfTaggedIPvlanMatchesDocker usually runs in an emulator. It leaves out weft explain, whose probes have
// fixed time limits.
func TestEveryPathOfTaggedIPvlanMatchesDocker(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "ipvlan and VLAN tags; in make test-all, see TestEveryPathMatchesDocker")
	harness.NeedKind(t, "ipvlan")
	harness.NeedKind(t, "vlan")
	compareEveryPath(t, reachability.Plan{Layout: reachability.TaggedIPvlan()}, []driverMix{onlyWeft, withHostAccess}, asBooted)
}

func onlyWithCurrentDrivers(t *testing.T) {
	t.Helper()
	if harness.Suite.Version.Major < 29 {
		harness.Note("left to ENGINE=29: %s", t.Name())
		t.Skip("weft follows the drivers of the current Docker")
	}
}

// compareEveryPath has a subtest for each mix and condition. They share the site with Docker's drivers, and so run one
// after the other.
func compareEveryPath(t *testing.T, plan reachability.Plan, mixes []driverMix, conditions ...reachability.Condition) {
	t.Helper()
	if *reachabilityCommit != "" {
		plan.Bundle = releasetest.Bundle(t, *reachabilityCommit)
	}
	docker := reachability.Build(t, plan, reachability.Drivers{})
	for _, mix := range mixes {
		t.Run(mix.name, func(t *testing.T) {
			if mix.nightly {
				harness.OnlyNightly(t, "another mix of drivers")
			}
			weft := reachability.Build(t, plan, mix.drivers)
			for _, condition := range conditions {
				t.Run(condition.Name, func(t *testing.T) {
					reachability.Compare(t, docker, weft, condition, intendedDifferences)
					if condition == asBooted && plan.Explain {
						t.Run("explain", func(t *testing.T) {
							if mix.name != mixedDrivers.name {
								harness.OnlyNightly(t, "in make test-all, see the mixed drivers")
							}
							weft.CheckExplain(t, condition, *reachabilitySample)
						})
					}
				})
			}
		})
	}
}

// bootWithUFW enables ufw with its defaults, and opens one of the host's two ports.
func bootWithUFW(t *testing.T, e *harness.Engine) {
	t.Helper()
	h := ufwHost{Engine: e}
	h.copyDefaults(t)
	h.ufw(t, "ufw logging off; ufw allow 80; ufw --force enable")
}

// bootWithFirewalld starts firewalld where Docker finds it, with the manual's zones. It opens one of the host's two ports.
func bootWithFirewalld(t *testing.T, e *harness.Engine) {
	t.Helper()
	h := installHost{e}
	h.startFirewalld(t)
	if err := os.Mkdir(e.File("run/dbus"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(h.bus(), e.File("run/dbus/system_bus_socket")); err != nil {
		t.Fatal(err)
	}
	h.firewallCmd(t, "--permanent", "--add-port=80/tcp", "--add-port=80/udp")
	// The named bridge gets a wildcard, so that Docker can put its bridge of that name into its own zone.
	for _, link := range []string{"wfb+", "blog+", "virbr0"} {
		h.firewallCmd(t, "--permanent", "--zone=trusted", "--add-interface="+link)
	}
	h.firewallCmd(t, "--reload")
}
