//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const (
	// A figure is the median of this many turns. Those on a bridge are cheap, because they wait for no probe to expire.
	lanTurns, bridgeTurns = 5, 15
	// scanCounts is how long a scan counts on its link, and probeCounts a probe for its address.
	scanCounts, probeCounts = 10 * time.Second, 15 * time.Second
)

// startBench starts groups of containers on one engine.
type startBench struct {
	*harness.Engine
	created  int
	lastScan time.Time
}

// startGroup is a set of containers that start and stop together.
type startGroup struct {
	names     []string
	lastProbe time.Time
}

// BenchmarkStartMany starts many containers at once, with weft's default options and with the built-in drivers in turn.
// A known container has run before, and a new one has only been created.
func BenchmarkStartMany(b *testing.B) {
	e := &startBench{Engine: harness.NewEngine(b, nil)}
	e.InstallPlugin(b, "LOG_LEVEL=info")
	server := e.LAN.DHCPHome(b)
	e.Net(b, "ip", "addr", "add", "192.168.178.2/24", "dev", "lan0")
	e.LeaseNetwork(b, "DHCP", "lan0", onMacvlan...)
	for name, net := range map[string]string{"range": "192.168.179.", "large": "192.168.180."} {
		e.Net(b, "ip", "addr", "add", net+"2/24", "dev", "lan0")
		e.WeftNetwork(b, name, "-o", "mode=macvlan", "-o", "parent=lan0", "--subnet", net+"0/24", "--gateway", net+"1", "--aux-address", "host="+net+"2")
	}
	e.Must(b, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--subnet", "192.168.181.0/24", "builtin")

	b.Run("LAN", e.twentyOnLAN)
	b.Run("bridge", e.twentyOnBridge)
	b.Run("ping", func(b *testing.B) {
		server.Stop()
		server.Args = slices.DeleteFunc(server.Args, func(arg string) bool { return arg == "--no-ping" })
		server.Start(b)
		for b.Loop() {
			theirs := e.startAndKill(b, e.create(b, "builtin", 20, ""))
			ours := e.startUnprobed(b, e.create(b, "DHCP", 20, ""))
			noteStartTimes("20 new containers, DHCP server that pings", ours, theirs)
		}
	})
	b.Run("200", e.twoHundredOnLAN)
	e.RemoveAll(b)
	e.CheckClean(b)
}

func (e *startBench) twentyOnLAN(b *testing.B) {
	rows := []struct {
		kind, network string
		goal          float64
		ours, theirs  []time.Duration
	}{
		{kind: "new", network: "DHCP", goal: 1.6}, {kind: "new", network: "range", goal: 1.4},
		{kind: "known", network: "DHCP", goal: 1.25}, {kind: "known", network: "range", goal: 1.25},
	}
	builtin, weft := map[string]*startGroup{}, map[string]*startGroup{}
	for b.Loop() {
		for turn := range lanTurns * len(rows) {
			r := &rows[turn%len(rows)]
			if r.kind == "new" {
				builtin[r.network] = e.create(b, "builtin", 20, "")
				weft[r.network] = e.create(b, r.network, 20, "")
			}
			r.theirs = append(r.theirs, e.startAndKill(b, builtin[r.network]))
			r.ours = append(r.ours, e.startUnprobed(b, weft[r.network]))
		}
	}
	for _, r := range rows {
		what := fmt.Sprintf("20 %s containers, %s", r.kind, r.network)
		b.Logf("%s: %v, built-in %v", what, r.ours, r.theirs)
		harness.AtMost(b, what, r.goal, noteStartTimes(what, median(r.ours), median(r.theirs)))
	}
}

func (e *startBench) twoHundredOnLAN(b *testing.B) {
	builtin, weft := e.create(b, "builtin", 200, ""), e.create(b, "large", 200, "")
	e.startUnprobed(b, weft)
	e.startAndKill(b, builtin)
	var ours, theirs []time.Duration
	for b.Loop() {
		for range lanTurns {
			ours = append(ours, e.startUnprobed(b, weft))
			theirs = append(theirs, e.startAndKill(b, builtin))
		}
	}
	const what = "200 known containers, range"
	b.Logf("%s: %v, built-in %v", what, ours, theirs)
	harness.AtMost(b, what, 1.1, noteStartTimes(what, median(ours), median(theirs)))
}

func (e *startBench) twentyOnBridge(b *testing.B) {
	e.Must(b, "network", "create", "-d", harness.Builtin, "theirs")
	e.WeftNetwork(b, "ours")
	const port = `"80/tcp":[{"HostPort":""}]`
	ours, theirs := e.create(b, "ours", 20, port), e.create(b, "theirs", 20, port)
	start, stop := map[*startGroup][]time.Duration{}, map[*startGroup][]time.Duration{}
	for b.Loop() {
		for _, g := range slices.Repeat([]*startGroup{theirs, ours}, bridgeTurns) {
			start[g] = append(start[g], e.all(b, g, "start"))
			stop[g] = append(stop[g], e.all(b, g, "stop"))
		}
	}
	const what = "20 containers with a port on a bridge: "
	b.Logf("%sstart: %v, built-in %v", what, start[ours], start[theirs])
	harness.AtMost(b, what+"start", 0.77, noteStartTimes(what+"start", median(start[ours]), median(start[theirs])))
	harness.AtMost(b, what+"stop", 0.52, noteStartTimes(what+"stop", median(stop[ours]), median(stop[theirs])))
}

// noteStartTimes adds two times to the summary, and returns their ratio.
func noteStartTimes(what string, ours, theirs time.Duration) float64 {
	ratio := ours.Seconds() / theirs.Seconds()
	harness.Note("%s: %.2f s, built-in %.2f s, ratio %.2f", what, ours.Seconds(), theirs.Seconds(), ratio)
	return ratio
}

// create creates containers with new names. ports has the JSON members of their PortBindings.
func (e *startBench) create(b *testing.B, network string, count int, ports string) *startGroup {
	b.Helper()
	g := &startGroup{}
	for range count {
		e.created++
		g.names = append(g.names, fmt.Sprintf("c%d", e.created))
	}
	const body = `{"Image":%q,"ExposedPorts":{"80/tcp":{}},"HostConfig":{"NetworkMode":%q,"PortBindings":{%s}}}`
	g.each(b, func(name string) error {
		return post(e.Socket(), "/containers/create?name="+name, fmt.Sprintf(body, harness.Image, network, ports))
	})
	return g
}

// startUnprobed is startAndKill, once no earlier scan or probe counts any more.
func (e *startBench) startUnprobed(b *testing.B, g *startGroup) time.Duration {
	b.Helper()
	time.Sleep(max(scanCounts-time.Since(e.lastScan), probeCounts-time.Since(g.lastProbe)))
	took := e.all(b, g, "start")
	e.lastScan, g.lastProbe = time.Now(), time.Now()
	e.all(b, g, "kill")
	return took
}

// startAndKill returns the time that the containers need to start.
func (e *startBench) startAndKill(b *testing.B, g *startGroup) time.Duration {
	b.Helper()
	took := e.all(b, g, "start")
	e.all(b, g, "kill")
	return took
}

// all times one action of the engine's API on all containers, after a pause in which the kernel finishes deletions.
func (e *startBench) all(b *testing.B, g *startGroup, action string) time.Duration {
	b.Helper()
	time.Sleep(5 * betweenCalls)
	began := time.Now()
	g.each(b, func(name string) error { return post(e.Socket(), "/containers/"+name+"/"+action, "") })
	return time.Since(began)
}

// each calls f for all containers at once.
func (g *startGroup) each(b *testing.B, f func(name string) error) {
	b.Helper()
	errs := make([]error, len(g.names))
	var wg sync.WaitGroup
	for i, name := range g.names {
		wg.Go(func() { errs[i] = f(name) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		b.Fatal(err)
	}
}
