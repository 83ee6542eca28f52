//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// TestClusterExamplesWorkOnTwoHosts runs every file of examples/cluster on two hosts.
func TestClusterExamplesWorkOnTwoHosts(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	for _, e := range all {
		for name, cmd := range substituteImages {
			e.must(t, "import", "--change", cmd, suite.image, name)
		}
	}
	files, err := filepath.Glob("../examples/cluster/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("examples: %v, %v", files, err)
	}
	all.join(t)
	tests := map[string]func(t *testing.T, file string){
		"encrypted.yaml": all.encryptedExample, "names.yaml": all.namesExample,
		"peers.yaml": all.peersExample, "space.yaml": all.peersExample, "stack.yaml": all.stackExample,
	}
	for _, f := range files {
		run, ok := tests[filepath.Base(f)]
		if !ok {
			t.Errorf("%s is not tested", f)
			continue
		}
		t.Run(filepath.Base(f), func(t *testing.T) { run(t, f) })
	}
}

// namesExample runs the same Compose file on both hosts, whose plugins query their engines for container names.
func (all members) namesExample(t *testing.T, file string) {
	t.Helper()
	for _, e := range all {
		e.must(t, "plugin", "disable", "-f", e.plugin)
		e.must(t, "plugin", "set", e.plugin, "engine.source="+e.socket())
		e.must(t, "plugin", "enable", e.plugin)
		if err := e.compose(file, "shop", "up", "-d"); err != nil {
			t.Fatal(err)
		}
	}
	for i, e := range all {
		web := e.must(t, "ps", "-q", "--filter", "label=com.docker.compose.service=web")
		e.finds(t, web, "web."+all[1-i].name)
	}
	for _, e := range all {
		if err := e.compose(file, "shop", "down"); err != nil {
			t.Error(err)
		}
		e.checkClean(t)
	}
}

// encryptedExample runs the same file on both hosts and checks that no container traffic leaves them unencrypted.
func (all members) encryptedExample(t *testing.T, file string) {
	t.Helper()
	needKind(t, "wireguard")
	for _, e := range all {
		e.net(t, "nft", "add table inet seen; add chain inet seen out { type filter hook output priority 300; }; "+
			"add rule inet seen out oifname lan0 udp dport { 4793, 4794 } counter; add rule inet seen out oifname lan0 udp dport 7957 counter")
	}
	all.peersExample(t, file)
	for _, e := range all {
		out := e.net(t, "nft", "list", "chain", "inet", "seen", "out")
		if !strings.Contains(out, "4794 } counter packets 0 ") || strings.Contains(out, "7957 counter packets 0 ") {
			t.Errorf("%s sends in the clear, or nothing:\n%s", e.name, out)
		}
		e.net(t, "nft", "delete", "table", "inet", "seen")
	}
}

// peersExample runs the same Compose file on both hosts and checks connectivity, address ranges and published ports.
func (all members) peersExample(t *testing.T, file string) {
	t.Helper()
	for _, e := range all {
		if err := e.compose(file, "shop", "up", "-d"); err != nil {
			t.Fatal(err)
		}
	}
	all.tasksTalk(t, "label=com.docker.compose.service=web", "shop_blue")
	// The example's number is part of its subnet and of its published port.
	number := map[string]int{"peers.yaml": 1, "space.yaml": 2, "encrypted.yaml": 3}[filepath.Base(file)]
	ranges := !strings.HasSuffix(file, "space.yaml")
	for i, e := range all {
		web := e.must(t, "ps", "-q", "--filter", "label=com.docker.compose.service=web")
		a := e.addresses(t, web, "shop_blue")[0]
		if ranges && !strings.HasPrefix(a, fmt.Sprintf("10.%d.%d.", 50+number, i+1)) {
			t.Errorf("the container on %s has %s, an address of another host's range", e.name, a)
		}
		e.sees(t, e.lan.client, fmt.Sprintf("%s:%d", e.vtep(), 8100+number), e.must(t, "inspect", "-f", "{{.Config.Hostname}}", web))
		if err := e.compose(file, "shop", "down"); err != nil {
			t.Error(err)
		}
	}
	for _, e := range all {
		e.checkClean(t)
	}
}

// stackExample deploys the file on a swarm whose nodes have a second instance of the plugin beside
// the one for local networks.
func (all members) stackExample(t *testing.T, file string) {
	t.Helper()
	for i, e := range all {
		e.must(t, "plugin", "disable", "-f", e.plugin)
		e.must(t, "plugin", "set", e.plugin, "PEERS=", "SECRET=", "UNDERLAY=")
		e.must(t, "plugin", "enable", e.plugin)
		if i == 0 {
			e.initSwarm(t)
		} else {
			e.joinSwarm(t, all[0], "worker")
		}
	}
	for _, e := range all {
		e.plugin = "weft-swarm"
		e.installPlugin(t, "SCOPE=global", "engine.source="+e.socket())
	}
	all[0].must(t, "stack", "deploy", "--resolve-image", "never", "-c", file, "shop")
	all.tasks(t, "shop_web", "shop_green")
	all.tasksTalk(t, "label=com.docker.swarm.service.name=shop_web", "shop_green")
	for _, e := range all {
		e.finds(t, e.must(t, "ps", "-q", "--filter", "label=com.docker.swarm.service.name=shop_web"), "web")
	}
	all[0].must(t, "stack", "rm", "shop")
	all.empty(t)
	for _, e := range all {
		e.checkClean(t)
	}
	for i := range all {
		all[len(all)-1-i].must(t, "swarm", "leave", "--force")
	}
}

// tasksTalk finds one container on each host by a filter. Each must reach the others, which respond with their host
// names.
func (all members) tasksTalk(t *testing.T, filter, network string) {
	t.Helper()
	ids := make([]string, len(all))
	for i, e := range all {
		ids[i] = e.must(t, "ps", "-q", "--filter", filter)
	}
	for i, from := range all {
		for j, to := range all {
			checkTask(t, from, ids[i], to.addresses(t, ids[j], network)[0], to.must(t, "inspect", "-f", "{{.Config.Hostname}}", ids[j]))
		}
	}
	all.awaitEntries(t, network)
}
