package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

var errDisk = errors.New("no space left on device")

// These are the key prefixes of stored records, which must never change.
const (
	poolPrefix    = "ipam/pool/"
	addressPrefix = "ipam/addr/"
	namePrefix    = "ipam/name/"
	ulaKey        = "ipam/ula"
)

// faulty is a store that fails one call, or all calls from that one on. The field at is the index of that call, from 0.
type faulty struct {
	recordStore
	mu   sync.Mutex
	at   int
	mode string
	n    int
	dead bool
	hit  string // the call that failed
}

// call carries out or skips a write, and reports or hides its outcome, depending on the mode.
func (f *faulty) call(what string, do func() error) error {
	f.mu.Lock()
	n := f.n
	f.n++
	if f.dead {
		f.mu.Unlock()
		return errDisk
	}
	hit := n == f.at
	f.dead = hit && strings.HasPrefix(f.mode, "crash")
	if hit {
		f.hit = what
	}
	f.mu.Unlock()
	if !hit {
		return do()
	}
	var err error
	if strings.HasSuffix(f.mode, "after") {
		err = do()
	}
	if strings.HasPrefix(f.mode, "uncertain") {
		return fmt.Errorf("%w: %w", store.ErrUncertain, errors.Join(errDisk, err))
	}
	return errors.Join(errDisk, err)
}

func (f *faulty) List(ctx context.Context, prefix string) (out []store.Record, err error) {
	if strings.HasPrefix(f.mode, "uncertain") { // only a write can have an unknown outcome
		return f.recordStore.List(ctx, prefix)
	}
	err = f.call("list", func() error { out, err = f.recordStore.List(ctx, prefix); return err })
	return out, err
}

func (f *faulty) Write(ctx context.Context, b store.Batch) (rev uint64, err error) {
	err = f.call("write"+batch(b), func() error { rev, err = f.recordStore.Write(ctx, b); return err })
	return rev, err
}

func (f *faulty) Delete(ctx context.Context, key string) error {
	return f.call("delete "+about(key), func() error { return f.recordStore.Delete(ctx, key) })
}

func (f *faulty) DeletePrefix(ctx context.Context, prefix string) error {
	return f.call("delete all "+about(prefix), func() error { return f.recordStore.DeletePrefix(ctx, prefix) })
}

// about returns the prefix of a record's key.
func about(key string) string {
	what, _, _ := strings.Cut(key, "/")
	return what
}

// batch describes a batch by the key prefixes of its first write and its first deletion.
func batch(b store.Batch) (what string) {
	if len(b.Set) > 0 {
		what = " " + about(b.Set[0].Key)
	}
	if len(b.Delete) > 0 {
		what += ", delete " + about(b.Delete[0])
	}
	return what
}

// Each call to the store fails in turn, in each fault mode, while a simulated engine creates and removes networks.
func TestLocalPoolsSurviveEveryDiskFault(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"fail", "uncertain before", "uncertain after", "crash before", "crash after"} {
		t.Run(mode, func(t *testing.T) {
			cut := map[string]int{}
			for at := 0; ; at += tiertest.Size(t, 1, 3) {
				hit, reached := failOnce(t, mode, at)
				if !reached {
					t.Logf("failed: %v", cut)
					if at < 15 {
						t.Errorf("the scenario makes only %d calls", at)
					}
					return
				}
				cut[hit]++
			}
		})
	}
}

// failOnce plays the scenario once. It reports whether the failure occurred, and in which call to
// the store.
func failOnce(t *testing.T, mode string, at int) (string, bool) {
	t.Helper()
	h := newTestHost(t)
	var f *faulty
	h.wrap = func(r recordStore) recordStore {
		f = &faulty{recordStore: r, at: -1, mode: mode}
		return f
	}
	h.restart()
	f.at, f.n = at, 0
	broken := f // a restart replaces f by a store that has not failed
	hit, last := false, ""
	live := map[string]bool{} // the granted addresses, in the form "ID address"
	fatal := func(format string, args ...any) {
		t.Helper()
		t.Fatalf("%s at call %d: %s", mode, at, fmt.Sprintf(format, args...))
	}
	// The user repeats a failed request; the engine never repeats a release.
	ask := func(line string) string {
		got := h.do(line)
		if !strings.HasPrefix(got, "error") {
			return got
		}
		if hit {
			fatal("%s: %s, after the failure", line, got)
		}
		hit, last = true, line
		if f.dead {
			h.restart()
		}
		if strings.HasPrefix(line, "free") || strings.HasPrefix(line, "unpool") {
			return got
		}
		if got = h.do(line); strings.HasPrefix(got, "error") {
			// A crash may leave only one thing: the record of an address whose grant
			// did not reach the engine.
			if mode == "crash after" && strings.Contains(got, "in use") {
				return ""
			}
			fatal("%s again: %s", line, got)
		}
		return got
	}
	grant := func(line, id string) string {
		a := ask(strings.ReplaceAll(line, "ID", id))
		if a == "" {
			return a
		}
		if live[id+" "+a] {
			fatal("%s granted twice", a)
		}
		live[id+" "+a] = true
		return a
	}
	free := func(id, a string) {
		if a == "" {
			return
		}
		ask("free " + id + " " + strings.Split(a, "/")[0])
		delete(live, id+" "+a)
	}
	finishCleanups := func() {
		if n := h.drainCleanups(t.Context()); n != 0 && !f.dead {
			n = h.drainCleanups(t.Context()) // the injected failure occurred during the cleanup
			hit = true
			if n != 0 {
				fatal("%d things left to clean up", n)
			}
		}
	}

	one := ask("pool local 10.1.0.0/28 sub 10.1.0.8/29")
	grant("gw ID 10.1.0.1", one)
	a := grant("addr ID", one)
	grant("addr ID 10.1.0.4", one)
	free(one, a)
	finishCleanups()
	grant("addr ID", one)
	six := ask("pool local 6")
	grant("gw ID", six)
	grant("addr ID", six)
	four := ask("pool global 4")
	grant("addr ID", four)
	global := ask("pool global 10.1.0.0/28")
	if again := ask("pool global 10.1.0.0/28 sub 10.1.0.8/29"); again == global {
		fatal("sub-pool without effect")
	} else {
		global = again
	}
	grant("gw ID 10.1.0.1", global)
	finishCleanups()

	// Granted addresses are taken, in memory and after a restart.
	if f.dead {
		h.restart()
		hit = true
	}
	reached := hit || f.n > at // the fault counts as reached even if the caller did not notice it
	f.at = -1
	cut := broken.hit
	for range 2 {
		for l := range live {
			id, addr, _ := strings.Cut(l, " ")
			pid, _ := space.Parse(id)
			p := h.pool(pid.Pool)
			if p == nil || !p.Taken(netip.MustParsePrefix(addr).Addr()) {
				fatal("%s was granted and is lost", l)
			}
		}
		before := h.Status(t.Context())
		h.restart()
		ignore := cmpopts.IgnoreFields(poolstatus.Pool{}, "Resting", "Names") // Resting and Names are only partly stored on disk
		if d := cmp.Diff(before, h.Status(t.Context()), ignore); d != "" {
			fatal("memory and disk differ (-memory +disk):\n%s", d)
		}
	}
	// An address whose grant did not reach the engine is freed once no endpoint is found for
	// it.
	if strings.HasPrefix(mode, "crash") {
		h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
			return func(a netip.Addr) string {
				for l := range live {
					if _, addr, _ := strings.Cut(l, " "); netip.MustParsePrefix(addr).Addr() == a {
						return "a container"
					}
				}
				return ""
			}, true
		}
		h.networks.NetworksWith = func(netip.Prefix) []string { return []string{localID} }
		h.now = func() time.Time { return time.Now().Add(time.Hour) }
		if _, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true}); err != nil && !strings.Contains(err.Error(), "no address") {
			fatal("release what is stranded: %v", err)
		}
		for l := range live {
			id, addr, _ := strings.Cut(l, " ")
			if pid, _ := space.Parse(id); !h.pool(pid.Pool).Taken(netip.MustParsePrefix(addr).Addr()) {
				fatal("%s was granted and freed as stranded", l)
			}
		}
	}
	most := uint64(len(live))
	if mode == "crash after" && (strings.HasPrefix(last, "gw ") || strings.HasPrefix(last, "addr weft-global")) {
		most++ // a gateway is deleted with its pool; in the swarm's space, no host knows all endpoints
	}
	n := uint64(0)
	for _, p := range h.Status(t.Context()).Pools {
		n += p.Used
	}
	if n < uint64(len(live)) || n > most {
		fatal("%s: %d addresses taken, %d granted", last, n, len(live))
	}
	// Granted addresses can be released, and then nothing is left.
	for _, p := range h.Status(t.Context()).Pools {
		if got := h.do("unpool " + p.ID); got != "ok" {
			fatal("unpool %s: %s", p.ID, got)
		}
	}
	h.restart()
	left, err := h.left()
	if err != nil {
		t.Fatal(err)
	}
	if len(left) > 1 || len(left) == 1 && left[0].Key != ulaKey {
		fatal("left on disk: %v", left)
	}
	if err := h.bolt.Close(); err != nil {
		t.Fatal(err)
	}
	return cut, reached
}

// Each step of a release fails in turn. The engine does not repeat a release, so the loops have to.
func TestCleanupLoopRetriesFailedReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, mode := range []string{"fail", "uncertain before", "uncertain after"} {
			for at := range 5 {
				h := newTestHost(t)
				f := &faulty{recordStore: h.store, at: -1, mode: mode}
				h.store.Store = f
				id := h.do("pool local 10.1.0.0/24")
				h.do("addr " + id)
				h.do("addr " + id)
				f.n, f.at = 0, at
				got := []string{h.do("free " + id + " 10.1.0.1"), h.do("free " + id + " 10.1.0.1"), h.do("unpool " + id)}
				if failed := strings.Contains(strings.Join(got, "\n"), "error"); failed != (at < 4) {
					t.Errorf("%s at %d: %q", mode, at, got)
				}
				// During the release, nobody gets the address. A request for the same pool
				// finishes the release first.
				if 1 <= at && at <= 3 {
					if got := h.do("pool local 10.1.0.0/25"); !strings.Contains(got, "overlaps") {
						t.Errorf("%s at %d: overlapping pool: %s", mode, at, got)
					}
				}
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error)
				go func() { done <- runLoops(ctx, h.IPAM) }()
				waittest.Until(t, "the pool is released", func() bool { return len(h.Status(ctx).Pools) == 0 })
				cancel()
				if err := <-done; err != nil {
					t.Errorf("Run: %v", err)
				}
				if left, err := h.left(); err != nil || len(left) != 0 || len(h.Status(t.Context()).Pools) != 0 {
					t.Errorf("%s at %d: left %v, %v, error %v", mode, at, left, h.Status(t.Context()), err)
				}
			}
		}
	})
}

// An address whose last write had an unknown outcome goes to the next request for it, and the cleanup leaves it alone.
func TestAddressInDoubtGoesToNextExplicitRequest(t *testing.T) {
	for _, mode := range []string{"fail", "uncertain before", "uncertain after"} {
		for _, first := range []string{"addr P 10.1.0.7", "free P 10.1.0.7"} {
			h := newTestHost(t)
			f := &faulty{recordStore: h.store, at: -1, mode: mode}
			h.store.Store = f
			id := h.do("pool local 10.1.0.0/24")
			line := func(s string) string { return h.do(strings.ReplaceAll(s, "P", id)) }
			if first[0] == 'f' {
				line("addr P 10.1.0.7")
			}
			f.at, f.n = 0, 0
			if got := line(first); !strings.HasPrefix(got, "error") {
				t.Fatalf("%s: %s: %s", mode, first, got)
			}
			if got := line("addr P 10.1.0.7"); got != "10.1.0.7/24" {
				t.Errorf("%s: %s, then again: %s", mode, first, got)
			}
			if n := h.drainCleanups(t.Context()); n != 0 {
				t.Errorf("%d left", n)
			}
			h.restart()
			if got := line("addr P 10.1.0.7"); !strings.Contains(got, "in use") {
				t.Errorf("%s: %s, then granted, then: %s", mode, first, got)
			}
		}
	}
}

// The outcome of an uncertain write stays unknown if a second write of the address definitely fails.
func TestAddressStaysInDoubtAfterFailedRewrite(t *testing.T) {
	h := newTestHost(t)
	f := &faulty{recordStore: h.store, at: -1, mode: "uncertain after"}
	h.store.Store = f
	id := h.do("pool local 10.1.0.0/24")
	f.at, f.n = 0, 0
	h.do("addr " + id + " 10.1.0.1")
	f.at, f.n, f.mode = 0, 0, "fail"
	h.do("addr " + id + " 10.1.0.1")
	if got := h.do("addr " + id); got != "10.1.0.2/24" {
		t.Errorf("10.1.0.1 may be on disk, and the next is %s", got)
	}
	if n := h.drainCleanups(t.Context()); n != 0 {
		t.Errorf("%d left", n)
	}
	if got := h.do("addr " + id + " 10.1.0.1"); got != "10.1.0.1/24" {
		t.Errorf("after settling: %s", got)
	}
}

// slowDisk is a disk on which writes hang until the test closes hang.
type slowDisk struct {
	recordStore
	hang chan struct{}
}

func (s *slowDisk) Write(ctx context.Context, b store.Batch) (uint64, error) {
	rev, err := s.recordStore.Write(ctx, b)
	if !slices.ContainsFunc(b.Set, func(r store.Record) bool {
		return strings.HasPrefix(r.Key, addressPrefix) || strings.HasPrefix(r.Key, poolPrefix)
	}) { // deletions do not hang
		return rev, err
	}
	select {
	case <-s.hang:
		return rev, err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", store.ErrUncertain, ctx.Err())
	}
}

// Every call returns when its context ends. Requests for other pools and Status do not wait for a pool whose write
// hangs. An address that may be on disk is not assigned.
func TestCallsHonorDeadlinesWhileDiskHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newTestHost(t)
		id := h.do("pool local 10.1.0.0/24")
		pid, err := space.Parse(id)
		if err != nil {
			t.Fatal(err)
		}
		s := &slowDisk{recordStore: h.store, hang: make(chan struct{})}
		h.store.Store = s
		short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		var wg sync.WaitGroup
		start := time.Now()
		for range 10 {
			wg.Go(func() {
				if a, _, err := h.requestAddress(short, addressRequest{id: pid, kind: allocator.Auto}); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("address %v, error %v", a, err)
				}
			})
			wg.Go(func() {
				_, _, err := h.requestAddress(short, addressRequest{id: pid, want: netip.MustParseAddr("10.1.0.99"), kind: allocator.Explicit})
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("explicit address: error %v", err)
				}
			})
			wg.Go(func() {
				p := options.Request{Space: "weft-local", Prefix: netip.MustParsePrefix("10.2.0.0/24")}
				if _, err := h.requestPool(short, p); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("pool: error %v", err)
				}
			})
		}
		if used := h.Status(t.Context()).Pools[0].Used; used > 11 {
			t.Errorf("%d used", used)
		}
		wg.Wait()
		if d := time.Since(start); d != 100*time.Millisecond {
			t.Errorf("calls of 100 ms took %v", d)
		}
		close(s.hang)
		if got := h.do("addr " + id); got != "10.1.0.11/24" {
			t.Errorf("ten addresses are in doubt, and the next is %s", got)
		}
		if n := h.drainCleanups(t.Context()); n != 0 {
			t.Errorf("%d left", n)
		}
		left, err := h.left()
		if err != nil || len(left) != 2 { // only the records of the pool and of 10.1.0.11 remain
			t.Errorf("left on disk: %v, %v", left, err)
		}
		if st := h.Status(t.Context()); len(st.Pools) != 1 || st.Pools[0].Used != 1 {
			t.Errorf("status %v", st)
		}
	})
}

func TestConcurrentRequestsGetDistinctAddresses(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/22")
	var mu sync.Mutex
	owner := map[string]int{}
	var wg sync.WaitGroup
	for c := range 32 {
		wg.Go(func() {
			for n := range 60 {
				line := "addr " + id
				if n%3 == 0 {
					line = fmt.Sprintf("addr %s 10.1.3.%d", id, 1+n)
				}
				a := h.do(line)
				if strings.HasPrefix(a, "error") {
					if n%3 != 0 {
						t.Errorf("%s: %s", line, a)
					}
					continue
				}
				mu.Lock()
				if o, ok := owner[a]; ok {
					t.Errorf("%s given to %d and %d", a, o, c)
				}
				owner[a] = c
				mu.Unlock()
				if n%2 == 0 {
					mu.Lock()
					delete(owner, a)
					mu.Unlock()
					if got := h.do("free " + id + " " + strings.Split(a, "/")[0]); got != "ok" {
						t.Errorf("free %s: %s", a, got)
					}
				}
			}
		})
	}
	wg.Go(func() {
		for range 50 { // other pools are created and released meanwhile
			other := h.do("pool local 4")
			h.do("addr " + other)
			if got := h.do("unpool " + other); got != "ok" {
				t.Error(got)
			}
		}
	})
	wg.Wait()
	before := h.Status(t.Context())
	if len(before.Pools) != 1 || before.Pools[0].Used != uint64(len(owner)) {
		t.Errorf("%d granted, status %v", len(owner), before)
	}
	h.restart()
	ignoreQuarantine := cmpopts.IgnoreFields(poolstatus.Pool{}, "Resting") // the quarantine is not stored on disk
	if d := cmp.Diff(before, h.Status(t.Context()), ignoreQuarantine, cmpopts.EquateComparable(netip.Addr{})); d != "" {
		t.Errorf("memory and disk differ:\n%s", d)
	}
}

func TestCleanupSkipsAddressThatIsBeingRewritten(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	good := h.store
	h.store.Store = &faulty{recordStore: good, at: 0, mode: "uncertain after"}
	h.do("addr " + id + " 10.1.0.7")
	s := &slowDisk{recordStore: good, hang: make(chan struct{})}
	h.store.Store = s
	answer := make(chan string)
	go func() { answer <- h.do("addr " + id + " 10.1.0.7") }()
	pid, _ := space.Parse(id)
	p, a := h.pool(pid.Pool), netip.MustParseAddr("10.1.0.7")
	waittest.Until(t, "the address is taken over", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !p.busy[a].queued
	})
	if n := h.drainCleanups(t.Context()); n != 0 {
		t.Errorf("%d left", n)
	}
	close(s.hang)
	if got := <-answer; got != "10.1.0.7/24" {
		t.Errorf("taken over: %s", got)
	}
	h.restart()
	if got := h.do("addr " + id + " 10.1.0.7"); !strings.Contains(got, "in use") {
		t.Errorf("after a restart: %s", got)
	}
}

// The failed release is finished first, and the cleanup does not mistake the new pool for the old one.
func TestPoolCanBeRecreatedAfterFailedRelease(t *testing.T) {
	for _, mode := range []string{"fail", "uncertain before", "uncertain after"} {
		for at := range 2 {
			h := newTestHost(t)
			f := &faulty{recordStore: h.store, at: -1, mode: mode}
			h.store.Store = f
			id := h.do("pool local 10.1.0.0/24")
			h.do("addr " + id)
			f.n, f.at = 0, at
			if got := h.do("unpool " + id); !strings.HasPrefix(got, "error") {
				t.Fatalf("%s at %d: %s", mode, at, got)
			}
			if got := h.do("pool local 10.1.0.0/24"); got != id {
				t.Errorf("%s at %d: again: %s", mode, at, got)
			}
			if n := h.drainCleanups(t.Context()); n != 0 {
				t.Errorf("%d left", n)
			}
			if got := h.do("addr " + id); got != "10.1.0.1/24" {
				t.Errorf("%s at %d: first address: %s", mode, at, got)
			}
			h.restart()
			if st := h.Status(t.Context()); len(st.Pools) != 1 || st.Pools[0].Used != 1 {
				t.Errorf("%s at %d: %v", mode, at, st)
			}
		}
	}
}

// An address record must not be written after the pool's records are deleted, because it would stay forever.
func TestReleasePoolWaitsForPendingAddressWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestHost(t)
		id := h.do("pool local 10.1.0.0/24")
		s := &slowDisk{recordStore: h.store, hang: make(chan struct{})}
		h.store.Store = s
		pid, _ := space.Parse(id)
		p := h.pool(pid.Pool)
		written, released := make(chan string), make(chan string)
		go func() { written <- h.do("addr " + id) }()
		waittest.Until(t, "the address is being written", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return len(p.busy) > 0
		})
		go func() { released <- h.do("unpool " + id) }()
		synctest.Wait()
		select {
		case got := <-released:
			t.Fatalf("released (%s) while an address was being written", got)
		default:
		}
		close(s.hang)
		if got := <-written; got != "10.1.0.1/24" {
			t.Errorf("address: %s", got)
		}
		if got := <-released; got != "ok" {
			t.Errorf("release: %s", got)
		}
		if left, err := h.left(); err != nil || len(left) != 0 {
			t.Errorf("left: %v, %v", left, err)
		}
	})
}

// deferredDisk collects writes for the test to apply later, and reports their outcome as unknown.
type deferredDisk struct {
	recordStore
	writes []store.Batch
}

func (l *deferredDisk) Write(_ context.Context, b store.Batch) (uint64, error) {
	l.writes = append(l.writes, b)
	return 0, store.ErrUncertain
}

// The random values that a host creates once (its DUID and ULA prefix) stay the same if their writes reach the disk
// late.
func TestDUIDAndULAStayStableDespiteLateWrites(t *testing.T) {
	for key, made := range map[string]func(*testHost) (string, error){
		"ipam/duid": func(h *testHost) (string, error) {
			err := h.dhcp.Identify(t.Context())
			return string(h.dhcp.Client("", "", options.MAC{}).DUID), err
		},
		ulaKey: func(h *testHost) (string, error) {
			r, err := h.ranges(t.Context(), true)
			return r[0].Prefix.String(), err
		},
	} {
		h, l := newTestHost(t), &deferredDisk{}
		h.wrap = func(r recordStore) recordStore { l.recordStore = r; return l }
		h.restart()
		for range 2 {
			if _, err := made(h); err == nil {
				t.Fatal(key, "is there before it is written")
			}
		}
		land := func(b store.Batch) {
			if _, err := l.recordStore.Write(t.Context(), b); err != nil {
				t.Fatal(err)
			}
		}
		land(l.writes[0])
		got, err := made(h)
		land(l.writes[1])
		if r, gerr := h.bolt.Get(t.Context(), key); err != nil || gerr != nil || string(r.Value) != got {
			t.Errorf("%s is %q, and on disk %q: %v, %v", key, got, r.Value, err, gerr)
		}
	}
}
