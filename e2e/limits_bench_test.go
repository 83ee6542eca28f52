//go:build e2e

package e2e

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/limit"
)

var (
	limitsOnly  = flag.String("limits.only", "", "the one benchmark that BenchmarkLimits runs; default: all")
	limitsTable = flag.String("limits.table", os.DevNull, "the file to which BenchmarkLimits writes its results")
)

// limitedBenchmarks has the figures that make bench checks, with their limits for Docker 29. Each is a size, a time, or
// a ratio in the same run, to the built-in driver unless it names another base. docs/performance.md has the main figures.
var limitedBenchmarks = []struct {
	name   string
	run    func(*testing.B)
	limits []limit.Limit
}{
	{"run", BenchmarkRun, []limit.Limit{
		limit.AtMost(1.15, "docker run until the first answer, bridge"),
	}},
	{"many", BenchmarkStartManyOnBridge, []limit.Limit{
		limit.AtMost(1, "20 containers with a port on a bridge: start"),
		limit.AtMost(0.75, "20 containers with a port on a bridge: stop"),
	}},
	{"lan", BenchmarkStartAgainOnLAN, []limit.Limit{
		limit.AtMost(1.35, "start of a known container on a LAN with DHCP"),
	}},
	// The rate limit fixes weft's times, so these ratios grow with the machine's speed. The limits are for a machine on
	// which the built-in macvlan takes 1.3 s.
	{"lan-many", BenchmarkStartTwentyOnLAN, []limit.Limit{
		limit.AtMost(5.8, "20 containers on a LAN: new addresses"),
		limit.AtMost(2.9, "20 containers on a LAN: addresses from a range, after a reboot"),
		limit.AtMost(1.8, "20 containers on a LAN: known addresses"),
		limit.AtMost(14, "20 containers on a LAN: most ARP frames in a second"),
	}},
	{"connect", BenchmarkConnect, []limit.Limit{
		limit.AtMost(0.75, "bridge: connect and disconnect"),
	}},
	{"packets", packetCostWithOneNetwork, []limit.Limit{
		limit.AtMost(1.15, "processor time: published port, persistent connection, one network"),
		limit.AtMost(1.15, "processor time: published port, new connections, one network"),
		limit.AtMost(1.15, "processor time: container to container"),
		limit.AtMost(1.15, "processor time: container to the outside"),
	}},
	{"recording", BenchmarkRecordingCost, []limit.Limit{
		limit.AtMost(1.2, "processor time: published port, persistent connection, recording"),
		limit.AtMost(1.25, "processor time: published port, new connections, recording"),
		limit.AtMost(1.25, "processor time: container to container, recording"),
		limit.AtMost(1.15, "processor time: container to container, nothing records"),
		limit.AtMost(1.2, "processor time: container to container, beside a recording"),
	}},
	{"policy", BenchmarkPolicyChange, []limit.Limit{
		limit.AtMost(1, "a change of a policy on three hosts, slowest of ten, s"),
	}},
	{"policy-cost", BenchmarkPolicyCost, []limit.Limit{
		limit.AtMost(1.5, "processor time: removing 4 networks with lan and internet, against policy=closed"),
		limit.AtMost(1.5, "processor time: removing 40 networks with lan and internet, against policy=closed"),
		limit.AtMost(1.5, "processor time: stopping 40 services, lan and internet, against no policy"),
		limit.AtMost(1.5, "processor time: stopping 40 services, single ports, against no policy"),
		limit.AtMost(1.5, "processor time: stopping 40 services, whole protocols, against no policy"),
		limit.AtMost(1.5, "processor time: stopping 40 services, a range from lan, against no policy"),
		limit.AtMost(1.5, "processor time: stopping 40 services, a range between all, against no policy"),
		limit.AtMost(1.5, "processor time: stopping 40 services, subnets, against no policy"),
		limit.AtMost(3, "processor time: policy set --dry-run with 2,000 rules of 16 by 16 groups, s"),
	}},
	{"beside-policy", BenchmarkBesidePolicy, []limit.Limit{
		limit.AtMost(40, "sets on a host with a bridge, a port and a LAN"),
		limit.AtMost(1.25, "processor time: published port, persistent connection, a policy on another network"),
	}},
	{"commands", commandsWithLimits, []limit.Limit{
		limit.AtMost(1.2, "processor time: weft ps, against docker ps"),
		limit.AtMost(5, "processor time: network update, against docker restart"),
		limit.AtMost(3, "processor time: doctor with 1,000 NAT rules, against none"),
	}},
	{"migrate", BenchmarkMigrateDowntime, []limit.Limit{
		limit.AtMost(2, migrateDowntime),
	}},
	{"overlay", BenchmarkOverlayThroughput, []limit.Limit{
		limit.AtLeast(0.9, "overlay: TCP between hosts"),
	}},
	{"memory", BenchmarkIdleMemory, []limit.Limit{
		limit.AtMost(42, "resident memory with one network, MB"),
		limit.AtMost(12, "anonymous memory with one network, MB"),
	}},
}

// BenchmarkLimits fails if a figure misses its limit twice, each time on new hosts, or is not measured.
func BenchmarkLimits(b *testing.B) {
	var all []limit.Result
	var names []string
	for _, benchmark := range limitedBenchmarks {
		names = append(names, benchmark.name)
		if *limitsOnly != "" && *limitsOnly != benchmark.name {
			continue
		}
		results, err := limit.Check(benchmark.limits, func() map[string]float64 {
			b.Run(benchmark.name, benchmark.run)
			return harness.TakeFigures()
		})
		if err != nil {
			b.Error(err)
		}
		all = append(all, results...)
	}
	if len(all) == 0 {
		b.Fatalf("%q: no such benchmark; choose one of %s", *limitsOnly, strings.Join(names, ", "))
	}
	if err := os.WriteFile(*limitsTable, []byte(limit.Table(all)), 0o644); err != nil {
		b.Fatal(err)
	}
}
