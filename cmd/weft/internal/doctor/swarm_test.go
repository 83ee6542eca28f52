package doctor

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/logs"
)

// swarmNodeFacts returns a node with the endpoint "local" on the swarm's network green.
func swarmNodeFacts() Facts {
	p := Plugin{Socket: "/plugins/p1/propagated-mount/admin.sock", Settings: map[string]string{"SCOPE": "global"},
		Networks:  []status.Network{{ID: "n1"}},
		Endpoints: []status.Endpoint{{ID: "local"}}}
	return Facts{
		Now: time.Now(), Plugins: []Plugin{p}, Drivers: map[string]string{"p1": "weft-swarm:latest"},
		Engine: &engine.Engine{Networks: []engine.Network{{ID: "n1", Name: "green", Scope: "swarm", Driver: "weft-swarm:latest"}}},
	}
}

// wantOnlyCode checks that there is one finding with a code, or none if the code is "".
func wantOnlyCode(t *testing.T, name string, got []health.Finding, want health.Code) {
	t.Helper()
	var codes []string
	for _, f := range got {
		codes = append(codes, string(f.Code))
	}
	if strings.Join(codes, " ") != string(want) {
		t.Errorf("%s: %v, want %q", name, got, want)
	}
}

func TestMissingSocketIsErrorOnlyWithLocalTasks(t *testing.T) {
	vip := netip.MustParseAddr("10.45.0.2")
	for name, c := range map[string]struct {
		source, endpoint string
		addr             netip.Addr
		want             health.Code
	}{
		"socket":      {engine.Socket, "local", vip, ""},
		"local task":  {os.DevNull, "local", vip, health.TasksUnserved},
		"remote task": {os.DevNull, "remote", vip, health.SocketMissing},
		"dnsrr":       {os.DevNull, "local", netip.Addr{}, health.SocketMissing},
	} {
		f := swarmNodeFacts()
		f.Mounts = []Mount{{Plugin: "weft:latest", Path: os.DevNull}, {Plugin: "weft-swarm:latest", Path: c.source}}
		f.Services = map[string][]engine.Service{"n1": {{Name: "web", Addr: c.addr, Tasks: []engine.Task{{Endpoint: c.endpoint}}}}}
		wantOnlyCode(t, name, checkSwarmSocket(f), c.want)
	}
}

func TestUnallocatedNetworkGetsOnlyItsOwnRefusal(t *testing.T) {
	for name, c := range map[string]struct {
		age    time.Duration
		fields string
		want   health.Code
	}{
		"refused":            {2 * time.Second, "NetworkDriver.AllocateNetwork, network=n2", health.NetworkRefused},
		"another is refused": {time.Hour, "NetworkDriver.AllocateNetwork, network=n3", health.NetworkUnallocated},
		"a pool is refused":  {2 * time.Second, "IpamDriver.RequestPool", health.NetworkUnallocated},
		"just created":       {0, "IpamDriver.RequestPool", ""},
	} {
		f := swarmNodeFacts()
		n := engine.Network{ID: "n2", Name: "red", Scope: "swarm",
			Created: f.Now.Add(-c.age)}
		f.Engine.Networks = append(f.Engine.Networks, n)
		f.Plugins[0].Log = []logs.Line{{Time: f.Now.Add(-time.Second), Text: "warning: call failed: no (really) (call=" + c.fields + ")"}}
		wantOnlyCode(t, name, checkUnallocatedNetworks(f), c.want)
	}
}

func TestTasksAreReportedWhileTheyAreDown(t *testing.T) {
	f := swarmNodeFacts()
	task := func(network string, age time.Duration, state, err string) engine.SwarmTask {
		x := engine.SwarmTask{Service: "web", Slot: 1, CreatedAt: f.Now.Add(-age), DesiredState: "running"}
		x.Status.State, x.Status.Err = state, err
		x.Spec.Networks = []struct{ Target string }{{network}}
		return x
	}
	refused := task("green", time.Minute, "failed", "NetworkDriver.CreateEndpoint: no")
	waiting := task("green", time.Minute, "new", "")
	replaced := waiting
	replaced.DesiredState = "shutdown"
	for name, c := range map[string]struct {
		tasks []engine.SwarmTask
		want  health.Code
	}{
		"waiting":        {[]engine.SwarmTask{waiting, waiting}, health.TasksUnallocated},
		"replaced":       {[]engine.SwarmTask{replaced}, ""},
		"just created":   {[]engine.SwarmTask{task("green", 0, "new", "")}, ""},
		"another driver": {[]engine.SwarmTask{task("ingress", time.Minute, "new", "")}, ""},
		"refused":        {[]engine.SwarmTask{refused, refused, task("green", 0, "ready", "")}, health.TasksRefused},
		"runs again":     {[]engine.SwarmTask{refused, task("green", 0, "running", "")}, ""},
		"keeps crashing": {[]engine.SwarmTask{task("green", time.Minute, "failed", "non-zero exit"), task("green", 0, "ready", "")}, health.TasksRefused},
		"crashed later":  {[]engine.SwarmTask{refused, task("green", 0, "failed", "non-zero exit")}, ""},
	} {
		f.SwarmTasks = c.tasks
		wantOnlyCode(t, name, slices.Concat(checkUnallocatedTasks(f), checkRefusedTasks(f)), c.want)
	}
}

func TestAdviceForStoppedPeerNamesSwarmPlugin(t *testing.T) {
	f := swarmNodeFacts()
	peer := netip.MustParseAddrPort("192.0.2.2:7948")
	f.Plugins[0].Cluster.Peers = []cluster.Peer{{Name: "node2", VTEP: peer.Addr()}}
	f.Plugins[0].GossipPorts = map[netip.AddrPort]error{peer: syscall.ECONNREFUSED}
	if got := checkGossipPorts(f); len(got) != 1 || !strings.Contains(got[0].Do, "docker plugin enable weft-swarm;") {
		t.Errorf("%v, want advice to enable weft-swarm", got)
	}
}

func TestMissingSocketOnManagerNamesDraining(t *testing.T) {
	for _, tasks := range [][]engine.SwarmTask{nil, {{Service: "web"}}} {
		f := swarmNodeFacts()
		f.Mounts = []Mount{{Plugin: "weft-swarm:latest", Path: os.DevNull}}
		f.SwarmTasks = tasks
		if got := checkSwarmSocket(f); len(got) != 1 || strings.Contains(got[0].Follows, "draining") != (tasks != nil) {
			t.Errorf("with %d listed tasks: %v", len(tasks), got)
		}
	}
}

func TestDisabledSwarmPluginIsFoundBesideRunningOne(t *testing.T) {
	for config, want := range map[string]health.Code{
		`{"Settings":{"Env":["SCOPE=global"]}}`:                health.PluginDown,
		`{"Settings":{"Env":["SCOPE=local"]}}`:                 "",
		`{"Enabled":true,"Settings":{"Env":["SCOPE=global"]}}`: "",
	} {
		f := swarmNodeFacts()
		f.Plugins = []Plugin{{}}
		f.Roots = []string{t.TempDir()}
		dir := filepath.Join(f.Roots[0], "plugins", "p1")
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"plugin":`+config+`}`), 0o600); err != nil {
			t.Fatal(err)
		}
		f.DisabledForSwarm = f.disabledSwarmPlugins()
		wantOnlyCode(t, config, checkDisabledSwarmPlugin(f), want)
		f.Engine.Networks = nil
		wantOnlyCode(t, "outside a swarm", checkDisabledSwarmPlugin(f), "")
	}
}
