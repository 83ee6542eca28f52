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
	// A figure is the median of this many turns. Those on a bridge are cheap, because they wait for no rate limit.
	lanTurns, bridgeTurns = 5, 7
	// announceTime is how long the containers of a turn on the LAN run, so that Docker sends all its announcements.
	// restTime follows, after which the rate limit has forgotten them.
	announceTime, restTime = 2500 * time.Millisecond, time.Second
)

// startBench starts groups of containers on one engine.
type startBench struct {
	*harness.Engine
	created int
	port    *harness.ARPCapture
}

// startGroup is a set of containers that start and stop together.
type startGroup struct{ names []string }

// lanStarts has the times of several turns, and the most ARP frames in a second in any of them.
type lanStarts struct {
	times          []time.Duration
	ownARP, allARP int
}

// BenchmarkStartMany starts many containers at once on a LAN, with weft's default options and with the built-in macvlan
// in turn. A known container has run before, and a new one has only been created.
func BenchmarkStartMany(b *testing.B) {
	e := &startBench{Engine: harness.NewEngine(b, nil)}
	e.InstallPlugin(b, "LOG_LEVEL=info")
	server := e.LAN.DHCPHome(b)
	e.Net(b, "ip", "addr", "add", "192.168.178.2/24", "dev", "lan0")
	e.LeaseNetwork(b, "DHCP", "lan0", append([]string{"-o", engineSilent}, onMacvlan...)...)
	for name, net := range map[string]string{"range": "192.168.179.", "large": "192.168.180."} {
		e.Net(b, "ip", "addr", "add", net+"2/24", "dev", "lan0")
		e.WeftNetwork(b, name, "-o", "mode=macvlan", "-o", "parent=lan0", "-o", engineSilent,
			"--subnet", net+"0/24", "--gateway", net+"1", "--aux-address", "host="+net+"2")
	}
	e.Must(b, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--subnet", "192.168.181.0/24", "builtin")

	e.port = e.LAN.CaptureARP(b, e.Machine)

	b.Run("1", func(b *testing.B) { e.newAndKnownOnLAN(b, 1) })
	b.Run("20", func(b *testing.B) { e.newAndKnownOnLAN(b, 20) })
	b.Run("ping", func(b *testing.B) {
		server.Stop()
		server.Args = slices.DeleteFunc(server.Args, func(arg string) bool { return arg == "--no-ping" })
		server.Start(b)
		for b.Loop() {
			var ours, theirs lanStarts
			e.startOnLAN(b, e.create(b, "builtin", 20, ""), &theirs)
			e.startOnLAN(b, e.create(b, "DHCP", 20, ""), &ours)
			noteLANStarts(b, "20 new containers, DHCP server that pings", ours, theirs)
		}
	})
	b.Run("100", e.hundredOnLAN)
	e.RemoveAll(b)
	e.CheckClean(b)
}

// BenchmarkStartTwentyOnLAN starts 20 containers with addresses from a range at once, and as many on the built-in
// macvlan: new ones, the same again, and the same after a reboot.
func BenchmarkStartTwentyOnLAN(b *testing.B) {
	const turns, count = 3, 20
	e := &startBench{Engine: harness.NewEngine(b, nil)}
	e.InstallPlugin(b, "LOG_LEVEL=info")
	e.WeftNetwork(b, "ours", lanArgs("198.51.100.128/25", "-o", "mode=macvlan", "-o", engineSilent)...)
	e.Must(b, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--subnet", "192.168.181.0/24", "theirs")
	e.port = e.LAN.CaptureARP(b, e.Machine)
	kinds := []string{"new addresses", "known addresses", "addresses from a range, after a reboot"}
	const fresh, known, rebooted = 0, 1, 2
	ours, theirs := make([]lanStarts, len(kinds)), make([]lanStarts, len(kinds))
	for b.Loop() {
		for range turns {
			builtin, weft := e.create(b, "theirs", count, ""), e.create(b, "ours", count, "")
			e.startOnLAN(b, builtin, &theirs[fresh])
			e.startOnLAN(b, builtin, &theirs[known])
			e.startOnLAN(b, weft, &ours[fresh])
			e.startOnLAN(b, weft, &ours[known])
			// The containers have stopped only a moment ago, as at a shutdown.
			e.Stop(b)
			e.Boot(b)
			e.port = e.LAN.CaptureARP(b, e.Machine)
			e.startOnLAN(b, weft, &ours[rebooted])
			e.startOnLAN(b, builtin, &theirs[rebooted])
		}
	}
	for i, kind := range kinds {
		what := "20 containers on a LAN: " + kind
		harness.Figure(what, noteLANStarts(b, what, ours[i], theirs[i]))
	}
	harness.Figure("20 containers on a LAN: most ARP frames in a second", float64(max(ours[fresh].allARP, ours[known].allARP, ours[rebooted].allARP)))
	e.RemoveAll(b)
	e.CheckClean(b)
}

// newAndKnownOnLAN starts new containers, and then the same ones again.
func (e *startBench) newAndKnownOnLAN(b *testing.B, count int) {
	b.Helper()
	networks := []string{"builtin", "DHCP", "range"}
	first, again := make([]lanStarts, len(networks)), make([]lanStarts, len(networks))
	for b.Loop() {
		for range lanTurns {
			for i, network := range networks {
				g := e.create(b, network, count, "")
				e.startOnLAN(b, g, &first[i])
				e.startOnLAN(b, g, &again[i])
			}
		}
	}
	for i := 1; i < len(networks); i++ {
		what := fmt.Sprintf("%d new, %s", count, networks[i])
		noteLANStarts(b, what, first[i], first[0])
		harness.Figure(what+": ARP frames a second at the port", float64(first[i].allARP))
		what = fmt.Sprintf("%d known, %s", count, networks[i])
		harness.Figure(what, noteLANStarts(b, what, again[i], again[0]))
	}
}

func (e *startBench) hundredOnLAN(b *testing.B) {
	builtin, weft := e.create(b, "builtin", 100, ""), e.create(b, "large", 100, "")
	for b.Loop() {
		for _, kind := range []string{"new", "known"} {
			var ours, theirs lanStarts
			e.startOnLAN(b, builtin, &theirs)
			e.startOnLAN(b, weft, &ours)
			noteLANStarts(b, "100 "+kind+", range", ours, theirs)
		}
	}
}

// noteLANStarts adds times and frames to the summary, and returns the ratio of the times.
func noteLANStarts(b *testing.B, what string, ours, theirs lanStarts) float64 {
	b.Helper()
	b.Logf("%s: %v, built-in %v", what, ours.times, theirs.times)
	if ours.ownARP > 10 {
		b.Errorf("%s: weft sent %d ARP frames in a second, want at most 10", what, ours.ownARP)
	}
	harness.Note("%s: at most %d ARP frames a second, %d of weft's; built-in %d", what, ours.allARP, ours.ownARP, theirs.allARP)
	return noteStartTimes(what, median(ours.times), median(theirs.times))
}

// BenchmarkStartAgainOnLAN starts one container that has run before, with an address by DHCP and with the built-in
// macvlan in turn.
func BenchmarkStartAgainOnLAN(b *testing.B) {
	const turns = 11
	e := &startBench{Engine: harness.NewEngine(b, nil)}
	e.InstallPlugin(b, "LOG_LEVEL=info")
	e.LAN.DHCPHome(b)
	e.Net(b, "ip", "addr", "add", "192.168.178.2/24", "dev", "lan0")
	e.LeaseNetwork(b, "ours", "lan0", append([]string{"-o", engineSilent}, onMacvlan...)...)
	e.Must(b, "network", "create", "-d", "macvlan", "-o", "parent=lan0", "--subnet", "192.168.181.0/24", "theirs")
	ours, theirs := e.create(b, "ours", 1, ""), e.create(b, "theirs", 1, "")
	start := map[*startGroup][]time.Duration{}
	for b.Loop() {
		// In the first turn, which does not count, the containers are new.
		for _, g := range slices.Repeat([]*startGroup{ours, theirs}, 1+turns) {
			start[g] = append(start[g], e.all(b, g, "start"))
			e.all(b, g, "kill")
		}
	}
	const what = "start of a known container on a LAN with DHCP"
	harness.Figure(what, noteStartTimes(what, median(start[ours][1:]), median(start[theirs][1:])))
	e.RemoveAll(b)
	e.CheckClean(b)
}

// BenchmarkStartManyOnBridge starts and stops 20 containers with a published port at once, on weft's bridge and on the
// built-in one in turn.
func BenchmarkStartManyOnBridge(b *testing.B) {
	e := &startBench{Engine: harness.NewEngine(b, nil)}
	e.InstallPlugin(b, "LOG_LEVEL=info")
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
	harness.Figure(what+"start", noteStartTimes(what+"start", median(start[ours]), median(start[theirs])))
	harness.Figure(what+"stop", noteStartTimes(what+"stop", median(stop[ours]), median(stop[theirs])))
	e.RemoveAll(b)
	e.CheckClean(b)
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

// startOnLAN starts and kills the containers, and adds this turn to the results.
func (e *startBench) startOnLAN(b *testing.B, g *startGroup, results *lanStarts) {
	b.Helper()
	since := time.Now()
	results.times = append(results.times, e.all(b, g, "start"))
	time.Sleep(announceTime)
	e.all(b, g, "kill")
	time.Sleep(restTime)
	own, all := harness.PeakARP(e.port.Since(since))
	results.ownARP = max(results.ownARP, own)
	results.allARP = max(results.allARP, all)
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
