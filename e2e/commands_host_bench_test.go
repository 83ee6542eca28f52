//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

var commandsCommit = flag.String("commands.commit", "", "let the benchmarks of commands install this commit instead of build/plugin")

// hostSize is what a host has whose commands are timed.
type hostSize struct {
	name                           string
	containers, networks, natRules int
}

var (
	smallHost = hostSize{name: "small", containers: 15, networks: 4}
	largeHost = hostSize{name: "large", containers: 150, networks: 40, natRules: 1000}
)

// commandHost is a host on which commands are timed. Its network shop has a policy, and the containers web, db, cache
// and worker. The other containers are spread over the other networks.
type commandHost struct {
	*harness.Engine
	size hostSize
}

// newCommandHost returns a host that lacks only its NAT rules.
func newCommandHost(b *testing.B, size hostSize) commandHost {
	b.Helper()
	h := commandHost{harness.NewEngine(b, nil), size}
	h.Net(b, "ip", "route", "replace", "default", "via", harness.Client4)
	h.LAN.DHCPHost(b)
	h.install(b)
	h.WeftNetwork(b, "shop", "--subnet", "10.200.0.0/24", "-o", "policy=closed", "-o", "allow=* -> * tcp 80; * -> * udp 53; * -> * icmp")
	for i := 1; i < size.networks; i++ {
		h.WeftNetwork(b, fmt.Sprint("net", i), "--subnet", fmt.Sprintf("10.200.%d.0/24", i))
	}
	h.startContainers(b)
	h.Dials(b, "web", h.Address(b, "db", "shop"), "db") // This gives shop recorded connections.
	return h
}

// install enables the plugin, and puts its bundle into the user's directory, as weft-plugin.
func (h commandHost) install(b *testing.B) {
	b.Helper()
	bundle := harness.Suite.Bundle
	if *commandsCommit != "" {
		b.Setenv("WEFT_NIGHTLY", "1") // Otherwise the build of the commit is skipped.
		bundle = releasetest.Bundle(b, *commandsCommit)
		h.Must(b, "plugin", "rm", h.Plugin) // The prepared data root comes with the plugin.
		h.Must(b, "plugin", "create", h.Plugin, bundle)
	}
	h.InstallPlugin(b, "LOG_LEVEL=info", "METRICS=:9793", "engine.source="+h.Socket())
	h.Net(b, "mkdir", "-p", h.Home())
	h.Net(b, "cp", "-a", bundle, filepath.Join(h.Home(), "weft-plugin"))
}

// startContainers starts all containers. The first on each network but shop publishes a port.
func (h commandHost) startContainers(b *testing.B) {
	b.Helper()
	var group errgroup.Group
	group.SetLimit(4)
	start := func(name string, args ...string) {
		group.Go(func() error { return h.TryRun(name, args...) })
	}
	shop := []string{"web", "db", "cache", "worker"}
	for _, name := range shop {
		start(name, "--network", "shop")
	}
	otherNetworks := h.size.networks - 1
	for i := range h.size.containers - len(shop) {
		args := []string{"--network", fmt.Sprint("net", 1+i%otherNetworks)}
		if i < otherNetworks {
			args = append(args, "-p", fmt.Sprintf("%d:80", 9000+i))
		}
		start(fmt.Sprint("app", i), args...)
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
}

// addNATRules gives the host the NAT rules of its size.
func (h commandHost) addNATRules(b *testing.B) {
	b.Helper()
	if h.size.natRules == 0 {
		return
	}
	restore := h.Inside("iptables-restore", "--noflush")
	restore.Stdin = strings.NewReader(kubeProxyRules(h.size.natRules))
	if _, err := harness.Output(restore); err != nil {
		b.Fatal(err)
	}
}

// kubeProxyBase has the rules of NAT that kube-proxy has once. Those of the services come before them.
const kubeProxyBase = `-I PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-I OUTPUT -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-I POSTROUTING -m comment --comment "kubernetes postrouting rules" -j KUBE-POSTROUTING
-A KUBE-SERVICES -m addrtype --dst-type LOCAL -j KUBE-NODEPORTS
-A KUBE-MARK-MASQ -j MARK --or-mark 0x4000
-A KUBE-POSTROUTING -m mark ! --mark 0x4000/0x4000 -j RETURN
-A KUBE-POSTROUTING -j MARK --xor-mark 0x4000
-A KUBE-POSTROUTING -j MASQUERADE --random-fully
`

// kubeProxyService has the rules for a service with one pod. It takes the service's number, and its port on the host.
const kubeProxyService = `-A KUBE-SERVICES -d 10.43.0.%[1]d/32 -p tcp -m comment --comment "default/s%[1]d cluster IP" -m tcp --dport 80 -j KUBE-SVC-%[1]d
-A KUBE-NODEPORTS -p tcp -m comment --comment "default/s%[1]d" -m tcp --dport %[2]d -j KUBE-EXT-%[1]d
-A KUBE-EXT-%[1]d -m comment --comment "masquerade traffic for default/s%[1]d external destinations" -j KUBE-MARK-MASQ
-A KUBE-EXT-%[1]d -j KUBE-SVC-%[1]d
-A KUBE-SVC-%[1]d ! -s 10.42.0.0/16 -d 10.43.0.%[1]d/32 -p tcp -m tcp --dport 80 -j KUBE-MARK-MASQ
-A KUBE-SVC-%[1]d -m comment --comment "default/s%[1]d -> 10.42.0.%[1]d:8080" -j KUBE-SEP-%[1]d
-A KUBE-SEP-%[1]d -s 10.42.0.%[1]d/32 -j KUBE-MARK-MASQ
-A KUBE-SEP-%[1]d -p tcp -m tcp -j DNAT --to-destination 10.42.0.%[1]d:8080
`

// kubeProxyRules returns the table nat with about count rules, at most 2,000.
func kubeProxyRules(count int) string {
	chains := ":KUBE-SERVICES - [0:0]\n:KUBE-NODEPORTS - [0:0]\n:KUBE-MARK-MASQ - [0:0]\n:KUBE-POSTROUTING - [0:0]\n"
	var services string
	for i := 1; i <= count/strings.Count(kubeProxyService, "\n"); i++ {
		chains += fmt.Sprintf(":KUBE-EXT-%d - [0:0]\n:KUBE-SVC-%[1]d - [0:0]\n:KUBE-SEP-%[1]d - [0:0]\n", i)
		services += fmt.Sprintf(kubeProxyService, i, 30000+i)
	}
	return "*nat\n" + chains + services + kubeProxyBase + "COMMIT\n"
}

// command returns a line for the shell of the host's user, or a request of the form "GET /metrics" to the plugin's web
// server.
func (h commandHost) command(b *testing.B, line string) *exec.Cmd {
	b.Helper()
	if path, ok := strings.CutPrefix(line, "GET "); ok {
		token, err := os.ReadFile(filepath.Join(h.State(b), "page-token"))
		if err != nil {
			b.Fatal(err)
		}
		return pageRequest(h.Engine, path, "--header", "Authorization: Bearer "+strings.TrimSpace(string(token)))
	}
	c := h.Inside("env", "-C", h.Home(), "sh", "-ec", line)
	path := filepath.Join(h.Home(), "weft-plugin") + ":" + os.Getenv("PATH")
	c.Env = append(c.Env, "PATH="+path, "DOCKER_HOST=unix://"+h.Socket(), "DOCKER_CONFIG="+h.Dir)
	c.Env = append(c.Env, "GOGC=") // The tests may run with another value than users have.
	return c
}
