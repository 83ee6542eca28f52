package cluster

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/weftnet/weft/internal/datapath"
)

const testGrace = 10 * time.Minute

var ips = cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{})

// clock is a host's clock, which tests can set forward and back.
type clock struct{ t time.Time }

func (c *clock) now() time.Time { return c.t }

func newClock() *clock { return &clock{time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)} }

func tableAt(id string, c *clock) *Table {
	t := NewTable(id, testGrace)
	t.Now = c.now
	return t
}

func vtep(host int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(host + 1)}) }

func mac(n int) datapath.MAC { return datapath.MAC{2, 0, 0, 0, byte(n >> 8), byte(n)} }

func addr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}) }

// advertise returns an advertisement as the driver would set it.
func advertise(host int, vni uint32, endpoints ...Endpoint) Advertisement {
	return Advertisement{
		Host: id(host), Name: fmt.Sprintf("host-%d", host), VNI: vni, VTEP: vtep(host), Port: 4789, MTU: 1450,
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}, Endpoints: endpoints,
	}
}

func id(host int) string { return fmt.Sprintf("%c", 'a'+host) }

// world holds several hosts and every report that they have sent.
type world struct {
	tables []*Table
	clocks []*clock
	truth  []map[uint32]Advertisement // the last advertisement that each host set
	led    []map[uint32]View          // each host's view, updated incrementally
	said   []Report
}

func (w *world) set(host int, p Advertisement) {
	w.truth[host][p.VNI] = p
	w.tables[host].Set(p)
	w.said = append(w.said, w.tables[host].Reports()...)
}

// settle makes every host send all its reports to every other host, in random order.
func (w *world) settle(t *rapid.T) {
	type pair struct{ from, to int }
	var pairs []pair
	for i, table := range w.tables {
		for j := range w.tables {
			if i != j {
				table.Heard(id(j), fmt.Sprintf("host-%d", j))
				pairs = append(pairs, pair{i, j})
			}
		}
	}
	// In four rounds, a stale advertisement spreads, returns to its host, is withdrawn, and the withdrawal spreads.
	for range 4 {
		for _, p := range rapid.Permutation(pairs).Draw(t, "order") {
			known := w.tables[p.from].Reports()
			if rapid.Bool().Draw(t, "backwards") {
				slices.Reverse(known)
			}
			for _, k := range known {
				if _, err := w.tables[p.to].Merge(Report{Advertisement: k.Advertisement, Unreachable: k.Unreachable}); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// model computes the view that a host should have, in the simplest way.
func (w *world) model(self int, vni uint32) View {
	v := View{Forwards: map[datapath.MAC]netip.Addr{}, Neighbors: map[netip.Addr]datapath.MAC{}}
	if p, ok := w.truth[self][vni]; !ok || p.Gone {
		return v
	}
	type entry struct {
		host int
		e    Endpoint
	}
	var all []entry
	for i := range w.tables {
		p, ok := w.truth[i][vni]
		if !ok || p.Gone {
			continue
		}
		if i != self {
			v.VTEPs = append(v.VTEPs, p.VTEP)
		}
		for _, e := range p.Endpoints {
			all = append(all, entry{i, e})
		}
	}
	slices.SortFunc(all, func(a, b entry) int {
		if a.e.Timestamp != b.e.Timestamp {
			return int(int64(a.e.Timestamp) - int64(b.e.Timestamp))
		}
		return a.host - b.host
	})
	macs, addrs := map[datapath.MAC]entry{}, map[netip.Addr]entry{}
	for _, e := range all { // the later endpoint replaces the earlier one
		macs[e.e.MAC] = e
		for _, a := range e.e.Addrs {
			addrs[a] = e
		}
	}
	for m, e := range macs {
		if e.host != self {
			v.Forwards[m] = vtep(e.host)
		}
	}
	for a, e := range addrs {
		if e.host != self {
			v.Neighbors[a] = e.e.MAC
		}
	}
	slices.SortFunc(v.VTEPs, netip.Addr.Compare)
	return v
}

// Reports may be lost, duplicated, delayed or forgotten. After a full exchange, all hosts see the latest
// advertisements.
func TestTablesConvergeDespiteLostAndDelayedReports(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const networks = 2
		n := rapid.IntRange(2, 4).Draw(t, "hosts")
		w := &world{}
		for i := range n {
			c := newClock()
			c.t = c.t.Add(time.Duration(rapid.IntRange(-600, 600).Draw(t, "skew")) * time.Second)
			w.clocks = append(w.clocks, c)
			w.tables = append(w.tables, tableAt(id(i), c))
			w.truth = append(w.truth, map[uint32]Advertisement{})
			w.led = append(w.led, map[uint32]View{})
		}
		host := rapid.IntRange(0, n-1)
		vni := rapid.Uint32Range(1, networks)
		t.Repeat(map[string]func(*rapid.T){
			"set": func(t *rapid.T) {
				i, v := host.Draw(t, "host"), vni.Draw(t, "vni")
				var list []Endpoint
				for _, m := range rapid.SliceOfNDistinct(rapid.IntRange(0, 5), 0, 3, rapid.ID).Draw(t, "macs") {
					timestamp := w.tables[i].Timestamp()
					if rapid.Bool().Draw(t, "tie") {
						timestamp = 7
					}
					list = append(list, Endpoint{MAC: mac(m), Addrs: []netip.Addr{addr(m + rapid.IntRange(0, 1).Draw(t, "addr"))}, Timestamp: timestamp})
				}
				// Two endpoints of one host never have the same address at the same time.
				list = slices.CompactFunc(list, func(a, b Endpoint) bool { return a.Addrs[0] == b.Addrs[0] })
				if distinct(list) {
					w.set(i, advertise(i, v, list...))
				}
			},
			"gone": func(t *rapid.T) {
				i, v := host.Draw(t, "host"), vni.Draw(t, "vni")
				w.set(i, Advertisement{Name: fmt.Sprintf("host-%d", i), VNI: v, Gone: true})
			},
			"say": func(t *rapid.T) { // deliver any earlier report to any host
				if len(w.said) > 0 {
					k := rapid.SampledFrom(w.said).Draw(t, "part")
					to := w.tables[host.Draw(t, "host")]
					unreachable := time.Duration(rapid.IntRange(0, 900).Draw(t, "unreachable")) * time.Second
					_, _ = to.Merge(Report{Advertisement: k.Advertisement, Unreachable: unreachable})
				}
			},
			"tell": func(t *rapid.T) { // send all reports of one host to another
				for _, k := range w.tables[host.Draw(t, "from")].Reports() {
					_, _ = w.tables[host.Draw(t, "to")].Merge(Report{Advertisement: k.Advertisement, Unreachable: k.Unreachable})
				}
			},
			"change": func(t *rapid.T) { // send a delta from the receiver's version to the current one
				from, to, v := host.Draw(t, "from"), host.Draw(t, "to"), vni.Draw(t, "vni")
				old, _ := w.tables[to].Advertisement(id(from), v)
				p, ok := w.tables[from].Advertisement(id(from), v)
				if !ok || from == to {
					return
				}
				fresh, err := w.tables[to].Merge(own(p).changes(old))
				if got, _ := w.tables[to].Advertisement(id(from), v); err == nil && fresh && !got.same(p) {
					t.Fatalf("changed to %v, want %v", got, p)
				}
			},
			"forget": func(t *rapid.T) { // a host loses its state
				i := host.Draw(t, "host")
				w.tables[i], w.truth[i] = tableAt(id(i), w.clocks[i]), map[uint32]Advertisement{}
			},
			"unreachable": func(t *rapid.T) { w.tables[host.Draw(t, "host")].Unreachable(id(host.Draw(t, "other"))) },
			"heard": func(t *rapid.T) {
				j := host.Draw(t, "other")
				w.tables[host.Draw(t, "host")].Heard(id(j), fmt.Sprintf("host-%d", j))
			},
			"clock": func(t *rapid.T) {
				c := w.clocks[host.Draw(t, "host")]
				c.t = c.t.Add(time.Duration(rapid.IntRange(-60, 60).Draw(t, "jump")) * time.Second)
			},
			"expire": func(t *rapid.T) { w.tables[host.Draw(t, "host")].Expire() },
			"": func(t *rapid.T) {
				for i, table := range w.tables {
					for v := range uint32(networks + 1) {
						if rapid.Bool().Draw(t, "follow") {
							w.follow(t, i, v)
						}
						for _, to := range table.View(v).Forwards {
							if to == vtep(i) {
								t.Fatalf("host %s forwards to itself", id(i))
							}
						}
					}
				}
			},
		})
		w.settle(t)
		for i, table := range w.tables {
			for v := uint32(1); v <= networks; v++ {
				got := table.View(v)
				got.Conflicts, got.MACs, got.Services, got.Served = nil, nil, nil, nil
				if diff := cmp.Diff(w.model(i, v), got, ips); diff != "" {
					t.Fatalf("host %s, VNI %d: want -, got +\n%s", id(i), v, diff)
				}
			}
		}
	})
}

// follow applies the incremental changes of a host, and compares the result with its full view.
func (w *world) follow(t *rapid.T, i int, vni uint32) {
	led := w.led[i][vni]
	if some, ok := w.tables[i].Changes(vni); ok {
		follow(led.Forwards, some.Forwards)
		follow(led.Neighbors, some.Neighbors)
	} else {
		v := w.tables[i].View(vni)
		led = View{Forwards: maps.Clone(v.Forwards), Neighbors: maps.Clone(v.Neighbors)}
		w.led[i][vni] = led
	}
	v := w.tables[i].View(vni)
	if diff := cmp.Diff(View{Forwards: v.Forwards, Neighbors: v.Neighbors}, led, ips); diff != "" {
		t.Fatalf("host %s follows VNI %d: want -, got +\n%s", id(i), vni, diff)
	}
}

func follow[K, V comparable](led, some map[K]V) {
	for k, v := range some {
		led[k] = v
		if v == *new(V) {
			delete(led, k)
		}
	}
}

func distinct(list []Endpoint) bool {
	seen := map[netip.Addr]bool{}
	for _, e := range list {
		seen[e.Addrs[0]] = true
	}
	return len(seen) == len(list)
}

// merge merges an advertisement into the table and reports whether it was new. A rejection fails the test.
func merge(t *testing.T, table *Table, p Advertisement, unreachable time.Duration) bool {
	t.Helper()
	fresh, err := table.Merge(Report{Advertisement: p, Unreachable: unreachable})
	if err != nil {
		t.Fatal(err)
	}
	return fresh
}

func (c *clock) pass(d time.Duration) { c.t = c.t.Add(d) }

// withVersion returns the advertisement with the given version.
func withVersion(p Advertisement, version uint64) Advertisement { p.Version = version; return p }

func TestTableKeepsUnreachableHostForGraceTime(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	table.Set(advertise(0, 1))
	table.Heard("b", "host-1")
	merge(t, table, withVersion(advertise(1, 1, Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: 5}), 1), 0)
	table.Dirty()

	table.Unreachable("b")
	c.pass(testGrace - 1)
	if got := table.Expire(); got != nil {
		t.Fatalf("removed %v before the grace time", got)
	}
	if got := table.View(1); got.Forwards[mac(1)] != vtep(1) || len(got.VTEPs) != 1 {
		t.Fatalf("an unreachable host lost its way: %v", got)
	}
	if diff := cmp.Diff([]uint32{1}, table.Dirty()); diff != "" {
		t.Fatal(diff) // the network must be dirty, because conflicts depend on which hosts are unreachable
	}
	// The later timestamp wins the address at once, and no conflict is reported.
	table.Heard("c", "host-2")
	merge(t, table, withVersion(advertise(2, 1, Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: 6}), 1), 0)
	got := table.View(1)
	if got.Forwards[mac(1)] != vtep(2) || len(got.Conflicts) != 0 {
		t.Fatalf("the later timestamp does not have it: %v", got)
	}
	table.Dirty()
	c.pass(1)
	if diff := cmp.Diff([]string{"host-1"}, table.Expire()); diff != "" {
		t.Fatal(diff)
	}
	if diff := cmp.Diff([]uint32{1}, table.Dirty()); diff != "" {
		t.Fatal(diff)
	}
	if got := table.View(1); !slices.Equal(got.VTEPs, []netip.Addr{vtep(2)}) {
		t.Fatalf("a removed host is still there: %v", got.VTEPs)
	}
	if table.Expire() != nil {
		t.Fatal("removed a host twice")
	}
}

func TestTableDoesNotExpireHostThatIsReachableAgain(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	table.Set(advertise(0, 1))
	table.Heard("b", "host-1")
	merge(t, table, withVersion(advertise(1, 1), 1), 0)
	table.Unreachable("b")
	c.pass(testGrace - 1)
	table.Heard("b", "host-1")
	c.pass(testGrace)
	if got := table.Expire(); got != nil || len(table.View(1).VTEPs) != 1 {
		t.Fatalf("removed %v, which is heard", got)
	}
}

// Another host's report of a third host's outage counts only if the reporter had contact with that host more recently.
func TestTableDatesOutageFromMostRecentContact(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	table.Set(advertise(0, 1))
	p := withVersion(advertise(1, 1), 1)
	if merge(t, table, p, testGrace) {
		t.Fatal("took over a host that was unreachable for the grace time")
	}
	if table.Knows("b") {
		t.Fatal("knows a host that it did not take over")
	}
	merge(t, table, p, testGrace-time.Minute)
	c.pass(30 * time.Second)
	// A slightly shorter outage is due to transit time, which must not accumulate.
	merge(t, table, p, testGrace-35*time.Second)
	merge(t, table, p, testGrace-time.Second) // a report of a longer outage is ignored: the most recent contact counts
	c.pass(30*time.Second - 1)
	if got := table.Expire(); got != nil {
		t.Fatalf("removed %v too early", got)
	}
	c.pass(1)
	if got := table.Expire(); len(got) != 1 {
		t.Fatal("a host that all believe unreachable was not removed")
	}
	merge(t, table, p, time.Minute)
	table.Heard("b", "host-1")
	table.Unreachable("b")
	c.pass(5 * time.Minute)
	merge(t, table, p, 0) // the reporting host can reach host b, but this host cannot
	c.pass(testGrace - 1)
	if got := table.Expire(); got != nil {
		t.Fatalf("removed %v, which another host has heard", got)
	}
}

// A stale advertisement from a third host does not restore a withdrawn network, before or after its host has expired.
func TestStaleAdvertisementDoesNotUndoWithdrawal(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	table.Set(advertise(0, 1))
	table.Heard("b", "host-1")
	stale := withVersion(advertise(1, 1), 1)
	merge(t, table, stale, 0)
	merge(t, table, Advertisement{Host: "b", Name: "host-1", VNI: 1, Version: 2, Gone: true}, 0)
	empty := func(when string) {
		t.Helper()
		if p, ok := table.Advertisement("b", 1); len(table.View(1).VTEPs) != 0 || ok && !p.Gone {
			t.Fatalf("%s: the network is back: %v", when, p)
		}
	}
	for _, unreachable := range []time.Duration{0, time.Minute, 2 * testGrace} {
		merge(t, table, stale, unreachable)
		empty("heard")
	}
	table.Unreachable("b")
	merge(t, table, stale, 0)
	empty("unreachable")
	c.pass(testGrace)
	table.Expire()
	merge(t, table, stale, testGrace)
	empty("removed")
}

func TestTableSupersedesOwnAdvertisementFromLostState(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	future := uint64(c.t.Add(time.Hour).UnixNano()) - 5
	old := withVersion(advertise(0, 1, Endpoint{MAC: mac(9), Timestamp: future + 5}), future)

	// First case: the host still has the network.
	table.Set(advertise(0, 1))
	<-table.Mine()
	merge(t, table, old, 0)
	own := table.Own()
	if len(own) != 1 || own[0].Version <= future || own[0].Gone || len(own[0].Endpoints) != 0 {
		t.Fatalf("was not outdone: %+v", own)
	}
	select {
	case <-table.Mine():
	default:
		t.Fatal("nobody sends what outdoes it")
	}
	if got := table.Timestamp(); got <= future+5 {
		t.Fatalf("timestamp %d is not later than one seen, %d", got, future+5)
	}
	again := own[0]
	merge(t, table, again, 0) // the current version is not superseded
	if diff := cmp.Diff(again, table.Own()[0], ips); diff != "" {
		t.Fatal(diff)
	}

	// Second case: the host no longer has the network.
	merge(t, table, withVersion(advertise(0, 2), future), 0)
	own = table.Own()
	if len(own) != 2 || own[1].VNI != 2 || !own[1].Gone || own[1].Version <= future {
		t.Fatalf("was not withdrawn: %+v", own)
	}
	// The withdrawal expires after the grace time.
	c.pass(testGrace)
	table.Expire()
	if own = table.Own(); len(own) != 1 || own[0].VNI != 1 {
		t.Fatalf("a network that is gone is kept for ever: %+v", own)
	}
}

func TestTableVersionsGrowWhenTheClockIsPutBack(t *testing.T) {
	c := newClock()
	table := tableAt("a", c)
	last := uint64(0)
	for i := range 10 {
		table.Set(advertise(0, 1, Endpoint{MAC: mac(i + 1)}))
		c.pass(-time.Hour / 11)
		table.Expire()
		if v := table.Own()[0].Version; v <= last {
			t.Fatalf("version %d after %d", v, last)
		} else {
			last = v
		}
	}
}

// All clocks were a year ahead and are corrected one by one. After the last correction, all advertisements are accepted
// again.
func TestTablesRecoverWhenClocksAreCorrectedOneByOne(t *testing.T) {
	const wrong = 365 * 24 * time.Hour
	var clocks []*clock
	var tables []*Table
	for i := range 3 {
		c := newClock()
		c.pass(wrong)
		clocks, tables = append(clocks, c), append(tables, tableAt(id(i), c))
	}
	talk := func() { // exchange reports as Gossip does
		for i, from := range tables {
			for j, to := range tables {
				if i == j {
					continue
				}
				to.Heard(id(i), "")
				own := from.Own()[0]
				if _, err := to.Merge(Report{Advertisement: own}); err != nil {
					continue
				}
				if held, _ := to.Advertisement(id(i), 1); held.Version > from.Own()[0].Version {
					_, _ = from.Merge(Report{Advertisement: Advertisement{Host: id(i), VNI: 1, Version: held.Version, Gone: true}})
				}
			}
		}
	}
	pass := func(d time.Duration) {
		for ; d > 0; d -= time.Second {
			for i, table := range tables {
				clocks[i].pass(time.Second)
				table.Expire()
			}
			talk()
		}
	}
	for i, table := range tables {
		table.Set(advertise(i, 1, Endpoint{MAC: mac(i), Addrs: []netip.Addr{addr(i)}, Timestamp: table.Timestamp()}))
	}
	pass(3 * time.Second)
	for _, c := range clocks {
		c.pass(-wrong)
		pass(90 * time.Second)
	}
	for i, table := range tables {
		own := table.Own()[0]
		own.Endpoints = append(own.Endpoints, Endpoint{MAC: mac(i + 10), Addrs: []netip.Addr{addr(i + 10)}, Timestamp: table.Timestamp()})
		table.Set(own)
	}
	pass(90 * time.Second)
	for i, table := range tables {
		if v := table.Own()[0].Version; v > Latest(clocks[i].now()) {
			t.Errorf("host %d says version %d, which all others refuse", i, v)
		}
		for j := range tables {
			if got := table.View(1).Forwards[mac(j+10)]; i != j && got != vtep(j) {
				t.Errorf("host %d sends what is for a new container of host %d to %v", i, j, got)
			}
		}
	}
}

func TestTableKeepsOnlyItsNetworks(t *testing.T) {
	table := tableAt("a", newClock())
	if merge(t, table, withVersion(advertise(1, 1), 1), 0) || len(table.Reports()) != 0 {
		t.Fatal("keeps an advertisement of a network that it does not have")
	}
	table.Set(advertise(0, 1))
	if !merge(t, table, withVersion(advertise(1, 1), 1), 0) || merge(t, table, withVersion(advertise(1, 1), 1), 0) {
		t.Fatal("an advertisement is fresh once")
	}
	table.Set(Advertisement{VNI: 1, Gone: true})
	if len(table.Reports()) != 1 || len(table.View(1).VTEPs) != 0 {
		t.Fatal("keeps advertisements of a network that is gone here")
	}
}

func TestViewReportsAddressAndSettingsConflicts(t *testing.T) {
	table := tableAt("a", newClock())
	own := advertise(0, 1, Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: 5})
	table.Set(own)
	for i := 1; i <= 4; i++ {
		table.Heard(id(i), fmt.Sprintf("host-%d", i))
	}
	merge(t, table, withVersion(advertise(1, 1, Endpoint{MAC: mac(2), Addrs: []netip.Addr{addr(1)}, Timestamp: 9}), 1), 0)
	p := advertise(2, 1, Endpoint{MAC: mac(3)})
	p.MTU = 9000
	merge(t, table, withVersion(p, 1), 0)
	p = advertise(3, 1, Endpoint{MAC: mac(4)})
	p.Subnets = []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}
	merge(t, table, withVersion(p, 1), 0)
	p = advertise(4, 1, Endpoint{MAC: mac(5)})
	p.Port = 8472
	merge(t, table, withVersion(p, 1), 0)
	const sameOptions = "create the network again on one of the hosts, with the options that it has on the other"
	want := View{
		VTEPs:     []netip.Addr{vtep(1), vtep(2)},
		Forwards:  map[datapath.MAC]netip.Addr{mac(2): vtep(1), mac(3): vtep(2)},
		Neighbors: map[netip.Addr]datapath.MAC{addr(1): mac(2)},
		MACs:      map[netip.Addr]datapath.MAC{addr(1): mac(2)},
		Services:  map[netip.Addr][]netip.Addr{},
		Served:    map[netip.Addr]bool{},
		Conflicts: []Conflict{
			{
				ID:     "10.0.0.1",
				Reason: "10.0.0.1 is claimed by host host-0 and by host host-1, and leads to the later claim, that of host-1",
				Remedy: "connect the container on host host-0 again, with another address",
			},
			{ID: id(2), Reason: "host host-2 has VNI 1 with another mtu 9000, and here 1450", Remedy: sameOptions},
			{ID: id(3), Reason: "host host-3 has VNI 1 with another subnet 10.9.0.0/16, and here 10.0.0.0/16", Remedy: sameOptions},
			{ID: id(4), Reason: "host host-4 has VNI 1 with another port 8472, and here 4789", Remedy: sameOptions},
		},
	}
	if diff := cmp.Diff(want, table.View(1), ips); diff != "" {
		t.Fatal(diff)
	}
	if name, ok := table.Holder(1, addr(1)); name != "host-1" || !ok {
		t.Fatalf("holder %q %v", name, ok)
	}
	table.Unreachable("b")
	if got := table.View(1).Conflicts; slices.ContainsFunc(got, func(c Conflict) bool { return strings.Contains(c.Reason, "claimed") }) {
		t.Fatalf("an unreachable host contests: %v", got)
	}
	if _, ok := table.Holder(1, addr(1)); ok {
		t.Fatal("an unreachable host holds an address")
	}
}

func TestTableDoesNotKeepTheCallersSlice(t *testing.T) {
	table := tableAt("a", newClock())
	list := []Endpoint{{MAC: mac(2)}, {MAC: mac(1)}}
	table.Set(advertise(0, 1, list...))
	if list[0].MAC != mac(2) {
		t.Fatal("Set sorts what it was given")
	}
	list[0].MAC = mac(7)
	if got := table.Own()[0].Endpoints; got[0].MAC != mac(1) || got[1].MAC != mac(2) {
		t.Fatalf("not sorted, or not its own: %v", got)
	}
}

// published80 returns endpoints that each have the given number of published ports.
func published80(endpoints, ports int) []Endpoint {
	list := make([]Endpoint, endpoints)
	for i := range list {
		list[i] = Endpoint{MAC: mac(i + 1), Ports: slices.Repeat([]Port{{Proto: datapath.TCP, Host: 80, To: 80}}, ports)}
	}
	return list
}

func TestMergeRejectsInvalidAdvertisements(t *testing.T) {
	many := make([]Endpoint, maxEndpoints+1)
	for i := range many {
		many[i].MAC = mac(i + 1)
	}
	late := uint64(newClock().t.Add(time.Hour).UnixNano()) + 1 // this timestamp is more than an hour ahead
	bad := map[string]func(*Advertisement){
		"no host":        func(p *Advertisement) { p.Host = "" },
		"long host":      func(p *Advertisement) { p.Host = strings.Repeat("x", 65) },
		"VNI 0":          func(p *Advertisement) { p.VNI = 0 },
		"VNI too high":   func(p *Advertisement) { p.VNI = 1 << 24 },
		"version":        func(p *Advertisement) { p.Version = late },
		"no VTEP":        func(p *Advertisement) { p.VTEP = netip.Addr{} },
		"VTEP multicast": func(p *Advertisement) { p.VTEP = netip.MustParseAddr("224.0.0.1") },
		"MTU":            func(p *Advertisement) { p.MTU = 1 << 16 },
		"subnets":        func(p *Advertisement) { p.Subnets = make([]netip.Prefix, maxSubnets+1) },
		"endpoints":      func(p *Advertisement) { p.Endpoints = many },
		"multicast MAC":  func(p *Advertisement) { p.Endpoints = []Endpoint{{MAC: datapath.MAC{1}}} },
		"no MAC":         func(p *Advertisement) { p.Endpoints = []Endpoint{{}} },
		"timestamp":      func(p *Advertisement) { p.Endpoints = []Endpoint{{MAC: mac(1), Timestamp: late}} },
		"address":        func(p *Advertisement) { p.Endpoints = []Endpoint{{MAC: mac(1), Addrs: []netip.Addr{{}}}} },
		"port": func(p *Advertisement) {
			p.Endpoints = []Endpoint{{MAC: mac(1), Ports: []Port{{Proto: datapath.TCP, Host: 80}}}}
		},
		"protocol": func(p *Advertisement) {
			p.Endpoints = []Endpoint{{MAC: mac(1), Ports: []Port{{Proto: 1, Host: 80, To: 80}}}}
		},
		"ports":           func(p *Advertisement) { p.Endpoints = published80(1, MostPorts+1) },
		"ports of all":    func(p *Advertisement) { p.Endpoints = published80(MostPublished/MostPorts+1, MostPorts) },
		"mapped address":  func(p *Advertisement) { p.VTEP = netip.MustParseAddr("::ffff:192.0.2.1") },
		"gone and future": func(p *Advertisement) { *p = Advertisement{Host: "b", VNI: 1, Gone: true, Version: math.MaxUint64} },
	}
	for _, name := range slices.Sorted(maps.Keys(bad)) {
		table := tableAt("a", newClock())
		table.Set(advertise(0, 1))
		p := advertise(1, 1)
		bad[name](&p)
		if fresh, err := table.Merge(Report{Advertisement: p}); err == nil || fresh {
			t.Errorf("%s: not refused", name)
		}
	}
}

func BenchmarkView(b *testing.B) {
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1))
	for i := 1; i <= 200; i++ {
		p := withVersion(advertise(0, 1), 1)
		p.Host, p.VTEP = fmt.Sprintf("host-%d", i), netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
		for j := range 20 {
			p.Endpoints = append(p.Endpoints, Endpoint{MAC: mac(i*32 + j), Addrs: []netip.Addr{addr(i*32 + j)}, Timestamp: 5})
		}
		if _, err := table.Merge(Report{Advertisement: p}); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		table.View(1)
	}
}

// A network's view is computed once after each change, however often it is requested.
func TestViewIsCachedUntilNextChange(t *testing.T) {
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1))
	table.Heard("b", "host-1")
	for i := range 3 {
		merge(t, table, withVersion(advertise(1, 1, Endpoint{MAC: mac(i)}), uint64(i+1)), 0)
		if v := table.View(1); !v.Forwards[mac(i)].IsValid() || len(v.Forwards) != 1 {
			t.Errorf("change %d: %v", i, v.Forwards)
		}
		if n := testing.AllocsPerRun(10, func() { table.View(1) }); n > 0 {
			t.Errorf("%v allocations for a view that was asked for before", n)
		}
	}
}

// A host whose tunnel address has the other IP family is reported, and does not block the entries for other hosts.
func TestViewReportsVTEPOfOtherIPFamily(t *testing.T) {
	table := tableAt("a", newClock())
	table.Set(advertise(0, 1, Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: 5}))
	table.Heard("b", "host-1")
	p := advertise(1, 1, Endpoint{MAC: mac(2), Addrs: []netip.Addr{addr(2)}, Timestamp: 5})
	p.VTEP = netip.MustParseAddr("2001:db8::1")
	merge(t, table, withVersion(p, 1), 0)
	v := table.View(1)
	if len(v.VTEPs)+len(v.Forwards) > 0 || len(v.Conflicts) != 1 || !strings.Contains(v.Conflicts[0].Reason, "2001:db8::1") {
		t.Errorf("%+v", v)
	}
}
