//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

var policyCostSizes = flag.Int("policycost.services", 40, "the number of services, and of networks, in the larger turns of BenchmarkPolicyCost")

// kindsOfRules has a rule of each kind that compiles to other elements. * has the most of them.
var kindsOfRules = []struct{ name, rule string }{
	{"lan and internet", "lan -> * tcp 80; * -> internet tcp 443"},
	{"single ports", "* -> * tcp 80,443"},
	{"whole protocols", "* -> * icmp udp"},
	{"a range from lan", "lan -> * tcp 8000-8100"},
	{"a range between all", "* -> * tcp 8000-8100"},
	{"subnets", "* -> 192.168.1.0/24,10.1.0.0/16,8.8.8.8 tcp 443"},
}

// policyCostHost measures the processor time of Docker's command, the engine and the plugin. The last includes nftables.
type policyCostHost struct{ *harness.Engine }

func newPolicyCostHost(b *testing.B) policyCostHost {
	b.Helper()
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b, "LOG_LEVEL=info")
	return policyCostHost{e}
}

func (h policyCostHost) cost(b *testing.B, script string) time.Duration {
	b.Helper()
	cost, out, err := h.MeasureCommand(b, h.UserCommand("sh", "-ec", script))
	if err != nil {
		b.Fatalf("%s: %v\n%s", script, err, out)
	}
	return cost.Total()
}

// BenchmarkPolicyCost compares removing networks and stopping services under policies with the same without.
func BenchmarkPolicyCost(b *testing.B) {
	h := newPolicyCostHost(b)
	for b.Loop() {
		for _, size := range slices.Compact([]int{4, *policyCostSizes}) {
			closed := h.removeNetworks(b, size)
			zones := h.removeNetworks(b, size, "-o", "allow="+kindsOfRules[0].rule)
			harness.Figure(fmt.Sprintf("processor time: removing %d networks with lan and internet, against policy=closed", size), zones.Seconds()/closed.Seconds())
		}
		h.stopServices(b, *policyCostSizes)
		h.previewLargePolicy(b)
	}
}

func (h policyCostHost) removeNetworks(b *testing.B, count int, options ...string) time.Duration {
	b.Helper()
	var names []string
	for i := range count {
		names = append(names, fmt.Sprint("n", i))
		h.WeftNetwork(b, names[i], append([]string{"-o", "policy=closed"}, options...)...)
	}
	return h.cost(b, "docker network rm "+strings.Join(names, " "))
}

// stopServices gives each service a group of its own, with a rule for the next one, beside the kind of rule that it measures.
func (h policyCostHost) stopServices(b *testing.B, count int) {
	b.Helper()
	h.WeftNetwork(b, "shop")
	var names, chain []string
	for i := range count {
		names = append(names, fmt.Sprint("s", i))
		chain = append(chain, fmt.Sprintf("allow s%d -> s%d tcp 5432", i, (i+1)%count))
		h.Run(b, names[i], "--network", "name=shop,driver-opt=group="+names[i])
	}
	stop, start := "docker stop -t 0 "+strings.Join(names, " "), "docker start "+strings.Join(names, " ")
	baseStop, baseStart := h.cost(b, stop), h.cost(b, start)
	for _, kind := range kindsOfRules {
		rules := strings.Join(chain, "; ") + "; allow " + strings.ReplaceAll(kind.rule, "; ", "; allow ")
		change := h.cost(b, "echo 'policy=closed; egress_policy=none; "+rules+"' | "+harness.Suite.Weft+" policy set shop -")
		stopping, starting := h.cost(b, stop), h.cost(b, start)
		harness.Note("%s: %s: the change takes %v, stopping %v against %v, starting %v against %v",
			b.Name(), kind.name, change.Round(time.Millisecond), stopping.Round(time.Millisecond), baseStop.Round(time.Millisecond),
			starting.Round(time.Millisecond), baseStart.Round(time.Millisecond))
		harness.Figure(fmt.Sprintf("processor time: stopping %d services, %s, against no policy", count, kind.name), stopping.Seconds()/baseStop.Seconds())
	}
}

// previewLargePolicy needs the network of stopServices, whose services are among the policy's groups.
func (h policyCostHost) previewLargePolicy(b *testing.B) {
	b.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	side := func() string {
		var groups []string
		for _, i := range random.Perm(256)[:16] {
			groups = append(groups, fmt.Sprint("s", i))
		}
		return strings.Join(groups, ",")
	}
	lines := []string{"policy=closed"}
	for i := range 2000 {
		lines = append(lines, fmt.Sprintf("allow %s -> %s tcp %d", side(), side(), 1000+i))
	}
	file := filepath.Join(h.Dir, "large.policy")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		b.Fatal(err)
	}
	cost := h.cost(b, harness.Suite.Weft+" policy set shop "+file+" --dry-run >/dev/null")
	harness.Figure("processor time: policy set --dry-run with 2,000 rules of 16 by 16 groups, s", cost.Seconds())
}

// BenchmarkBesidePolicy measures what a host has without a policy, and what a network pays for that of another.
func BenchmarkBesidePolicy(b *testing.B) {
	h := newCostHosts(b)
	h.ours.WeftNetwork(b, "lan", "-o", "mode=macvlan", "-o", "parent=lan0", "-o", "host_access=true", "--subnet", "198.51.100.0/24",
		"--gateway", harness.Client4, "--ip-range", "198.51.100.192/27")
	h.ours.Run(b, "on-lan", "--network", "lan")
	listing := h.ours.Net(b, "sh", "-c", "nft --terse list table inet weft; nft --terse list table bridge weft")
	harness.Note("%s: %d maps", b.Name(), strings.Count(listing, "\tmap "))
	harness.Figure("sets on a host with a bridge, a port and a LAN", float64(strings.Count(listing, "\tset ")))
	h.ours.Must(b, "rm", "-f", "on-lan")
	h.ours.Must(b, "network", "rm", "lan")
	h.policyElsewhere(b)
}
