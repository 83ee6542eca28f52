//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestClusterExamplesWorkOnTwoHosts runs every file of examples/cluster on two hosts.
func TestClusterExamplesWorkOnTwoHosts(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	for _, e := range all {
		for name, cmd := range substituteImages {
			e.Must(t, "import", "--change", cmd, harness.Suite.Image, name)
		}
	}
	files, err := filepath.Glob("../examples/cluster/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("examples: %v, %v", files, err)
	}
	all.Join(t)
	tests := map[string]func(t *testing.T, all harness.Members, file string){
		"encrypted.yaml": encryptedExample, "names.yaml": namesExample,
		"peers.yaml": peersExample, "ranges.yaml": peersExample, "space.yaml": peersExample, "stack.yaml": stackExample,
	}
	t.Run("inline space.yaml", func(t *testing.T) { peersExample(t, all, "testdata/ipam-options/space.yaml") })
	for _, f := range files {
		run, ok := tests[filepath.Base(f)]
		if !ok {
			t.Errorf("%s is not tested", f)
			continue
		}
		t.Run(filepath.Base(f), func(t *testing.T) { run(t, all, f) })
	}
}

// namesExample runs the same Compose file on both hosts, whose plugins query their engines for container names.
func namesExample(t *testing.T, all harness.Members, file string) {
	t.Helper()
	for _, e := range all {
		e.Must(t, "plugin", "disable", "-f", e.Plugin)
		e.Must(t, "plugin", "set", e.Plugin, "engine.source="+e.Socket())
		e.Must(t, "plugin", "enable", e.Plugin)
		e.WaitPlugin(t)
	}
	stop := startOnAll(t, all, file)
	for i, e := range all {
		web := e.Must(t, "ps", "-q", "--filter", "label=com.docker.compose.service=web")
		e.Finds(t, web, "web."+all[1-i].Name)
	}
	stop()
}

// startOnAll starts an example on each host in turn. stop removes it, and checks that nothing is left.
func startOnAll(t *testing.T, all harness.Members, file string) (stop func()) {
	t.Helper()
	var stops []func()
	for i, e := range all {
		env := filepath.Join(e.Dir, "example.env")
		if err := os.WriteFile(env, fmt.Appendf(nil, "HOST_NUMBER=%d\n", i+1), 0o600); err != nil {
			t.Fatal(err)
		}
		stops = append(stops, startExample(t, e, file, "--env-file", env))
	}
	return func() {
		t.Helper()
		for _, stop := range stops {
			stop()
		}
		for _, e := range all {
			e.CheckClean(t)
		}
	}
}

// encryptedExample runs the same file on both hosts and checks that no container traffic leaves them unencrypted.
func encryptedExample(t *testing.T, all harness.Members, file string) {
	t.Helper()
	harness.NeedKind(t, "wireguard")
	for _, e := range all {
		e.Net(t, "nft", "add table inet seen; add chain inet seen out { type filter hook output priority 300; }; "+
			"add rule inet seen out oifname lan0 udp dport { 4793, 4794 } counter; add rule inet seen out oifname lan0 udp dport 7957 counter")
	}
	peersExample(t, all, file)
	for _, e := range all {
		out := e.Net(t, "nft", "list", "chain", "inet", "seen", "out")
		if !strings.Contains(out, "4794 } counter packets 0 ") || strings.Contains(out, "7957 counter packets 0 ") {
			t.Errorf("%s sends in the clear, or nothing:\n%s", e.Name, out)
		}
		e.Net(t, "nft", "delete", "table", "inet", "seen")
	}
}

// peersExample runs the same Compose file on both hosts and checks connectivity, address ranges and published ports.
func peersExample(t *testing.T, all harness.Members, file string) {
	t.Helper()
	want := map[string]struct {
		network, port string
		prefixes      [2]string // how the addresses on each host begin
	}{
		"peers.yaml":     {network: "blue", port: "8101"},
		"space.yaml":     {"pool", "8102", [2]string{"10.52.", "10.52."}},
		"encrypted.yaml": {network: "secure", port: "8103"},
		"ranges.yaml":    {"example_blue", "8105", [2]string{"10.51.1.", "10.51.2."}},
	}[filepath.Base(file)]
	stop := startOnAll(t, all, file)
	tasksTalk(t, all, "label=com.docker.compose.service=web", want.network)
	for i, e := range all {
		web := composed(t, e, "web")
		if a := e.Addresses(t, web, want.network)[0]; !strings.HasPrefix(a, want.prefixes[i]) {
			t.Errorf("the container on %s has %s, want an address that begins with %s", e.Name, a, want.prefixes[i])
		}
		e.Sees(t, e.LAN.Client, fmt.Sprintf("%s:%s", e.VTEP(), want.port), e.Must(t, "inspect", "-f", "{{.Config.Hostname}}", web))
	}
	stop()
}

// stackExample deploys the file on a swarm whose nodes have a second instance of the plugin beside
// the one for local networks.
func stackExample(t *testing.T, all harness.Members, file string) {
	t.Helper()
	for i, e := range all {
		e.Must(t, "plugin", "disable", "-f", e.Plugin)
		e.Must(t, "plugin", "set", e.Plugin, "PEERS=", "SECRET=", "UNDERLAY=")
		e.Must(t, "plugin", "enable", e.Plugin)
		if i == 0 {
			e.InitSwarm(t)
		} else {
			e.JoinSwarm(t, all[0], "worker")
		}
	}
	for _, e := range all {
		e.Plugin = "weft-swarm"
		e.InstallPlugin(t, "SCOPE=global", "engine.source="+e.Socket())
	}
	all[0].Must(t, "stack", "deploy", "--resolve-image", "never", "-c", file, "shop")
	all.Tasks(t, "shop_web", "shop_green")
	tasksTalk(t, all, "label=com.docker.swarm.service.name=shop_web", "shop_green")
	for _, e := range all {
		e.Finds(t, e.Must(t, "ps", "-q", "--filter", "label=com.docker.swarm.service.name=shop_web"), "web")
	}
	removeStack(t, all[0], "shop")
	all.Empty(t)
	for _, e := range all {
		e.CheckClean(t)
	}
	for i := range all {
		all[len(all)-1-i].Must(t, "swarm", "leave", "--force")
	}
}

// removeStack repeats docker stack rm while it comes too early. That command removes the network right after the
// services, and the manager refuses until it has marked their tasks for removal.
func removeStack(t *testing.T, manager *harness.Engine, stack string) {
	t.Helper()
	waittest.For(t, "remove stack "+stack, func() error {
		_, err := manager.Docker("stack", "rm", stack)
		if err != nil && !strings.Contains(err.Error(), " is in use by task ") {
			t.Fatalf("remove stack %s: %v", stack, err)
		}
		return err
	})
}

// tasksTalk finds one container on each host by a filter. Each must reach the others, which respond with their host
// names.
func tasksTalk(t *testing.T, all harness.Members, filter, network string) {
	t.Helper()
	ids := make([]string, len(all))
	for i, e := range all {
		ids[i] = e.Must(t, "ps", "-q", "--filter", filter)
	}
	for i, from := range all {
		for j, to := range all {
			checkTask(t, from, ids[i], to.Addresses(t, ids[j], network)[0], to.Must(t, "inspect", "-f", "{{.Config.Hostname}}", ids[j]))
		}
	}
	all.AwaitEntries(t, network)
}
