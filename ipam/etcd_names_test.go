package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/space"
)

// names formats the names that status shows for the first pool: NAME ADDRESS, and HOST if another
// host has it, or - if nobody has.
func (h *testHost) names() string {
	var all []string
	for _, n := range h.Status(h.tb.Context()).Pools[0].Names {
		s := n.Name + " " + n.Address.String()
		if n.Host != "" {
			s += " " + n.Host
		}
		if !n.Held {
			s += " -"
		}
		all = append(all, s)
	}
	return strings.Join(all, ", ")
}

// usedByAll returns the number of taken addresses in the first pool.
func (h *testHost) usedByAll() string {
	return strconv.FormatUint(h.Status(h.tb.Context()).Pools[0].UsedByAll, 10)
}

// knowsNames waits until a host knows exactly these names.
func (h *testHost) knowsNames(want string) {
	h.tb.Helper()
	waittest.For(h.tb, h.name+" knows the names", func() error {
		if got := h.names(); got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}

// catchUp waits until a host without a pool has received all events so far. Otherwise, in a pool that it joins, late
// events would quarantine an address that was released earlier. Events arrive in order, so catchUp waits for a new
// event that beta causes.
func catchUp(t *testing.T, all []*testHost, h *testHost) {
	t.Helper()
	long := strings.NewReplacer("HOST", h.name, "RED", "space=red,10.45.0.0/24")
	expect(t, all, long.Replace(`
		HOST: pool local 10.45.0.0/24 space=red -> RED
		beta: pool local 10.45.0.0/24 space=red -> RED
		beta: addr RED -> 10.45.0.1/24`))
	waittest.Until(t, h.name+" has all events", func() bool { return h.usedByAll() == "1" })
	expect(t, all, long.Replace(`
		beta: unpool RED -> ok
		HOST: unpool RED -> ok`))
}

func TestSharedSpaceKeepsNameBindingsAcrossHosts(t *testing.T) {
	t.Parallel()
	scripts := map[string]string{
		"from host to host": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: addr BLUE for /web -> 10.44.0.2/16
			beta: knows db 10.44.0.1 alpha, web 10.44.0.2 alpha
			alpha: free BLUE 10.44.0.1 -> ok
			beta: addr BLUE for db -> 10.44.0.1/16
			alpha: addr BLUE 10.44.0.1 -> error: …is held by host beta…
			alpha: knows db 10.44.0.1 beta, web 10.44.0.2
			alpha: addr BLUE for db -> 10.44.0.3/16
			beta: free BLUE 10.44.0.1 -> ok
			alpha: free BLUE 10.44.0.3 -> ok
			alpha: free BLUE 10.44.0.2 -> ok
			gamma: catches up
			gamma: pool local 10.44.0.0/16 space=blue -> BLUE
			gamma: knows db 10.44.0.1 -, web 10.44.0.2 -
			gamma: addr BLUE -> 10.44.0.3/16
			gamma: addr BLUE for other -> 10.44.0.4/16
			gamma: addr BLUE for db -> 10.44.0.1/16
			gamma: free BLUE 10.44.0.1 -> ok
			alpha: restart
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: restart
			beta: knows db 10.44.0.1 alpha, other 10.44.0.4 gamma, web 10.44.0.2 -
			beta: restart
			beta: addr BLUE for web -> 10.44.0.2/16
			alpha: unpool BLUE -> ok
			beta: free BLUE 10.44.0.2 -> ok
			beta: unpool BLUE -> ok
			gamma: addr BLUE for web -> 10.44.0.2/16
			gamma: unpool BLUE -> ok`,
		"another address by hand": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: free BLUE 10.44.0.1 -> ok
			beta: knows db 10.44.0.1 -
			beta: addr BLUE 10.44.0.9 for db -> 10.44.0.9/16
			alpha: knows db 10.44.0.9 beta
			gamma: catches up
			gamma: pool local 10.44.0.0/16 space=blue -> BLUE
			gamma: addr BLUE -> 10.44.0.1/16
			gamma: unpool BLUE -> ok
			alpha: addr BLUE 10.44.0.1 for web -> 10.44.0.1/16
			beta: free BLUE 10.44.0.9 -> ok
			alpha: free BLUE 10.44.0.1 -> ok
			beta: knows db 10.44.0.9 -, web 10.44.0.1 -
			beta: addr BLUE 10.44.0.1 -> 10.44.0.1/16
			alpha: knows db 10.44.0.9 -
			alpha: forget blue db -> nothing is kept for db in pool 10.44.0.0/16 any more
			beta: knows 
			alpha: addr BLUE for db -> 10.44.0.2/16
			beta: knows db 10.44.0.2 alpha
			beta: forget blue 10.44.0.2 -> nothing is kept for db in pool 10.44.0.0/16 any more
			alpha: knows 
			alpha: free BLUE 10.44.0.2 -> ok
			beta: knows 
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok`,
		"reserved": `
			alpha: pool local 10.44.0.0/16 space=blue reserve.db=10.44.0.1,02:00:00:00:00:01 quarantine=0 -> BLUE
			beta: pool local 10.44.0.0/16 space=blue reserve.db=10.44.0.9 -> error: subnet 10.44.0.0/16 in space blue: host alpha has it with quarantine=0, reserve.db=10.44.0.1,02:00:00:00:00:01, but here it has reserve.db=10.44.0.9; set the same --ipam-opt on every host, or only on the first
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: addr BLUE -> 10.44.0.2/16
			beta: addr BLUE 10.44.0.1 for web -> error: address 10.44.0.1 of pool 10.44.0.0/16 is reserved for db…
			beta: addr BLUE for db -> 10.44.0.1/16
			alpha: knows db 10.44.0.1 beta
			alpha: addr BLUE for db -> 10.44.0.3/16
			beta: free BLUE 10.44.0.1 -> ok
			alpha: free BLUE 10.44.0.3 -> ok
			alpha: addr BLUE for db -> 10.44.0.1/16
			beta: knows db 10.44.0.1 alpha
			beta: addr BLUE for web -> 10.44.0.3/16
			beta: free BLUE 10.44.0.3 -> ok
			beta: reserve blue 10.44.0.3 mail -> address 10.44.0.3 of pool 10.44.0.0/16 is reserved for mail
			alpha: knows db 10.44.0.1, mail 10.44.0.3 -
			alpha: reserve blue 10.44.0.3 web -> error: …is reserved for mail; …
			alpha: reserve blue 10.44.0.1 mail -> error: …is reserved for db…
			alpha: addr BLUE for web -> 10.44.0.4/16
			alpha: restart
			alpha: addr BLUE for mail -> 10.44.0.3/16
			alpha: free BLUE 10.44.0.3 -> ok
			gamma: pool local 10.44.0.0/16 space=blue -> BLUE
			gamma: addr BLUE for mail -> 10.44.0.3/16
			gamma: forget blue db -> error: db: reserved in pool 10.44.0.0/16 by the network's option reserve.db…
			gamma: forget blue mail -> nothing is kept for mail in pool 10.44.0.0/16 any more
			alpha: knows db 10.44.0.1, web 10.44.0.4
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok
			gamma: unpool BLUE -> ok
			gamma: catches up
			gamma: pool local 10.44.0.0/16 space=blue -> BLUE
			gamma: addr BLUE for db -> 10.44.0.1/16
			gamma: unpool BLUE -> ok`,
		"a pool that is full": `
			alpha: pool local 10.44.0.0/29 space=blue -> P29
			beta: pool local 10.44.0.0/29 space=blue -> P29
			alpha: addr P29 for a -> 10.44.0.1/29
			alpha: addr P29 for b -> 10.44.0.2/29
			alpha: addr P29 for c -> 10.44.0.3/29
			alpha: free P29 10.44.0.2 -> ok
			beta: knows a 10.44.0.1 alpha, b 10.44.0.2 -, c 10.44.0.3 alpha
			alpha: free P29 10.44.0.1 -> ok
			beta: knows a 10.44.0.1 -, b 10.44.0.2 -, c 10.44.0.3 alpha
			beta: addr P29 -> 10.44.0.4/29
			beta: addr P29 -> 10.44.0.5/29
			beta: addr P29 -> 10.44.0.6/29
			beta: addr P29 -> 10.44.0.2/29
			beta: addr P29 for a -> 10.44.0.1/29
			beta: addr P29 for b -> error: no free address left…
			alpha: unpool P29 -> ok
			beta: unpool P29 -> ok`,
		"IPv6": `
			alpha: pool local fd44::/64 space=blue reserve.web=10.44.0.9,fd44::9 -> P6
			beta: pool local fd44::/64 space=blue -> P6
			alpha: addr P6 for db -> fd44::1/64
			beta: knows db fd44::1 alpha, web fd44::9 -
			alpha: free P6 fd44::1 -> ok
			beta: addr P6 for db -> fd44::1/64
			beta: addr P6 for web -> fd44::9/64
			alpha: unpool P6 -> ok
			beta: unpool P6 -> ok`,
		"for a time, or not at all": `
			alpha: pool local 10.44.0.0/16 space=blue keep=0 -> BLUE
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: addr BLUE for db -> 10.44.0.1/16
			beta: free BLUE 10.44.0.1 -> ok
			beta: knows 
			beta: unpool BLUE -> ok
			alpha: unpool BLUE -> ok
			alpha: catches up
			alpha: pool local 10.44.0.0/16 space=blue keep=200ms -> BLUE
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: free BLUE 10.44.0.1 -> ok
			beta: knows 
			alpha: knows 
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok`,
		"rest after use": `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE -> 10.44.0.1/16
			beta: sees 1
			alpha: free BLUE 10.44.0.1 -> ok
			beta: sees 0
			beta: addr BLUE -> 10.44.0.2/16
			alpha: addr BLUE 10.44.0.1 -> 10.44.0.1/16
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok`,
	}
	onBothStores(t, scripts, func(t *testing.T, all []*testHost, script string) {
		t.Helper()
		for line := range strings.SplitSeq(script, "\n") {
			who, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
			at := slices.IndexFunc(all, func(h *testHost) bool { return h.name == who })
			if names, ok := strings.CutPrefix(rest, "knows"); ok {
				all[at].knowsNames(strings.TrimSpace(names))
			} else if n, ok := strings.CutPrefix(rest, "sees "); ok {
				waittest.Until(t, line, func() bool { return n == all[at].usedByAll() })
			} else if rest == "catches up" {
				catchUp(t, all, all[at])
			} else if rest != "" {
				expect(t, all, strings.NewReplacer("P29", "space=blue,10.44.0.0/29", "P6", "space=blue,fd44::/64").Replace(line))
			}
		}
	})
}

func TestSharedStrandedAddressesAreListedAndReleased(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: addr BLUE -> 10.44.0.1/16
		alpha: addr BLUE for db -> 10.44.0.2/16
		beta: addr BLUE -> 10.44.0.3/16`)
	alpha := all[0]
	alpha.restart()
	all[1].knowsNames("db 10.44.0.2 alpha")
	expect(t, all, `alpha: addr BLUE -> 10.44.0.4/16`)
	alpha.hold("10.44.0.0/16", localID)
	alpha.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string { return map[string]string{"10.44.0.1": "endpoint e1"}[a.String()] }, true
	}
	if s := alpha.Status(t.Context()).Pools[0].Stranded; s != nil {
		t.Errorf("too early: %v", s)
	}
	alpha.stop() // the loops would race with the change of the clock below
	alpha.stop = func() {}
	alpha.now = func() time.Time { return time.Now().Add(11 * time.Minute) }
	if s := fmt.Sprint(alpha.Status(t.Context()).Pools[0].Stranded); s != "[10.44.0.2 10.44.0.4]" {
		t.Errorf("stranded: %s", s)
	}
	expect(t, all, `
		alpha: release blue 10.44.0.1 -> error: …endpoint e1 has it…
		alpha: release blue 10.44.0.2 -> address 10.44.0.2 of pool 10.44.0.0/16 is free
		beta: addr BLUE for db -> 10.44.0.2/16`)
}

// A host that has not yet seen the release of a name's address reads the claim from etcd.
func TestStaleHostRereadsClaimOfNamedAddress(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: pool local 10.44.0.0/16 space=blue reserve.web=10.44.0.9 -> error: …host alpha has it with no options…
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: addr BLUE for db -> 10.44.0.1/16
		alpha: reserve blue 10.44.0.9 web -> address 10.44.0.9…
		alpha: addr BLUE for web -> 10.44.0.9/16`)
	all[1].knowsNames("db 10.44.0.1 alpha, web 10.44.0.9 alpha")
	all[1].stop() // beta receives no more events
	all[1].stop = func() {}
	expect(t, all, `
		alpha: free BLUE 10.44.0.1 -> ok
		alpha: free BLUE 10.44.0.9 -> ok
		beta: addr BLUE for db -> 10.44.0.1/16
		beta: addr BLUE for web -> 10.44.0.9/16
		alpha: addr BLUE for db -> 10.44.0.2/16
		alpha: addr BLUE for web -> 10.44.0.3/16
		beta: free BLUE 10.44.0.1 -> ok`)
}

// etcd reports a host's claim only after the host has released the address.
func TestOwnClaimEventAfterReleaseIsIgnored(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 1)
	alpha := all[0]
	expect(t, all, `alpha: pool local 10.44.0.0/16 space=blue -> BLUE`)
	alpha.stop() // alpha receives only the events that this test injects
	alpha.stop = func() {}
	expect(t, all, `alpha: addr BLUE for web -> 10.44.0.1/16`)
	claim, err := alpha.shared.Get(t.Context(), "space/blue/addr/10.44.0.0/16/10.44.0.1")
	if err != nil {
		t.Fatal(err)
	}
	expect(t, all, `alpha: free BLUE 10.44.0.1 -> ok`)
	for _, p := range alpha.poolsWhere(space.Pool.Shared) {
		if err := alpha.relist(t.Context(), p); err != nil { // a host also rereads the claims when its pool looks full
			t.Fatal(err)
		}
	}
	alpha.event(store.Event{Record: claim})
	expect(t, all, `alpha: reserve blue 10.44.0.1 mail -> address 10.44.0.1 of pool 10.44.0.0/16 is reserved for mail`)
}

// The host dies after it has recorded a reservation, and before it has removed the address from the name that keeps it.
func TestSharedReservationSurvivesCrashHalfway(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	s := &faultyCluster{cluster: openEtcd(t, c.Endpoints, ""), at: -1}
	all := []*testHost{newHost(t, "alpha", s), newHost(t, "beta", openEtcd(t, c.Endpoints, ""))}
	alpha := all[0]
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: addr BLUE for db -> 10.44.0.1/16
		alpha: free BLUE 10.44.0.1 -> ok`)
	alpha.knowsNames("db 10.44.0.1 -") // the binding must exist before it can be removed
	s.mu.Lock()
	s.mode, s.at = "crash before", s.n.Load()+1 // crash at the write that follows the write of the pool table
	s.mu.Unlock()
	alpha.do("reserve blue 10.44.0.1 web")
	waittest.Until(t, "the host is dead", s.died)
	s.clearFaults()
	alpha.restart()
	expect(t, all, `
		alpha: addr BLUE for db -> 10.44.0.2/16
		alpha: addr BLUE -> 10.44.0.3/16
		alpha: addr BLUE for web -> 10.44.0.1/16
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: free BLUE 10.44.0.1 -> ok
		beta: addr BLUE for web -> 10.44.0.1/16
		alpha: unpool BLUE -> ok
		beta: unpool BLUE -> ok`)
	nothingLeft(t, all)
}

// nothingLeft checks that nothing is left in etcd and on the hosts' disks.
func nothingLeft(t *testing.T, all []*testHost) {
	t.Helper()
	if left := inEtcd(t, all[0].shared); len(left) > 0 {
		t.Errorf("left in etcd: %v", left)
	}
	for _, h := range all {
		if left, err := h.left(); err != nil || len(left) > 0 {
			t.Errorf("left on %s: %v, %v", h.name, left, err)
		}
	}
}

// The last address of a pool is bound to a name, and the deletion of that binding is lost on its way to etcd.
func TestFullSharedPoolReusesBoundAddressAfterLostDeletion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		faults := &faultyCluster{cluster: newMemoryCluster(), at: -1}
		all := []*testHost{newHost(t, "alpha", faults)}
		expect(t, all, `
			alpha: pool local 10.44.0.0/30 space=blue -> space=blue,10.44.0.0/30
			alpha: gw space=blue,10.44.0.0/30 -> 10.44.0.1/30
			alpha: addr space=blue,10.44.0.0/30 for db -> 10.44.0.2/30
			alpha: free space=blue,10.44.0.0/30 10.44.0.2 -> ok`)
		synctest.Wait() // until the event of the release has arrived
		faults.failNext("uncertain before")
		expect(t, all, `alpha: addr space=blue,10.44.0.0/30 for web -> 10.44.0.2/30`)
		all[0].knowsNames("web 10.44.0.2")
	})
}

// The deletion of a binding is repeated while its outcome is unknown, but not for longer than a request may take.
func TestDeletionOfBindingEndsIfEtcdNeverConfirmsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		faults := &faultyCluster{cluster: newMemoryCluster(), at: -1}
		h := newHost(t, "alpha", faults)
		expect(t, []*testHost{h}, `
			alpha: pool local 10.44.0.0/30 space=blue -> space=blue,10.44.0.0/30
			alpha: gw space=blue,10.44.0.0/30 -> 10.44.0.1/30
			alpha: addr space=blue,10.44.0.0/30 for db -> 10.44.0.2/30
			alpha: free space=blue,10.44.0.0/30 10.44.0.2 -> ok`)
		synctest.Wait() // until the event of the release has arrived
		p := h.poolsWhere(space.Pool.Shared)[0]
		p.mu.Lock()
		binding := p.Named("db")
		p.mu.Unlock()

		faults.failNext("late")
		ctx, cancel := context.WithTimeout(t.Context(), 10*h.sharedTime)
		defer cancel()
		begun := time.Now()
		err := h.dropName(ctx, p, binding)
		if took := time.Since(begun); err == nil || took != h.sharedTime {
			t.Errorf("got %v after %v, want an error after %v", err, took, h.sharedTime)
		}
	})
}
