//go:build e2e

package e2e

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// engineSilent is the option that `weft network create --lan` gives to every network.
const engineSilent = "com.docker.network.advertise_addr_nmsgs=0"

// lanArgs returns the arguments for a network on the tests' LAN, with a free range.
func lanArgs(ipRange string, more ...string) []string {
	return append([]string{"-o", "parent=lan0", "--subnet", "198.51.100.0/24", "--ip-range", ipRange, "--gateway", harness.Client4}, more...)
}

// BenchmarkConnectMacvlan times connecting and disconnecting a container, with the built-in macvlan and weft's on one
// parent.
func BenchmarkConnectMacvlan(b *testing.B) {
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b)
	e.Must(b, slices.Concat([]string{"network", "create", "-d", "macvlan"}, lanArgs("198.51.100.128/27"), []string{"theirs"})...)
	e.WeftNetwork(b, "ours", lanArgs("198.51.100.160/27", "-o", "mode=macvlan", "-o", "probe=false")...)
	compareConnect(b, e, "macvlan")
}

// BenchmarkLANThroughput sends from a container to the LAN, on the built-in macvlan and on weft's
// in turn. It also sends from the host to a container, on a bridge and on a macvlan with host
// access.
func BenchmarkLANThroughput(b *testing.B) {
	e := harness.NewEngine(b, nil)
	e.InstallPlugin(b)
	e.LAN.Client.Serve(b, "tcp:7000")
	w := parity.NewWorld(b, e, harness.Driver)
	w.Create("theirs", append([]string{"network", "create", "-d", "macvlan"}, lanArgs("198.51.100.128/27")...))
	w.Network("ours", lanArgs("198.51.100.160/27", "-o", "mode=macvlan", "-o", "host_access=true")...)
	w.Network("bridged", "--subnet", net1)
	for _, n := range []string{"theirs", "ours", "bridged"} {
		w.Run("on-"+n, "--network", n)
	}
	w.ReadContainers()
	w.Settle()
	rate := map[string][]float64{}
	measure := func(name, from, to string) {
		b.Helper()
		addr, err := w.Target(to)
		if err != nil {
			b.Fatal(err)
		}
		out, err := harness.Output(w.At(from, harness.Suite.Probe, "send", addr, turnLength))
		if err != nil {
			b.Fatal(err)
		}
		r, err := strconv.ParseFloat(strings.TrimSpace(out), 64)
		if err != nil {
			b.Fatal(err)
		}
		rate[name] = append(rate[name], r*8/1e9)
	}
	for b.Loop() {
		for range 15 {
			measure("theirs", "on-theirs", "client:7000")
			measure("ours", "on-ours", "client:7000")
			measure("to-bridge", "host", "on-bridged:80")
			measure("to-macvlan", "host", "on-ours:80")
		}
	}
	mid := func(name string) float64 {
		slices.Sort(rate[name])
		return rate[name][len(rate[name])/2]
	}
	b.ReportMetric(mid("ours")/mid("theirs"), "lan-ours/builtin")
	b.ReportMetric(mid("to-macvlan")/mid("to-bridge"), "host-macvlan/bridge")
	for name := range rate {
		b.ReportMetric(mid(name), name+"-Gbit/s")
	}
	w.Close()
	e.CheckClean(b)
}
