//go:build e2e

package parity

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// World is a test environment: the networks and containers of one group, set up with one driver.
type World struct {
	testing.TB
	Engine *harness.Engine
	Driver string

	mu      sync.Mutex
	Address map[string]string // maps a symbolic name to its address
	Symbol  map[string]string // maps an address to its symbolic name
	PIDs    map[string]string // maps a container to its process ID
	Names   map[string]string // maps a host name to the name used in results
	// Stations holds additional machines on the LAN. It is set before the probes run.
	Stations   map[string]*harness.Machine
	Networks   []string
	Containers []string
}

func NewWorld(tb testing.TB, e *harness.Engine, driver string) *World {
	tb.Helper()
	w := &World{TB: tb, Engine: e, Driver: driver, Address: map[string]string{}, Symbol: map[string]string{}, PIDs: map[string]string{}, Names: map[string]string{}}
	for s, a := range map[string]string{"host": harness.Host4, "host6": harness.Host6, "second": harness.Second4, "second6": harness.Second6,
		"client": harness.Client4, "client6": harness.Client6, "lo": "127.0.0.1", "lo6": "::1"} {
		w.Learn(s, a)
	}
	return w
}

// Learn assigns a symbolic name to an address. Results use the same name for both IP families.
func (w *World) Learn(symbol, addr string) {
	if addr == "" {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Address[symbol] = addr
	w.Symbol[addr] = strings.TrimSuffix(symbol, "6")
}

// NameOf returns the symbolic name of an address, or the address itself if it has none.
func (w *World) NameOf(addr string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.Symbol[addr], addr)
}

// Network creates a network with the driver under test.
func (w *World) Network(name string, args ...string) {
	w.Helper()
	all := []string{"network", "create", "-d", w.Driver}
	if w.Driver == harness.Driver {
		all = append(all, "--ipam-driver", harness.Driver)
	}
	w.Create(name, append(all, args...))
}

// Foreign creates a network with the built-in driver, whatever is under test.
func (w *World) Foreign(name string, args ...string) {
	w.Helper()
	w.Create(name, append([]string{"network", "create", "-d", harness.Builtin}, args...))
}

func (w *World) Create(name string, args []string) {
	w.Helper()
	w.Engine.Must(w, append(args, name)...)
	w.mu.Lock()
	w.Networks = append(w.Networks, name)
	w.mu.Unlock()
	w.inspectNetwork(name)
}

// inspectNetwork records a network's gateways. If docker inspect shows no gateway (built-in networks of 20.10 before
// their first container), the subnet's first address is assumed.
func (w *World) inspectNetwork(name string) {
	w.Helper()
	var n harness.EngineNetwork
	if err := w.Engine.Get("/networks/"+name, &n); err != nil {
		w.Fatal(err)
	}
	for _, c := range n.IPAM.Config {
		// With a remote IPAM driver, the engine shows the gateway with a prefix length.
		gw, _, _ := strings.Cut(c.Gateway, "/")
		if gw == "" {
			gw = netip.MustParsePrefix(c.Subnet).Addr().Next().String()
		}
		symbol := "gw." + name
		if strings.Contains(gw, ":") {
			symbol += "6"
		}
		w.Learn(symbol, gw)
	}
}

// Run starts a container. Call it from several goroutines to save time.
func (w *World) Run(name string, args ...string) {
	w.Helper()
	w.mu.Lock()
	w.Containers = append(w.Containers, name)
	w.mu.Unlock()
	w.Engine.Run(w, name, args...)
}

// All runs functions in parallel.
func (w *World) All(fs ...func()) {
	var wg sync.WaitGroup
	for _, f := range fs {
		wg.Go(f)
	}
	wg.Wait()
	if w.Failed() {
		w.FailNow()
	}
}

// ReadContainers reads the containers' addresses and processes.
func (w *World) ReadContainers() {
	w.Helper()
	for _, name := range w.Containers {
		b := w.Engine.Inspect(w, name)
		w.mu.Lock()
		w.PIDs[name] = strconv.Itoa(b.State.Pid)
		w.mu.Unlock()
		for net, x := range b.NetworkSettings.Networks {
			s := name
			if len(b.NetworkSettings.Networks) > 1 {
				s += "@" + net
			}
			w.Learn(s, x.IPAddress)
			w.Learn(s+"6", x.GlobalIPv6Address)
		}
	}
}

// Settle waits until the containers' servers listen, which is after the engine reports them as
// running, and until no address of the host is tentative: until then, the kernel uses another one
// as source.
func (w *World) Settle() {
	w.Helper()
	for _, b := range w.Containers {
		if a := w.DialFrom(b, "tcp", "lo:80", "-wait", harness.Patience()); !strings.HasSuffix(a, "sees lo") {
			w.Errorf("%s does not serve: %s", b, a)
		}
	}
	waittest.For(w, "addresses", func() error {
		out, err := harness.Output(w.Engine.InNet("ip", "-6", "-o", "addr", "show", "scope", "global", "tentative"))
		if err == nil && out != "" {
			err = fmt.Errorf("tentative: %s", out)
		}
		return err
	})
}

// Close removes all objects of the group.
func (w *World) Close() {
	if len(w.Containers) > 0 {
		if out, err := w.Engine.Docker(append([]string{"rm", "-f", "-v"}, w.Containers...)...); err != nil {
			w.Errorf("remove containers: %v %s", err, out)
		}
	}
	if len(w.Networks) > 0 {
		if err := w.Engine.RemoveNetworks(w, w.Networks); err != nil {
			w.Errorf("remove networks: %v", err)
		}
	}
}

// answers runs all probes in parallel and returns their results by name.
func (w *World) answers(probes []Probe) map[string]string {
	w.Helper()
	got := map[string]string{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, p := range probes {
		wg.Go(func() {
			a := w.RetryProbe(p)
			mu.Lock()
			defer mu.Unlock()
			got[p.Name] = a
		})
	}
	wg.Wait()
	return got
}

// Check runs probes against weft only, and fails for each unexpected result.
func (w *World) Check(when string, probes ...Probe) {
	w.Helper()
	got := w.answers(probes)
	for _, p := range probes {
		if got[p.Name] != p.Want {
			w.Errorf("%s%s: weft answers %q, want %q", when, p.Name, got[p.Name], p.Want)
		}
	}
}

// RetryProbe repeats a probe that gets no reply although one is expected. Each attempt is short, because the same
// probes also show that traffic is dropped, and may be too short for a busy machine. A repeated probe must succeed five
// times in a row, so that a path that drops most packets fails. The summary lists repeated probes.
func (w *World) RetryProbe(p Probe) string {
	const inARow = 5
	want := p.Want
	if w.Driver != harness.Driver {
		want, _ = p.BuiltinWant(harness.Suite.Version.Major)
	}
	unanswered := func(got string) bool { return got != want && (got == "timeout" || got == "no answer") }
	got := p.Run(w)
	if !unanswered(got) {
		return got
	}
	attempts := 1
	_ = waittest.Poll(func() error { // The caller compares the last result.
		for range inARow {
			got = p.Run(w)
			attempts++
			if got != want {
				break
			}
		}
		if unanswered(got) {
			return errors.New(got)
		}
		return nil
	})
	harness.Note("asked %d times: %s, %s", attempts, w.Name(), p.Name)
	return got
}

// Bridge returns the host's link that has the address with this symbolic name.
func (w *World) Bridge(symbol string) (harness.Link, error) {
	for _, l := range w.Engine.Links(w) {
		for _, a := range l.Addrs {
			if a.Local == w.Address[symbol] {
				return l, nil
			}
		}
	}
	return harness.Link{}, fmt.Errorf("no link has the address of %s", symbol)
}

// PublishedPort returns the host port that was chosen for a container's port. The engine shows
// those of its own drivers, and the plugin's status those of weft.
func (w *World) PublishedPort(container string, port uint16) (uint16, error) {
	if w.Driver != harness.Driver {
		out, err := w.Engine.Docker("port", container, fmt.Sprint(port))
		if err != nil {
			return 0, err
		}
		first, _, _ := strings.Cut(out, "\n")
		n, err := strconv.ParseUint(first[strings.LastIndex(first, ":")+1:], 10, 16)
		return uint16(n), err
	}
	return w.Engine.PublishedPort(w, w.Address[container], port)
}
