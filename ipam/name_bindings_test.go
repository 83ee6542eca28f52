package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"
	"pgregory.net/rapid"

	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// newFrozenHost returns a test host whose clock stands still.
func newFrozenHost(tb testing.TB) *testHost {
	tb.Helper()
	h := newTestHost(tb)
	h.clock = time.Unix(1_800_000_000, 0)
	h.now = func() time.Time { return h.clock }
	return h
}

// createPool creates a pool with options as the engine does, and returns its ID.
func (h *testHost) createPool(prefix string, options map[string]string) (string, error) {
	resp, err := h.RequestPool(h.tb.Context(), ipam.RequestPoolRequest{AddressSpace: "weft-local", Pool: prefix, Options: options})
	return resp.PoolID, err
}

// addressFor requests a container's address as engine 29 does.
func (h *testHost) addressFor(id, name, want string) string {
	h.tb.Helper()
	resp, err := h.RequestAddress(h.tb.Context(), ipam.RequestAddressRequest{
		PoolID: id, Address: want, Options: map[string]string{"com.docker.network.endpoint.name": name},
	})
	if err != nil {
		return "error: " + err.Error()
	}
	return resp.Address
}

func TestPoolOptionsAreValidated(t *testing.T) {
	h := newTestHost(t)
	for _, c := range []struct{ prefix, key, value, want string }{
		{"10.0.0.0/24", "reserve.web", "10.0.1.5", "not usable in subnet 10.0.0.0/24; choose one from 10.0.0.1 to 10.0.0.254"},
		{"10.0.0.0/24", "reserve.web", "10.0.0.255", "not usable in subnet"},
		{"10.0.0.0/24", "reserve.web", "02:00:00:00:00:01", "no address; write it as 192.168.1.20"},
		{"10.0.0.0/24", "reserve.web", "10.0.0.5,01:00:5e:00:00:01", ": not the MAC address of one interface"},
		{"10.0.0.0/24", "reserve.web", "10.0.0.5,10.0.0.6", "two addresses of subnet"},
		{"10.0.0.0/24", "reserve.web", "here", `"here": neither an address nor a MAC address`},
		{"10.0.0.0/24", "reserve.", "10.0.0.5", `"": not the name of a container`},
		{"", "reserve.web", "10.0.0.5", "no subnet given"},
		{"10.0.0.0/24", "quarantine", "60", "has no unit; write 60s"},
		{"10.0.0.0/24", "keep", "-1s", "not a duration; write it as"},
		{"10.0.0.0/24", "quarantin", "60s", `did you mean "quarantine"?`},
		{"10.0.0.0/24", "reserv.db", "10.0.0.5", `did you mean "reserve.NAME"?`},
		{"10.0.0.0/24", "reserve", "10.0.0.5", `did you mean "reserve.NAME"?`},
	} {
		_, err := h.createPool(c.prefix, map[string]string{c.key: c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.key) {
			t.Errorf("%s=%s: %v, want %q", c.key, c.value, err, c.want)
		}
	}
	_, err := h.createPool("10.0.0.0/24", map[string]string{"reserve.a": "10.0.0.5", "reserve.b": "10.0.0.5"})
	if err == nil || !strings.Contains(err.Error(), "10.0.0.5 is already reserved for a") {
		t.Error(err)
	}
	_, err = h.createPool("10.0.0.0/24", map[string]string{"space": "blue", "dhcp": "eth0"})
	if err == nil || !strings.Contains(err.Error(), "the server assigns the addresses of all hosts; leave space out") {
		t.Error(err)
	}
	// The engine sends both pools of a network the same options.
	both := map[string]string{"reserve.web": "fd00::5, 10.0.0.5,02:00:00:00:00:05"}
	for _, prefix := range []string{"10.0.0.0/24", "fd00::/64"} {
		id, err := h.createPool(prefix, both)
		if err != nil {
			t.Fatal(err)
		}
		if got := h.addressFor(id, "web", ""); !strings.Contains(got, "5/") {
			t.Errorf("in %s: %s", prefix, got)
		}
	}
	if mac, ok := h.MACOf("", netip.MustParsePrefix("fd00::/64"), netip.MustParseAddr("fd00::5")); !ok || mac != (options.MAC{2, 0, 0, 0, 0, 5}) {
		t.Errorf("its MAC: %v %v", mac, ok)
	}
}

// With the option quarantine, a released address is assigned again after that time. If no other address is left, the
// address released first is assigned earlier.
func TestQuarantineDelaysReuseUnlessPoolIsFull(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/29 quarantine=60s") // the usable addresses are .1 to .6
	for range 6 {
		h.do("addr " + id)
	}
	for _, a := range []string{"3", "1", "5"} {
		h.do("free " + id + " 10.1.0." + a)
		h.clock = h.clock.Add(20 * time.Second)
	}
	for _, want := range []string{"10.1.0.3/29", "10.1.0.1/29"} { // only the quarantine of 10.1.0.3 is over
		if got := h.do("addr " + id); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if got := h.do("addr " + id + " 10.1.0.5"); got != "10.1.0.5/29" {
		t.Errorf("asked for by hand, it rests no longer: %s", got)
	}
	if got := h.do("addr " + id); !strings.Contains(got, "no free address left in pool 10.1.0.0/29: 6 of 6") {
		t.Error(got)
	}
	if s := h.Status(t.Context()).Pools[0]; s.Resting != 0 || s.Used != 6 {
		t.Errorf("%+v", s)
	}
}

func TestNameKeepsAddressForConfiguredTime(t *testing.T) {
	for keep, want := range map[string]string{"": "10.1.0.2/24", "1h": "10.1.0.1/24", "0": "10.1.0.1/24"} {
		h := newFrozenHost(t)
		options := map[string]string{"keep": keep}
		if keep == "" {
			options = nil
		}
		id, err := h.createPool("10.1.0.0/24", options)
		if err != nil {
			t.Fatal(err)
		}
		h.addressFor(id, "web", "")
		h.do("free " + id + " 10.1.0.1")
		h.clock = h.clock.Add(2 * time.Hour)
		if got := h.addressFor(id, "other", ""); got != want {
			t.Errorf("keep=%s, after two hours another has %s, want %s", keep, got, want)
		}
		h.do("unpool " + id)
		if left, err := h.left(); err != nil || len(left) > 0 {
			t.Fatalf("left: %v %v", left, err)
		}
	}
}

func TestOldestUnusedNamesAreEvictedAtLimit(t *testing.T) {
	tiertest.OnlyAll(t, "writes 4,096 names; package allocator tests the limit without a disk")
	const maxBindings = 4096
	t.Parallel()
	h := newFrozenHost(t)
	id := h.do("pool local 10.0.0.0/8")
	use := func(name string) {
		a := h.addressFor(id, name, "")
		h.do("free " + id + " " + strings.TrimSuffix(a, "/8"))
	}
	for n := range 10 {
		use(fmt.Sprint("n", n))
		h.clock = h.clock.Add(time.Second)
	}
	const callers = 64 // the writes of concurrent callers share commits
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			for n := range maxBindings / callers {
				use(fmt.Sprintf("later-%d-%d", c, n))
			}
		})
	}
	wg.Wait()
	names := h.Status(t.Context()).Pools[0].Names
	if len(names) != maxBindings || slices.ContainsFunc(names, func(n poolstatus.Name) bool { return n.Name == "n9" }) {
		t.Errorf("%d names", len(names))
	}
	h.restart()
	if n := len(h.Status(t.Context()).Pools[0].Names); n != maxBindings {
		t.Errorf("%d names after a restart", n)
	}
}

// If a LAN device uses the address that is bound to a name, the name moves to another address. If the address is
// reserved, the request fails.
func TestLANConflictSkipsBoundButFailsReservedAddress(t *testing.T) {
	h := newTestHost(t)
	id, err := h.createPool("10.1.0.0/24", map[string]string{"reserve.db": "10.1.0.20"})
	if err != nil {
		t.Fatal(err)
	}
	h.addressFor(id, "web", "")
	h.do("free " + id + " 10.1.0.1")
	usedOnLAN := true
	h.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
		if usedOnLAN && (a.String() == "10.1.0.1" || a.String() == "10.1.0.20") {
			return fmt.Errorf("02:11:22:33:44:55 has it")
		}
		return nil
	}
	if got := h.addressFor(id, "web", ""); got != "10.1.0.2/24" {
		t.Errorf("%s, want the next one", got)
	}
	if got := h.addressFor(id, "db", ""); !strings.Contains(got, "02:11:22:33:44:55") {
		t.Errorf("%s, want the refusal", got)
	}
	usedOnLAN = false
	h.do("free " + id + " 10.1.0.2")
	for name, want := range map[string]string{"web": "10.1.0.2/24", "db": "10.1.0.20/24"} {
		if got := h.addressFor(id, name, ""); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestEngineWithoutContainerNamesIsLoggedOnce(t *testing.T) {
	h := newTestHost(t)
	id, err := h.createPool("10.1.0.0/24", map[string]string{"reserve.db": "10.1.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"10.1.0.2/24", "10.1.0.3/24"} {
		if got := h.do("addr " + id); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if got := h.do("addr " + id + " 10.1.0.1"); got != "10.1.0.1/24" {
		t.Error(got)
	}
	n := 0
	for _, e := range h.log.AllEntries() {
		if strings.Contains(e.Message, "does not say which container") {
			n++
		}
	}
	if n != 1 {
		t.Errorf("said %d times", n)
	}
}

// An engine that sends no names is also logged once for a DHCP pool, even if its per-container options are only for the
// server.
func TestEngineWithoutNamesIsLoggedOnceForDHCPPool(t *testing.T) {
	for key, value := range map[string]string{"reserve.db": "10.77.0.102", "hostname.db": "foo"} {
		l := newDHCPHost(t, map[string]string{key: value})
		l.do("addr " + leasedPool)
		said := func() (n int) {
			for _, e := range l.log.AllEntries() {
				if strings.Contains(e.Message, "does not say which container") {
					n++
				}
			}
			return n
		}
		if n := said(); n != 1 {
			t.Errorf("%s: said %d times", key, n)
		}
		if key == "reserve.db" { // a request for db's reserved address is attributed to db, also in the history
			if got := l.do("addr " + leasedPool + " " + value); got != value+"/24" {
				t.Error(got)
			}
			list, err := l.History(t.Context(), history.Query{Who: "db"})
			if err != nil || len(list) != 1 {
				t.Errorf("db had %v %v", list, err)
			}
		}
	}
}

// Stranded addresses (those without an endpoint) are freed by one command, or if a container would otherwise find no
// address, but not as long as the engine may still release them.
func TestStrandedAddressesAreFreedByCommandOrFullPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFrozenHost(t)
		id := h.do("pool local 10.1.0.0/29") // the usable addresses are .1 to .6
		h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
			return func(a netip.Addr) string { return map[string]string{"10.1.0.5": "endpoint e1"}[a.String()] }, true
		}
		h.do("gw " + id)
		for range 5 {
			h.do("addr " + id)
		}
		all := func(want string) {
			t.Helper()
			got, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true})
			if got != want || err != nil {
				t.Errorf("release --stranded: %s %v, want %s", got, err, want)
			}
		}
		h.clock = time.Now().Add(9 * time.Minute)
		full := "error: no free address left in pool 10.1.0.0/29: 6 of 6 are in use; remove a container, or create the network with a larger --subnet"
		if got := h.do("addr " + id); got != full {
			t.Error(got)
		}
		all("no address is stranded: all that were assigned more than ten minutes ago are in use")
		h.restart()
		h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
			return func(a netip.Addr) string { return map[string]string{"10.1.0.5": "endpoint e1"}[a.String()] }, true
		}
		h.clock = h.clock.Add(9 * time.Minute)
		if got := h.do("addr " + id); got != full {
			t.Errorf("nine minutes after a start: %s", got)
		}
		h.hold("10.1.0.0/29", localID)
		h.clock = h.clock.Add(2 * time.Minute)
		if got := h.do("addr " + id); got != "10.1.0.2/29" {
			t.Errorf("rather than none: %s", got)
		}
		h.clock = h.clock.Add(time.Minute)
		got, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true, Pool: netip.MustParsePrefix("10.9.0.0/29")})
		if err != nil || !strings.HasPrefix(got, "no address") {
			t.Error(got, err)
		}
		h.clock = time.Now().Add(12 * time.Minute)
		h.started = h.clock.Add(-time.Hour)
		all("free again: 10.1.0.2 10.1.0.3 10.1.0.4 10.1.0.6")
	})
}

// The address of a container on another host is skipped, even for a name that had it, and cannot be reserved.
func TestAddressUsedOnOtherHostIsSkipped(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	far := map[string]string{}
	h.networks.Elsewhere = func(netip.Prefix) func(netip.Addr) (string, bool) {
		return func(a netip.Addr) (string, bool) { host, ok := far[a.String()]; return host, ok }
	}
	for n := 1; n <= 100; n++ {
		if n != 7 {
			far[fmt.Sprint("10.1.0.", n)] = "beta"
		}
	}
	for _, want := range []string{"10.1.0.7/24", "10.1.0.101/24"} {
		if got := h.do("addr " + id); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if got := h.addressFor(id, "web", ""); got != "10.1.0.102/24" {
		t.Error(got)
	}
	h.do("free " + id + " 10.1.0.102")
	h.do("free " + id + " 10.1.0.101")
	far["10.1.0.102"], far["10.1.0.101"] = "beta", "beta"
	if got := h.addressFor(id, "web", ""); got != "10.1.0.103/24" {
		t.Errorf("of what web had, which is elsewhere: %s", got)
	}
	if got := h.do("addr " + id); got != "10.1.0.104/24" {
		t.Errorf("just given back, and elsewhere: %s", got)
	}
	h.do("free " + id + " 10.1.0.7")
	h.do("free " + id + " 10.1.0.104")
	far["10.1.0.7"] = "beta"
	h.do("addr " + id + " 10.1.0.101")
	delete(far, "10.1.0.8")
	if got := h.do("addr " + id); got != "10.1.0.104/24" {
		t.Errorf("the lowest of two given back is elsewhere: %s", got)
	}
	_, err := h.Execute(t.Context(), Order{Do: "reserve", Address: netip.MustParseAddr("10.1.0.9"), Name: "db"})
	if err == nil || err.Error() != "address 10.1.0.9 of pool 10.1.0.0/24 is held by host beta; choose another, or remove that container first" {
		t.Error(err)
	}
}

func TestFullPoolErrorCountsAddressesOfOtherHosts(t *testing.T) {
	h := newFrozenHost(t)
	h.networks.Elsewhere = func(netip.Prefix) func(netip.Addr) (string, bool) {
		return func(a netip.Addr) (string, bool) { return "beta", a.As4()[3] != 3 && a.As4()[3] != 9 }
	}
	for pool, want := range map[string]string{
		"10.1.0.0/29": "1 of 6 are in use, and 5 on other hosts; remove a container",
		"10.2.0.0/28 sub 10.2.0.8/29": "no free address left in 10.2.0.8/29 of pool 10.2.0.0/28: " +
			"all 7 are in use, 6 of them on other hosts; remove a container",
	} {
		id := h.do("pool local " + pool)
		if got := h.do("addr " + id); strings.HasPrefix(got, "error") {
			t.Errorf("%s: %s", pool, got)
		}
		if got := h.do("addr " + id); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", pool, got, want)
		}
	}
}

func TestReserveNamesCurrentHolderOfAddress(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string {
			return map[string]string{"10.1.0.1": "the gateway", "10.1.0.2": "endpoint e1", "10.1.0.3": "auxiliary address nas"}[a.String()]
		}, true
	}
	h.networks.Auxiliary = func(netip.Prefix) map[netip.Addr]bool {
		return map[netip.Addr]bool{netip.MustParseAddr("10.1.0.3"): true}
	}
	h.do("gw " + id)
	for _, a := range []string{"2", "3", "4"} {
		h.do("addr " + id + " 10.1.0." + a)
	}
	h.addressFor(id, "web", "10.1.0.5")
	for a, want := range map[string]string{
		"10.1.0.1": "is the gateway of its network; choose another",
		"10.1.0.2": "is reserved for db; endpoint e1 has it now: if that is another container, remove it (docker network inspect shows which it is)",
		"10.1.0.3": "is auxiliary address nas of its network; choose another",
		"10.1.0.4": "is reserved for db; a container has it now",
		"10.1.0.5": "is in use by web; remove that container first",
		"10.1.0.6": "is reserved for db<nil>",
	} {
		got, err := h.Execute(t.Context(), Order{Do: "reserve", Address: netip.MustParseAddr(a), Name: "db"})
		if text := fmt.Sprint(got, err); !strings.Contains(text, want) {
			t.Errorf("%s: %s, want %s", a, text, want)
		}
	}
}

// Addresses that were assigned over ten minutes ago and have no endpoint are listed as stranded.
func TestStrandedAddressesAreListedAndReleasable(t *testing.T) {
	h := newTestHost(t)
	h.hold("10.1.0.0/28", localID)
	id := h.do("pool local 10.1.0.0/28")
	h.do("gw " + id)
	h.do("addr " + id)
	h.do("addr " + id)
	free := h.do("pool local 10.2.0.0/24")
	h.do("addr " + free)
	h.networks.Used = func(p netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string { return map[string]string{"10.1.0.2": "endpoint e1"}[a.String()] }, p.Addr().String() == "10.1.0.0"
	}
	if s := h.Status(t.Context()).Pools; s[0].Stranded != nil || s[1].Stranded != nil {
		t.Errorf("too early: %+v", s)
	}
	h.now = func() time.Time { return time.Now().Add(11 * time.Minute) }
	if s := h.Status(t.Context()).Pools; len(s[0].Stranded) != 1 || s[0].Stranded[0].String() != "10.1.0.3" || s[1].Stranded != nil {
		t.Errorf("%+v", s)
	}
	execute := func(force bool, address, part string) {
		t.Helper()
		got, err := h.Execute(t.Context(), Order{Do: "release", Address: netip.MustParseAddr(address), Force: force})
		if text := fmt.Sprint(got, err); !strings.Contains(text, part) {
			t.Errorf("release %s: %s, want %q", address, text, part)
		}
	}
	execute(true, "10.1.0.2", ": endpoint e1 has it; disconnect its container")
	execute(false, "10.1.0.3", "is free")
	execute(false, "10.1.0.3", "is not taken")
	execute(false, "10.2.0.1", "another driver's network")
	execute(true, "10.2.0.1", "is free")
	execute(true, "10.3.0.1", "in no pool")
	for range 11 {
		h.do("addr " + id)
	}
	if w := h.Status(t.Context()).Pools[0].Warning; !strings.Contains(w, "13 of 14 addresses are in use") {
		t.Error(w)
	}
}

// The process crashes between any two writes of random calls. Addresses that were granted to the engine stay assigned.
// An address whose request was in flight is freed if no endpoint is created for it.
func TestAddressesAreNeitherLostNorLeakedInCrashes(t *testing.T) {
	cut := map[bool]int{} // the number of interrupted writes, by whether they had reached the disk
	checkProperty(t, func(r *rapid.T) {
		h := newFrozenHost(t)
		var f *faulty
		h.wrap = func(x recordStore) recordStore {
			f = &faulty{recordStore: x, at: -1, mode: "crash before"}
			return f
		}
		h.restart()
		id, err := h.createPool("10.1.0.0/29", map[string]string{"reserve.r": "10.1.0.5"})
		if err != nil {
			r.Fatal(err)
		}
		h.hold("10.1.0.0/29", localID)
		live := map[string]string{} // the engine's addresses, and their containers
		name := rapid.SampledFrom([]string{"", "a", "b", "r"})
		// doing runs a call, and may crash the process at one of its writes.
		doing := func(r *rapid.T, do func() string) (answer string, died bool) {
			f.mu.Lock()
			f.mode = rapid.SampledFrom([]string{"crash before", "crash after"}).Draw(r, "mode")
			f.n, f.at = 0, rapid.IntRange(-3, 3).Draw(r, "write")
			f.mu.Unlock()
			answer = do()
			if died = f.dead; died {
				cut[f.mode == "crash after"]++
				h.restart()
			}
			f.at = -1
			return answer, died
		}
		look := func(r *rapid.T) {
			h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
				return func(a netip.Addr) string { return live[a.String()] }, true
			}
			h.drainCleanups(t.Context())
			h.clock = h.clock.Add(awaitTime)
			h.releaseOverdue(t.Context())
			h.releaseOverdue(t.Context())
			if n := h.Status(t.Context()).Pools[0].Used; n != uint64(len(live)) {
				r.Fatalf("%d used, the engine has %v", n, live)
			}
		}
		r.Repeat(map[string]func(*rapid.T){
			"look": look,
			"request": func(r *rapid.T) {
				who := name.Draw(r, "name")
				want := rapid.SampledFrom([]string{"", "", "10.1.0.2", "10.1.0.5"}).Draw(r, "want")
				got, died := doing(r, func() string { return h.addressFor(id, who, want) })
				if strings.HasPrefix(got, "error") {
					if !died && want == "" && len(live) < 4 && !strings.Contains(got, "no free address") {
						r.Fatal(got)
					}
					return
				}
				a, err := netip.ParsePrefix(got)
				if err != nil || a.Bits() != 29 || !netip.MustParsePrefix("10.1.0.0/29").Contains(a.Addr()) {
					r.Fatalf("%s is not of the pool", got)
				}
				if have, ok := live[a.Addr().String()]; ok {
					r.Fatalf("%s for %q, and %q has it", got, who, have)
				}
				if got == "10.1.0.5/29" && who != "r" && who != "" {
					r.Fatalf("%s for %q", got, who)
				}
				live[a.Addr().String()] = "endpoint " + who
			},
			"release": func(r *rapid.T) {
				if len(live) == 0 {
					return
				}
				var have []string
				for a := range live {
					have = append(have, a)
				}
				slices.Sort(have)
				a := rapid.SampledFrom(have).Draw(r, "address")
				doing(r, func() string { return h.do("free " + id + " " + a) })
				delete(live, a) // the engine never repeats a release
			},
			"restart": func(*rapid.T) { h.restart() },
			"": func(r *rapid.T) {
				p := h.pool(space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/29")})
				for a := range live {
					if !p.Taken(netip.MustParseAddr(a)) {
						r.Fatalf("%s is lost", a)
					}
				}
			},
		})
		look(r)
		h.do("unpool " + id)
		if left, err := h.left(); err != nil || len(left) > 0 {
			r.Fatalf("left: %v %v", left, err)
		}
		if err := h.bolt.Close(); err != nil {
			r.Fatal(err)
		}
	})
	if cut[false] == 0 || cut[true] == 0 {
		t.Errorf("cut writes, by whether they had reached the disk: %v", cut)
	}
}

// If another container got a name's address and the binding's record could not be deleted, the name has no address
// after a restart.
func TestLoadDropsBindingWhoseAddressWasReassigned(t *testing.T) {
	h := newFrozenHost(t)
	var f *faulty
	h.wrap = func(r recordStore) recordStore {
		f = &faulty{recordStore: r, at: -1, mode: "fail"}
		return f
	}
	h.restart()
	id := h.do("pool local 10.1.0.0/30") // the usable addresses are .1 and .2
	h.addressFor(id, "web", "")
	h.do("free " + id + " 10.1.0.1")
	h.addressFor(id, "db", "")
	f.n, f.at = 0, 0 // fail the deletion of web's binding
	if got := h.addressFor(id, "zoe", ""); got != "10.1.0.1/30" {
		t.Fatal(got)
	}
	f.at = -1
	key := namePrefix + space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/30")}.String() + "/web"
	if left, err := h.bolt.List(t.Context(), key); err != nil || len(left) != 1 {
		t.Fatalf("the record of web: %v %v", left, err)
	}
	h.restart()
	if left, err := h.bolt.List(t.Context(), key); err != nil || len(left) > 0 {
		t.Errorf("the record of web after a restart: %v %v", left, err)
	}
	h.do("free " + id + " 10.1.0.1")
	if got := h.addressFor(id, "zoe", ""); got != "10.1.0.1/30" {
		t.Errorf("zoe: %s", got)
	}
	if got := h.addressFor(id, "web", ""); !strings.Contains(got, "no free address left") {
		t.Errorf("web: %s", got)
	}
}

// If a binding's record is deleted late and the name has an address again by then, the record is rewritten.
func TestLateDeletionDoesNotLoseNewBinding(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	p := h.pool(space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/24")})
	h.addressFor(id, "web", "")
	h.forgetNames(t.Context(), p, []allocator.Binding{{Name: "web"}})
	h.restart()
	if s := h.Status(t.Context()).Pools[0].Names; len(s) != 1 || s[0].Address.String() != "10.1.0.1" {
		t.Errorf("%+v", s)
	}
}

func TestOnlyOneConcurrentReservationSucceeds(t *testing.T) {
	h := newTestHost(t)
	h.do("pool local 10.1.0.0/24")
	var wg sync.WaitGroup
	done := make([]error, 20)
	for n := range done {
		wg.Go(func() {
			_, done[n] = h.Execute(t.Context(), Order{Do: "reserve", Name: fmt.Sprint("n", n), Address: netip.MustParseAddr("10.1.0.9")})
		})
	}
	wg.Wait()
	for range 2 {
		names := h.Status(t.Context()).Pools[0].Names
		if len(names) != 1 || names[0].Name != fmt.Sprint("n", slices.Index(done, nil)) {
			t.Errorf("%+v, errors %v", names, done)
		}
		h.restart()
	}
}

// Until the engine has sent a container name, the output of `weft address reserve` says what to do on engines without
// names.
func TestReserveAdvisesIPFlagUntilEngineSendsNames(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	order := Order{Do: "reserve", Name: "db", Address: netip.MustParseAddr("10.1.0.9")}
	const hint = "reserved for db; before Docker 29, start it with --ip 10.1.0.9, too (needs a network with --subnet)"
	if got, err := h.Execute(t.Context(), order); err != nil || !strings.HasSuffix(got, hint) {
		t.Error(got, err)
	}
	h.addressFor(id, "web", "")
	if got, err := h.Execute(t.Context(), order); err != nil || !strings.HasSuffix(got, "reserved for db") {
		t.Error(got, err)
	}
}
