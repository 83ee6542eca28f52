//go:build e2e

package e2e

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// sealedOverlay has the options of an overlay that nothing may enter or leave.
const sealedOverlay = "-o mode=overlay -o policy=closed -o egress_policy=none"

// wantOpenToLAN checks that a container reaches the LAN, and that the LAN reaches its published port.
func wantOpenToLAN(t *testing.T, e *harness.Engine, container, port, hostname string) {
	t.Helper()
	host, _ := hostAddrs(e)
	e.Sees(t, e.LAN.Client, host+":"+port, hostname)
	if got := (harness.Container{Engine: e, Name: container}).SourceSeenBy(lanServer); got != host {
		t.Errorf("%s reaches the LAN as %q, want %s", container, got, host)
	}
}

// wantClosedToLAN checks the opposite of wantOpenToLAN.
func wantClosedToLAN(t *testing.T, e *harness.Engine, container, port string) {
	t.Helper()
	host, _ := hostAddrs(e)
	out, err := harness.Output(e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", host+":"+port))
	if err != nil || !strings.Contains(out, `"err"`) {
		t.Errorf("the LAN reaches the port of %s: %s, %v", container, out, err)
	}
	if out := e.Must(t, "exec", container, "/probe", "dial", "-timeout", "500ms", "tcp", lanServer); !strings.Contains(out, `"err"`) {
		t.Errorf("%s reaches the LAN: %s", container, out)
	}
}

//tier:essential an overlay's policy closes the outside too
func TestPolicyOfAnOverlayLimitsTrafficWithTheOutside(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "UNDERLAY=lan0")
	h := sharedHost{composeProjectOn(t, e, "shop")}
	e.LAN.Client.Serve(t, "tcp:7000")
	e.Refuses(t, []string{"egress_policy=none", "-o egress=driver"},
		strings.Fields("network create -d "+harness.Driver+" -o egress=engine "+sealedOverlay+" blue")...)
	e.WeftNetwork(t, "blue", strings.Fields("--subnet 10.44.0.0/24 "+sealedOverlay)...)
	e.Run(t, "web", "--network", "blue", "-p", "8080:80")
	wantClosedToLAN(t, e, "web", "8080")
	h.weft(t, "policy test web lan tcp 7000", "refused by egress_policy=none")

	e.SetPolicy(t, "blue", "policy=closed\nallow "+harness.Client4+" -> * tcp 80\nallow * -> "+harness.Client4+" tcp 7000\n")
	e.Must(t, "restart", "-t", "0", "web") // It gets a default route.
	wantOpenToLAN(t, e, "web", "8080", "web")
}

func TestPolicyOfASwarmsOverlayLimitsHostPortsButNotTheIngressNetwork(t *testing.T) {
	harness.OnlyNightly(t, "a swarm; in make test-all, see TestPolicyOfAnOverlayLimitsTrafficWithTheOutside")
	t.Parallel()
	nodes := harness.NewMembers(t, 1)
	e := nodes[0]
	e.LAN.Client.Serve(t, "tcp:7000")
	e.InitSwarm(t)
	e.Must(t, "swarm", "update", "--dispatcher-heartbeat", "1m") // an emulated node may miss shorter ones
	e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	e.WeftNetwork(t, "green", strings.Fields("--subnet 10.45.0.0/16 "+sealedOverlay)...)
	e.GlobalService(t, "web", "green", "--publish", "mode=host,published=8080,target=80")
	e.GlobalService(t, "meshed", "green", "--publish", "8081:80")
	web := nodes.Tasks(t, "web", "green")[0].Container
	meshed := nodes.Tasks(t, "meshed", "green")[0].Container
	wantClosedToLAN(t, e, web, "8080")

	// Docker's load balancer connects from this namespace.
	fromIngress := e.Inside("nsenter", "--net=/run/docker/netns/ingress_sbox", harness.Suite.Probe,
		"dial", "-timeout", harness.Patience(), "tcp", e.Address(t, meshed, "ingress")+":80")
	if out, err := harness.Output(fromIngress); err != nil || strings.Contains(out, `"err"`) {
		t.Errorf("the ingress network does not reach the task: %s, %v", out, err)
	}
	if host, _ := hostAddrs(e); (harness.Container{Engine: e, Name: meshed}).SourceSeenBy(lanServer) != host {
		t.Error("the ingress network gives no way out, although the manual says so")
	}
	h := sharedHost{composeProjectOn(t, e, "shop")}
	h.weft(t, "policy test lan "+e.Address(t, meshed, "green")+" tcp 80", "unless its service has ports on Docker's ingress network")
	h.weft(t, "doctor", "Docker's ingress network has meshed.")

	e.SetPolicy(t, "green", "policy=open\n")
	e.Must(t, "service", "update", "--force", "--detach", "web") // The new task gets a default route.
	host, _ := hostAddrs(e)
	e.Sees(t, e.LAN.Client, host+":8080", e.Name)
	e.Must(t, "service", "rm", "web", "meshed")
	nodes.Disband(t)
}

func TestUpgradeClosesOverlaysWhosePolicyWasBypassed(t *testing.T) {
	harness.OnlyNightly(t, "an upgrade; in make test-all, see TestExistingOverlaySwitchesToDriverEgressWhenAContainerStarts")
	earlier := releasetest.Bundle(t, releaseWithBypassedPolicies)
	t.Parallel()
	e := harness.NewEngine(t, nil)
	h := sharedHost{composeProjectOn(t, e, "shop")}
	e.LAN.Client.Serve(t, "tcp:7000")
	e.Must(t, "plugin", "rm", harness.PluginName) // The prepared data root comes with the plugin.
	e.Must(t, "plugin", "create", harness.PluginName, earlier)
	e.Must(t, "plugin", "set", harness.PluginName, "UNDERLAY=lan0")
	e.Must(t, "plugin", "enable", harness.PluginName)
	e.WeftNetwork(t, "plain", strings.Fields("--subnet 10.44.0.0/24 --gateway 10.44.0.1 "+sealedOverlay)...)
	e.WeftNetwork(t, "proxied", strings.Fields("--subnet 10.45.0.0/24 --gateway 10.45.0.1 "+sealedOverlay)...)
	e.WeftNetwork(t, "bare", strings.Fields("--subnet 10.46.0.0/24 "+sealedOverlay)...) // From Docker 28 on, it has no gateway.
	e.Run(t, "web", "--network", "plain", "-p", "8080:80")
	e.Run(t, "old", "--network", "plain", "-p", "8081:80")
	e.Run(t, "site", "--network", "proxied", "-p", "8082:80", "-e", "VIRTUAL_HOST=site.test")
	e.Run(t, "db", "--network", "bare", "-p", "8083:80")
	address := e.Address(t, "db", "bare")

	bundle := filepath.Join(e.Dir, "weft-plugin")
	if _, err := harness.Output(exec.Command("cp", "-a", harness.Suite.Bundle, bundle)); err != nil {
		t.Fatal(err)
	}
	out, err := h.try(harness.Suite.Weft, "upgrade", bundle)
	t.Log(out)
	if err != nil {
		t.Fatal(err)
	}
	e.Must(t, "restart", "-t", "0", "web", "site")
	wantClosedToLAN(t, e, "web", "8080")
	wantOpenToLAN(t, e, "old", "8081", "old")
	wantOpenToLAN(t, e, "site", "8082", "site")
	h.weft(t, "policy test old lan tcp 7000", "allowed by egress=engine")
	h.weft(t, "network update proxied -y -o rate_in=100mbit", "is updated")
	wantOpenToLAN(t, e, "site", "8082", "site")

	for _, command := range remediesOfBypassedPolicies(t, h) {
		command = strings.Replace(command, "network update", "network update -y", 1)
		h.pasteCommands(t, "type: "+command)
	}
	for container, port := range map[string]string{"old": "8081", "site": "8082", "db": "8083"} {
		wantClosedToLAN(t, e, container, port)
	}
	if got := e.Address(t, "db", "bare"); got != address && harness.Suite.Version.Major >= 29 {
		t.Errorf("db has the address %s instead of %s", got, address)
	}
	if left := remediesOfBypassedPolicies(t, h); len(left) > 0 {
		t.Errorf("weft doctor still advises %q", left)
	}
}

// releaseWithBypassedPolicies is 1.3.0, whose overlays have egress=engine also with a policy.
const releaseWithBypassedPolicies = "9c8e5143"

// remediesOfBypassedPolicies returns the commands of doctor's findings policy-bypassed.
func remediesOfBypassedPolicies(t *testing.T, h sharedHost) (commands []string) {
	t.Helper()
	out, _ := h.try(harness.Suite.Weft, "doctor", "--json") // The exit code reports the findings.
	var report struct{ Findings []struct{ Code, Do string } }
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, f := range report.Findings {
		if f.Code == "policy-bypassed" {
			commands = append(commands, remedy.Commands(f.Do)...)
		}
	}
	return commands
}

func TestNamedPolicyOfAnOverlayLimitsTrafficWithTheOutside(t *testing.T) {
	harness.OnlyNightly(t, "an engine of its own; in make test-all, see TestOverlayWithNamedPolicyReservesAGateway")
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "UNDERLAY=lan0")
	e.LAN.Client.Serve(t, "tcp:7000")
	typeOnHost(t, e, "echo 'policy=closed; egress_policy=none' | weft policy set --create blue -")
	e.WeftNetwork(t, "blue", "--subnet", "10.44.0.0/24", "-o", "mode=overlay", "-o", "vni=4242", "-o", "policy_name=blue")
	e.Run(t, "web", "--network", "blue", "-p", "8080:80")
	wantClosedToLAN(t, e, "web", "8080")
}
