//go:build e2e

package e2e

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var pluginRemedies = []remedySite{
	{name: "plugin", start: hostWithDHCP, cases: onlyPluginCases},
	{name: "second-plugin", start: hostWithSecondPlugin, cases: secondPluginCases},
	{name: "resolv-conf", start: hostWithOwnResolvConf, cases: resolvConfCases},
}

var onlyPluginCases = []remedyCase{
	{
		finding: "plugin-down",
		setUp:   startsShop, fault: shell("docker plugin disable -f weft"),
		types: []string{"docker plugin enable weft"}, check: shopSurvivesRestart,
	},
	{
		finding: "plugin-failed", when: "with a truncated store",
		setUp: startsShop, fault: whileDisabled("weft", "truncate -s 5000 $state/weft.db"),
		says:  []string{"backup", "mv ", "cannot bring back"},
		types: []string{"mv ", "weft set --restart", "weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "plugin-failed", when: "with truncated endpoints",
		setUp: startsShop, fault: whileDisabled("weft", "truncate -s 5000 $state/run-*.db"),
		types: []string{"mv ", "weft set --restart", "weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "unclaimed", when: "with lost endpoints",
		setUp: startsShop, fault: losesEndpoints,
		types: []string{"weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "container-unknown", when: "after another one has restarted",
		setUp: startsShop, fault: inOrder(losesEndpoints, shell("docker restart web")),
		types: []string{"weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "container-unknown", when: "on a LAN",
		setUp: func(u *siteUser) {
			u.e.LeaseNetwork(u.t, "lan", "lan0", "-o", "mode=macvlan", "-o", "parent=lan0", "-o", "host_access=true")
			u.runs("start web --network lan -p 8080:80; start api --network lan -p 8081:80")
		},
		fault: func(u *siteUser) {
			u.e.Allow("removed", 0, 40, "a container on a LAN has no link on the host that would protect its routes and ports")
			losesEndpoints(u)
		},
		types: []string{"weft network restore"}, check: shopSurvivesRestart,
		leaves: unpinnedOnOlderEngines,
	},
	{
		finding: "network-unknown",
		setUp:   startsShop, fault: losesRecords("weft"),
		types: []string{"weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "network-forgotten",
		setUp:   shell("network old --subnet 10.78.0.0/24"), fault: whileDisabled("weft", "docker network rm old"),
		says: []string{"deletes"}, types: []string{"weft network forget"}, check: shell("network new --subnet 10.78.0.0/24"),
	},
	{
		finding: "unclaimed", when: "without a network",
		setUp: shell("network old"), fault: inOrder(losesRecords("weft"), whileDisabled("weft", "docker network rm old")),
		says: []string{"forget unclaimed", "deletes"}, types: []string{"weft network forget unclaimed"},
	},
	{
		finding: "setting-wrong",
		fault:   whileDisabled("weft", "docker plugin set weft GRACE=soon"),
		types:   []string{"weft set GRACE="}, fills: []string{"VALUE", "10m"},
	},
	{
		finding: "metrics-unserved",
		setUp:   shell("start squatter --network host"), fault: whileDisabled("weft", "docker plugin set weft METRICS=:80"),
		types: []string{"weft set METRICS="}, fills: []string{"ADDRESS", "127.0.0.1", "PORT", "9793"},
	},
	{
		finding: "mount-missing", when: "without a socket",
		fault: mountsFileInRun("weft"), types: []string{"weft set engine.source="}, check: shell("weft set | grep -x 'engine.source=\\(/dev/null\\)\\?'"),
	},
	{
		finding: "engine-stricter",
		setUp:   startsShop,
		fault:   configuresDocker("default-network-opts", map[string]any{"bridge": map[string]string{"com.docker.network.bridge.enable_icc": "false"}}),
		types:   []string{"weft network update shop"}, check: shopSurvivesRestart, undo: configuresDocker("", nil),
	},
	{
		finding: "engine-differs", when: "with direct routing",
		setUp: startsShop, fault: configuresDocker("allow-direct-routing", true),
		says:  []string{"to let in"},
		types: []string{"weft network update shop"}, fills: []string{"INTERFACE", "lan0"}, undo: configuresDocker("", nil),
	},
	{
		finding: "engine-differs", when: "on a router",
		setUp: startsShop, fault: configuresDocker("ip-forward-no-drop", true),
		says:  []string{"forward all traffic"},
		types: []string{"weft set FORWARD_GUARD=off"}, undo: configuresDocker("", nil),
	},
}

// hostWithOwnResolvConf returns a host whose resolv.conf can be renamed, and whose DNS server knows www.site.test.
func hostWithOwnResolvConf(t *testing.T) site {
	t.Helper()
	e := harness.NewEngineWith(t, nil, withOwnEtc(t))
	siteDNS(t, e)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	return site{hosts: harness.Members{e}}
}

var resolvConfCases = []remedyCase{
	{
		finding: "resolvers-outdated", when: "after tailscale up",
		setUp: inOrder(startsAppWithWeftDNS, appFinds("www.site.test", "192.0.2.7")),
		fault: func(u *siteUser) { startTailscale(u.t, u.e).acceptDNS(u.t) },
		types: []string{"weft set --restart"}, check: appFinds(magicDNSPeer, tailnetPeer4),
	},
	{
		finding: "resolvers-outdated", when: "after tailscale down",
		// With each new network, Docker 20.10 moves its jump above the one that tailscaled has left in FORWARD.
		setUp: inOrder(allowHookMoves, shell("echo nameserver "+magicDNS+" >/etc/resolv.conf; weft set --restart"), startsAppWithWeftDNS),
		fault: shell("echo nameserver " + harness.NameServer + " >" + resolvConfBackup + "; mv " + resolvConfBackup + " /etc/resolv.conf"),
		types: []string{"weft set --restart"}, check: appFinds("www.site.test", "192.0.2.7"),
	},
}

var startsAppWithWeftDNS = shell("network shop --subnet " + net1 + " --gateway " + shopGateway + " -o dns=true; " +
	"start app --network shop --dns " + shopGateway)

// appFinds returns a step that waits until weft's DNS gives the container app an address for a name.
func appFinds(name, address string) step {
	return func(u *siteUser) { resolves(u.t, commandsIn(u.t, u.e, "app"), name, shopGateway, address) }
}

// secondPluginCases have faults of the plugin lab, which a command without --plugin or --instance would miss.
var secondPluginCases = []remedyCase{
	{
		finding: "pools-ignored",
		fault:   shell("weft set --plugin lab POOLS="), types: []string{"weft set POOLS="},
	},
	{
		finding: "network-unknown",
		setUp:   shell(labNetwork + "shop; " + shopContainers), fault: losesRecords("lab"),
		types: []string{"weft network restore"}, check: shopSurvivesRestart,
	},
	{
		finding: "mount-missing", when: "with Docker's socket",
		fault: mountsFileInRun("lab"),
		says:  []string{"engine.source= ", "engine.source=/", "controls the host"}, types: []string{"weft set engine.source=/"},
		undo: shell("weft set --plugin lab engine.source="),
	},
	{
		finding: "names-unserved",
		setUp: shell(`weft set --plugin lab engine.source="${DOCKER_HOST#unix://}"; ` +
			labNetwork + "shop -o dns=true; start web --network shop"),
		fault: shell("weft set --plugin lab engine.source="),
		says:  []string{"controls the host"},
		fills: []string{"weft install", `weft install --bin-dir "$PWD/bin"`}, // The hosts share /usr/local/bin with the real machine.
		types: []string{"weft install --docker-socket"},
		undo:  shell("weft set --plugin lab engine.source="),
	},
}

func hostWithDHCP(t *testing.T) site {
	t.Helper()
	s := oneHostSite(t)
	s.dhcp = s.hosts[0].LAN.DHCPHost(t)
	return s
}

func hostWithSecondPlugin(t *testing.T) site {
	t.Helper()
	e := harness.NewEngine(t, map[string]any{"default-address-pools": []map[string]any{{"base": "10.201.0.0/16", "size": 24}}})
	e.InstallPlugin(t, "POOLS=10.201.64.0/18:24")
	e.Instance(t, "lab", "INSTANCE=lab", "POOLS=10.201.128.0/18:24")
	return site{hosts: harness.Members{e}}
}

const (
	labNetwork     = "docker network create -d lab:latest --ipam-driver lab:latest "
	shopContainers = "start web --network shop -p 8080:80; start api --network shop -p 8081:80"
)

var (
	startsShop     = shell("network shop; " + shopContainers)
	losesEndpoints = whileDisabled("weft", "rm $state/run-*.db")
)

// shopSurvivesRestart checks that the ports of shopContainers lead to them, also after a restart.
func shopSurvivesRestart(u *siteUser) {
	answer := func() {
		u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":8080", "web")
		u.e.Sees(u.t, u.e.LAN.Client, harness.Host4+":8081", "api")
	}
	answer()
	u.runs("docker restart web api")
	answer()
}

// withPlugin returns the user's engine, whose methods then address that plugin.
func (u *siteUser) withPlugin(name string) *harness.Engine {
	e := *u.e
	e.Plugin = name
	return &e
}

// whileDisabled runs a script while a plugin is disabled. $state is the plugin's state directory.
func whileDisabled(plugin, script string) step {
	return func(u *siteUser) {
		state := "state=" + u.withPlugin(plugin).State(u.t)
		u.runs(strings.Join([]string{state, "docker plugin disable -f " + plugin, script, "docker plugin enable " + plugin}, "; "))
	}
}

// losesRecords deletes a plugin's databases. It kills the plugin, which would otherwise leave a copy in the kernel.
func losesRecords(plugin string) step {
	return func(u *siteUser) {
		e := u.withPlugin(plugin)
		e.WaitPlugin(u.t)
		before := e.PluginPID(u.t)
		u.runs("rm " + e.State(u.t) + "/*.db")
		e.KillPlugin(u.t)
		waittest.Until(u.t, "Docker starts the plugin again", func() bool { return e.PluginPID(u.t) != before })
		e.WaitPlugin(u.t)
	}
}

// mountsFileInRun gives a plugin a path in place of Docker's socket that a reboot would delete.
func mountsFileInRun(plugin string) step {
	return whileDisabled(plugin, "touch /run/proxy.sock; docker plugin set "+plugin+" engine.source=/run/proxy.sock")
}

// configuresDocker writes the engine's daemon.json with one more setting, or with none if name is empty.
func configuresDocker(name string, value any) step {
	return func(u *siteUser) {
		config := maps.Clone(u.e.Config)
		if name != "" {
			config[name] = value
		}
		text, err := json.Marshal(config)
		if err != nil {
			u.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(u.e.Dir, "daemon.json"), text, 0o644); err != nil {
			u.t.Fatal(err)
		}
	}
}

// TestRemediesOfDoctorCleanRemoveWeft types what weft doctor --clean prints, after a plugin was removed by force.
func TestRemediesOfDoctorCleanRemoveWeft(t *testing.T) {
	harness.OnlyNightly(t, "Docker waits minutes for the removed plugin")
	t.Parallel()
	u := newSiteUser(t, oneHostSite(t))
	u.e.Gone = "the test removes the plugin"
	u.runs("network shop; start web --network shop")
	u.runs("docker plugin disable -f weft; docker plugin rm -f weft")
	var report struct{ Findings []doctorFinding }
	if err := u.asks("weft doctor --clean", &report); err != nil || len(report.Findings) == 0 {
		t.Fatalf("doctor finds nothing: %v", err)
	}
	var advice []string
	for _, f := range report.Findings {
		advice = append(advice, f.Do)
	}
	typed := remedyCase{types: []string{"docker stop web", "docker network rm shop", "weft uninstall"}}
	for _, command := range typed.commands(t, strings.Join(advice, "\n")) {
		u.pastes(command)
	}
	u.runs("weft doctor --clean")
}
