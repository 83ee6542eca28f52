//go:build e2e

package e2e

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// twoPortProject publishes the ports 80 and 81 on an automatic subnet, with these options of the network.
const twoPortProject = `name: %[3]s
services:
  web:
    image: %[1]s
    hostname: %[3]s
    container_name: %[6]s
    entrypoint: [/probe, serve, "tcp:80", "tcp:81"]
    ports: ["%[4]d0:80", "%[4]d1:81"]
    stop_grace_period: 0s
networks:
  default:
    driver: %[2]s
    driver_opts: {%[5]s}
    ipam: {driver: %[2]q}
`

// onlyPort80 is a policy for twoPortProject, in one line.
const onlyPort80 = "policy=closed; allow any -> * tcp 80"

// policyProject is a Compose project whose host ports begin with the digits of portPrefix.
type policyProject struct {
	*siteUser
	name       string
	portPrefix int
	container  string // the name of its container; by default, the one that Compose gives
}

// compose writes the project's file with these options of its network, and returns the command for that file.
func (p policyProject) compose(options string) string {
	container := cmp.Or(p.container, p.name+"-web-1")
	p.project().write(p.t, p.name+".yaml", fmt.Sprintf(twoPortProject, harness.Image, harness.Driver, p.name, p.portPrefix, options, container))
	return "docker compose -f " + p.name + ".yaml "
}

func (p policyProject) up(options string) { p.runs(p.compose(options) + "up -d --force-recreate") }

func (p policyProject) down() { p.runs(p.compose("") + "down") }

// wantUpRefused checks that the project does not start, and that the error has both ways on.
func (p policyProject) wantUpRefused(options string) {
	p.t.Helper()
	out, err := p.tries(p.compose(options) + "up -d")
	network := p.name + "_default"
	if err == nil || !strings.Contains(out, "`policy_name: "+network+"`") || !strings.Contains(out, "`weft policy forget "+network+"`") {
		p.t.Fatalf("up: got %v, want a refusal that names the policy:\n%s", err, out)
	}
}

// wantOnlyPort80 checks that the LAN reaches that port, and not the other.
func (p policyProject) wantOnlyPort80() {
	p.t.Helper()
	p.e.Sees(p.t, p.e.LAN.Client, p.address(80), p.name)
	out, err := harness.Output(p.e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", p.address(81)))
	if err != nil || !strings.Contains(out, `"err"`) {
		p.t.Errorf("%s should be closed: %s, %v", p.address(81), out, err)
	}
}

func (p policyProject) wantOpen() {
	p.t.Helper()
	p.e.Sees(p.t, p.e.LAN.Client, p.address(81), p.name)
}

func (p policyProject) address(port int) string {
	return fmt.Sprintf("%s:%d%d", lanAddressOf(p.e), p.portPrefix, port%10)
}

// downWithoutPlugin removes the network while the plugin is disabled. It returns the network's ID.
func (p policyProject) downWithoutPlugin() string {
	id := p.e.NetworkID(p.t, p.name+"_default")
	p.runs(p.compose("") + "rm -fs")
	p.runs("docker plugin disable -f weft")
	p.down()
	p.runs("docker plugin enable weft")
	p.e.WaitPlugin(p.t)
	return id
}

//tier:essential a policy after down and up
func TestPolicyOutlastsComposeDownOnlyByName(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	u := newSiteUser(t, oneHostSite(t))
	shop := policyProject{siteUser: u, name: "shop", portPrefix: 808, container: "redis"}
	blog := policyProject{siteUser: u, name: "blog", portPrefix: 809}
	wiki := policyProject{siteUser: u, name: "wiki", portPrefix: 810}
	const set, named = "echo '" + onlyPort80 + "' | weft policy set shop_default -", "policy_name: shop_default"

	t.Log("without a name, up stops, also with a further rule and on another subnet")
	blog.up("")
	shop.up("")
	u.awaitsOutput(set, "`up` stops", "weft policy init")
	u.awaitsOutput("weft status", "weft policy forget shop_default")
	shop.down()
	wiki.up("")
	shop.wantUpRefused(`deny: "* -> host tcp 22"`)
	u.awaitsOutput("weft policy show shop_default", "# allow any -> * tcp 80")
	wiki.wantOpen()

	t.Log("a container with a reused name brings no policy to another network")
	shop.down()
	blog.container = "redis"
	blog.up("")
	blog.wantOpen()
	blog.down()

	t.Log("by its name, the policy returns")
	shop.up(named)
	shop.wantOnlyPort80()
	shop.down()
	shop.up(named)
	shop.wantOnlyPort80()
	u.awaitsNoFinding("policy-lost")

	t.Log("a missing policy refuses the network, until the printed command has stored it")
	shop.down()
	u.runs("weft policy forget shop_default | tail -n +2 >shop.policy")
	out := u.awaitsOutput(shop.compose(named)+"up -d", "this host has no policy shop_default")
	u.pastes(strings.Replace(remedy.Commands(out)[0], "FILE", "shop.policy", 1))
	shop.up(named)
	shop.wantOnlyPort80()

	t.Log("a leftover of that name does not replace a file's rules")
	shop.down()
	shop.compose("policy: closed")
	u.awaitsOutput("weft policy init -f shop.yaml --yes", "is not in effect there", "weft policy forget shop_default")
	u.runs("weft policy forget shop_default")

	t.Log("once the policy is forgotten, the file decides")
	shop.up("")
	u.runs(set)
	shop.down()
	shop.wantUpRefused("")
	u.runs("weft policy forget shop_default")
	shop.up("")
	shop.wantOpen()
	u.awaitsNoFinding("policy-lost")
}

func TestPolicyOutlastsRemovalThatThePluginMisses(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	harness.OnlyNightly(t, "Docker waits for the plugin; in make test-all, see the history quick-policy-and-missed-removal")
	shop := policyProject{siteUser: newSiteUser(t, oneHostSite(t)), name: "shop", portPrefix: 808}
	const named = "policy_name: shop_default"
	shop.up("")
	shop.runs("echo '" + onlyPort80 + "' | weft policy set shop_default -")
	first := shop.downWithoutPlugin()
	if plan := shop.runs("weft policy init -f shop.yaml --dry-run"); !strings.Contains(plan, "allow any -> * tcp 80") {
		t.Errorf("weft policy init would not keep the policy:\n%s", plan)
	}
	shop.wantUpRefused("")
	shop.down()
	shop.up(named)
	shop.wantOnlyPort80()

	second := shop.downWithoutPlugin()
	shop.up(named)
	shop.wantOnlyPort80()
	for _, id := range []string{first, second} {
		shop.runs("weft network forget " + id)
	}
	shop.down()
	shop.up(named)
	shop.wantOnlyPort80()
}

// TestUpgradeKeepsSetAndSavedPolicies has two hosts with the last release, and upgrades one after the other.
//
//tier:essential policies hold through the upgrade from the last release
func TestUpgradeKeepsSetAndSavedPolicies(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	earlier := releasetest.Bundle(t, releasetest.Last)
	hosts := harness.NewMembers(t, 2)
	// weft install reads the installed version from the plugin's description, which replacePluginFiles leaves.
	hosts[0].CreatePlugin(t)
	hosts[0].Must(t, "plugin", "rm", harness.PluginName)
	hosts[0].Must(t, "plugin", "create", harness.PluginName, earlier)
	hosts.Join(t)
	replacePluginFiles(t, hosts[1], earlier)
	u := newSiteUser(t, site{hosts: hosts})
	const earlierWeft = "./earlier-weft"
	for i, e := range hosts {
		e.Net(t, "cp", filepath.Join(earlier, "rootfs/weft"), filepath.Join(u.at(i).project().dir, earlierWeft))
	}
	setEarlier := func(network, policy string) {
		u.runs("echo '" + policy + "' | " + earlierWeft + " policy set " + network + " -")
	}
	running, removed := policyProject{siteUser: u, name: "running", portPrefix: 808}, policyProject{siteUser: u, name: "removed", portPrefix: 809}
	for _, p := range []policyProject{running, removed} {
		p.up("")
		setEarlier(p.name+"_default", onlyPort80)
	}
	removed.down()
	u.deploysOverlayProject(0, "80,81")
	u.deploysOverlayProject(1, "80,81")
	setEarlier("shop", "policy=closed; allow web -> db tcp 80")
	u.at(1).awaitsOutput(earlierWeft+" policy show shop", "from weft policy set")

	notes := typeOnHost(t, u.e, harness.Suite.Bundle+"/weft install --dry-run 2>&1")
	for _, want := range []string{"network running_default", "`weft policy init`", "the removed network removed_default", "`policy_name: removed_default`"} {
		if !strings.Contains(notes, want) {
			t.Errorf("weft install does not say %q:\n%s", want, notes)
		}
	}
	replacePluginFiles(t, hosts[0], harness.Suite.Bundle)
	running.wantOnlyPort80()
	removed.wantUpRefused("")
	u.runs("weft policy init -f removed.yaml --yes; docker compose -f removed.yaml up -d --force-recreate")
	removed.wantOnlyPort80()
	u.runs("weft policy init -f running.yaml --yes; docker compose -f running.yaml down; docker compose -f running.yaml up -d")
	running.wantOnlyPort80()

	t.Log("a host of each version follows the other")
	u.webReachesOnly("80", "81")
	u.runs("echo 'policy=closed; allow web -> db tcp 81' | weft policy set shop -")
	u.webReachesOnly("81", "80")
	u.at(1).runs("echo 'policy=closed; allow web -> db tcp 82' | " + earlierWeft + " policy set shop -")
	u.webReachesOnly("82", "81")
	wantRefusals := func(peer string) {
		for _, command := range []string{"weft policy init --yes", "weft policy forget shop --yes"} {
			if out, err := u.tries(command); err == nil || !strings.Contains(out, "weft on host2 is 1.4.0 or older") {
				t.Errorf("%s beside %s: %v\n%s", command, peer, err, out)
			}
		}
	}
	wantRefusals("the last release")
	u.at(1).runs("docker plugin disable -f weft")
	wantRefusals("a stopped plugin of the last release")
	u.at(1).runs("docker plugin enable weft")

	replacePluginFiles(t, hosts[1], harness.Suite.Bundle)
	u.webReachesOnly("82", "81")
	u.awaitsOutput("weft policy forget shop --yes", "its options decide again")
	u.webReachesOnly("81", "82")
}

func TestPolicyOfCommandFollowsTaskToNodeThatNeverHadNetwork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a swarm; in make test-all, see TestSwarmNetworkReturnsToNodeWithItsPolicy in driver")
	hosts := harness.NewMembers(t, 2)
	for _, e := range hosts {
		e.InstallPlugin(t, "SCOPE=global")
	}
	manager, worker := hosts[0], hosts[1]
	manager.InitSwarm(t)
	worker.JoinSwarm(t, manager, "worker")
	manager.Must(t, "network", "create", "-d", harness.Driver, "--subnet", "10.44.0.0/24", "-o", "egress=driver", "green")
	runOn := func(node *harness.Engine, role string) {
		manager.Must(t, "service", "create", "--detach", "--no-resolve-image", "--name", role, "--network", "green",
			"--endpoint-mode", "dnsrr", "--stop-grace-period", "0s", "--constraint", "node.role=="+role, harness.Image)
		harness.Members{node}.Tasks(t, role, "green")
	}
	runOn(worker, "worker")
	worker.SetPolicy(t, "green", "policy=closed\n")
	manager.Must(t, "service", "rm", "worker")
	waittest.Until(t, "no node has the network", func() bool {
		status, err := worker.Status()
		return err == nil && len(status.Networks) == 0
	})

	runOn(manager, "manager")
	status, err := manager.Status()
	if err != nil || len(status.Networks) != 1 || status.Networks[0].Options["policy"] != "closed" {
		t.Errorf("the manager's networks: %+v, %v", status.Networks, err)
	}
	manager.Must(t, "service", "rm", "manager")
	hosts.Disband(t)
}

func TestHostReportsThatForgetGaveItAnotherHostsOptions(t *testing.T) {
	t.Parallel()
	hosts := harness.NewMembers(t, 2)
	hosts.Join(t)
	u := newSiteUser(t, site{hosts: hosts})
	u.deploysOverlayProject(0, "80")
	u.deploysOverlayProject(1, "81")
	u.runs("echo 'policy=closed; allow web -> db tcp 82' | weft policy set shop -")
	u.webReachesOnly("82", "80")
	u.runs("weft policy forget shop --yes")
	u.webReachesOnly("80", "81")
	u.at(1).awaitsOutput("weft doctor || true", "the rules of another host's options")
	u.at(1).runs("weft policy forget shop --yes")
	u.at(1).awaitsOutput("weft policy show shop", "allow web -> db tcp 81")
	u.awaitsOutput("weft policy show shop", "another policy applies on host2")
}
