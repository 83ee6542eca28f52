//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// twoPortProject publishes the ports 80 and 81 on an automatic subnet, with these options of the network.
const twoPortProject = `services:
  web:
    image: %[1]s
    hostname: %[3]s
    entrypoint: [/probe, serve, "tcp:80", "tcp:81"]
    ports: ["%[4]d0:80", "%[4]d1:81"]
    stop_grace_period: 0s
networks:
  default:
    driver: %[2]s
    driver_opts: {%[5]s}
    ipam: {driver: %[2]q}
`

// policyProject is a Compose project whose host ports begin with the digits of portPrefix.
type policyProject struct {
	e          *harness.Engine
	name       string
	portPrefix int
}

func (p policyProject) compose(t *testing.T, options string, args ...string) error {
	t.Helper()
	file := filepath.Join(p.e.Dir, p.name+".yaml")
	text := fmt.Sprintf(twoPortProject, harness.Image, harness.Driver, p.name, p.portPrefix, options)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return p.e.Compose(file, p.name, args...)
}

func (p policyProject) must(t *testing.T, options string, args ...string) {
	t.Helper()
	if err := p.compose(t, options, args...); err != nil {
		t.Fatal(err)
	}
}

// wantOnly checks that the LAN reaches one of the two ports, and not the other.
func (p policyProject) wantOnly(t *testing.T, port int) {
	t.Helper()
	p.e.Sees(t, p.e.LAN.Client, p.address(port), p.name)
	other := p.address(80 + 81 - port)
	out, err := harness.Output(p.e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", other))
	if err != nil || !strings.Contains(out, `"err"`) {
		t.Errorf("%s should be closed: %s, %v", other, out, err)
	}
}

func (p policyProject) address(port int) string {
	return fmt.Sprintf("%s:%d%d", harness.Host4, p.portPrefix, port%10)
}

func TestPolicyOfCommandOutlastsComposeDownAndUp(t *testing.T) {
	t.Parallel()
	needContainerNames(t)
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	shop, blog := policyProject{e, "shop", 808}, policyProject{e, "blog", 809}
	shell := func(command string) {
		t.Helper()
		if out, err := e.AsUser("sh", "-ec", `weft() { "$0" "$@"; }; `+command, harness.Suite.Weft); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	setOnlyPort80 := remedy.SetPolicy("shop_default", "policy=closed\nallow any -> * tcp 80")

	t.Log("the policy is set while the container is stopped, and another project takes the subnet")
	shop.must(t, "", "create")
	shell(setOnlyPort80)
	shop.must(t, "", "down")
	blog.must(t, "", "up", "-d")
	shop.must(t, "", "up", "-d")
	shop.wantOnly(t, 80)
	e.Sees(t, e.LAN.Client, blog.address(81), "blog")

	t.Log("a policy that is changed in the file wins")
	const onlyPort81 = `policy: closed, allow: "any -> * tcp 81"`
	shop.must(t, "", "down")
	shop.must(t, onlyPort81, "up", "-d")
	shop.wantOnly(t, 81)

	t.Log("a policy that also opens a path returns only by the printed command, and the other command drops it")
	shell(setOnlyPort80)
	for _, c := range []struct {
		command string
		port    int
	}{{"printf ", 80}, {"weft policy forget ", 81}} {
		shop.must(t, onlyPort81, "down")
		err := shop.compose(t, onlyPort81, "up", "-d")
		_, rest, found := strings.Cut(fmt.Sprint(err), "`"+c.command)
		if !found {
			t.Fatalf("got %v, want a refusal with the command %s", err, c.command)
		}
		arguments, _, _ := strings.Cut(rest, "`")
		shell(c.command + arguments)
		shop.must(t, onlyPort81, "up", "-d")
		shop.wantOnly(t, c.port)
	}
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
