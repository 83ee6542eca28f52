package ipam

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// durable returns a test host whose store syncs each write to disk.
func durable(b *testing.B) *testHost {
	b.Helper()
	h := newTestHost(b)
	s, err := store.Open(filepath.Join(b.TempDir(), "synced.db"), store.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.Close() })
	h.store.Store = s
	return h
}

func benchPool(b *testing.B, h *testHost, id string) addressRequest {
	b.Helper()
	p, err := space.Parse(id)
	if err == nil {
		_, err = h.requestPool(b.Context(), options.Request{ID: p, Options: plain})
	}
	if err != nil {
		b.Fatal(err)
	}
	return addressRequest{id: p, kind: allocator.Auto}
}

// BenchmarkRequestAddress compares a request with one synced write of the same size to a separate store, which is the
// minimum cost of a request.
func BenchmarkRequestAddress(b *testing.B) {
	h := durable(b)
	r := benchPool(b, h, "weft-local,10.0.0.0/8")
	alone, err := store.Open(filepath.Join(b.TempDir(), "alone.db"), store.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = alone.Close() })
	value := make([]byte, 80)
	var ours, theirs time.Duration
	for i := 0; b.Loop(); i++ {
		t0 := time.Now()
		if err := alone.Set(b.Context(), fmt.Sprintf("ipam/addr/weft-local,10.0.0.0/8/%09d", i), value); err != nil {
			b.Fatal(err)
		}
		t1 := time.Now()
		if _, _, err := h.requestAddress(b.Context(), r); err != nil {
			b.Fatal(err)
		}
		theirs += t1.Sub(t0)
		ours += time.Since(t1)
	}
	b.ReportMetric(float64(ours.Microseconds())/float64(b.N), "us/request")
	b.ReportMetric(float64(theirs.Microseconds())/float64(b.N), "us/write")
	b.ReportMetric(float64(ours)/float64(theirs), "x-write")
}

// BenchmarkBoundName alternates between containers that return to their bound address and
// containers without a name.
func BenchmarkBoundName(b *testing.B) {
	benchBound(b, durable(b), "weft-local")
}

// BenchmarkSharedBoundName alternates between containers with a bound address and containers without a name, in a
// shared space.
func BenchmarkSharedBoundName(b *testing.B) {
	c := etcdtest.Start(b, etcdtest.Config{})
	benchBound(b, newHost(b, "alpha", openEtcd(b, c.Endpoints, "")), "space=blue")
}

func benchBound(b *testing.B, h *testHost, space string) {
	b.Helper()
	requests := [2]addressRequest{benchPool(b, h, space+",11.0.0.0/16"), benchPool(b, h, space+",10.0.0.0/16")}
	const names = 64
	name := func(i int) string { return fmt.Sprintf("web-%d", i%names) }
	has := map[string]netip.Prefix{}
	for i := range names { // give each name an address to return to
		r := requests[0]
		r.name = name(i)
		a, _, err := h.requestAddress(b.Context(), r)
		if err == nil {
			err = h.releaseAddress(b.Context(), r.id, a.Addr())
		}
		if err != nil {
			b.Fatal(err)
		}
		has[r.name] = a
	}
	var request, release [2][]time.Duration
	for i := 0; b.Loop(); i++ {
		for n := range 2 {
			k := (i + n) % 2 // alternate which case is measured first
			r := requests[k]
			if k == 0 {
				r.name = name(i)
			}
			t0 := time.Now()
			a, _, err := h.requestAddress(b.Context(), r)
			t1 := time.Now()
			if err == nil {
				err = h.releaseAddress(b.Context(), r.id, a.Addr())
			}
			if err != nil {
				b.Fatal(err)
			}
			if k == 0 && a != has[r.name] {
				b.Fatalf("%s has %s, had %s", r.name, a, has[r.name])
			}
			request[k] = append(request[k], t1.Sub(t0))
			release[k] = append(release[k], time.Since(t1))
		}
	}
	// Report medians, because one stall of the disk would dominate a mean.
	middle := func(d []time.Duration) float64 {
		slices.Sort(d)
		return float64(d[len(d)/2].Nanoseconds()) / 1000
	}
	b.ReportMetric(middle(request[0]), "us/request")
	b.ReportMetric(middle(request[0])/middle(request[1]), "x-unnamed")
	b.ReportMetric(middle(release[0])/middle(release[1]), "x-unnamed-release")
}

// BenchmarkSharedRequestAddress compares a request in a shared space with one plain write to the same etcd.
func BenchmarkSharedRequestAddress(b *testing.B) {
	c := etcdtest.Start(b, etcdtest.Config{})
	h := newHost(b, "alpha", openEtcd(b, c.Endpoints, ""))
	r := benchPool(b, h, "space=blue,10.0.0.0/8")
	value := make([]byte, 160)
	var ours, theirs time.Duration
	for i := 0; b.Loop(); i++ {
		t0 := time.Now()
		if _, err := h.shared.Put(b.Context(), store.Record{Key: fmt.Sprintf("alone/%09d", i), Value: value}); err != nil {
			b.Fatal(err)
		}
		t1 := time.Now()
		if _, _, err := h.requestAddress(b.Context(), r); err != nil {
			b.Fatal(err)
		}
		theirs += t1.Sub(t0)
		ours += time.Since(t1)
	}
	b.ReportMetric(float64(ours.Microseconds())/float64(b.N), "us/request")
	b.ReportMetric(float64(theirs.Microseconds())/float64(b.N), "us/write")
	b.ReportMetric(float64(ours)/float64(theirs), "x-write")
}

// BenchmarkRequestAddressParallel64 reports the throughput of 64 callers on one pool as a multiple
// of one caller's, both in this run.
func BenchmarkRequestAddressParallel64(b *testing.B) {
	h := durable(b)
	r := benchPool(b, h, "weft-local,10.0.0.0/8")
	const alone = 300
	t0 := time.Now()
	for range alone {
		if _, _, err := h.requestAddress(b.Context(), r); err != nil {
			b.Fatal(err)
		}
	}
	one := time.Since(t0) / alone
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	b.SetParallelism(32) // the number of callers is 32 times GOMAXPROCS
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, _, err := h.requestAddress(b.Context(), r); err != nil {
				b.Error(err)
				return
			}
		}
	})
	b.ReportMetric(float64(one)/(float64(b.Elapsed())/float64(b.N)), "x-one")
}

// BenchmarkMillionTaken alternates between a /8 with a million taken addresses and an empty one. It measures the worst
// case: the search starts where all addresses are taken. The store's file is not synced, because syncing would hide the
// difference.
func BenchmarkMillionTaken(b *testing.B) {
	h := newTestHost(b)
	full, empty := benchPool(b, h, "weft-local,10.0.0.0/8"), benchPool(b, h, "weft-local,11.0.0.0/8")
	p := h.pool(full.id.Pool)
	for i := range uint32(1_000_000) {
		var a [4]byte
		binary.BigEndian.PutUint32(a[:], 10<<24+1+i)
		p.Take(netip.AddrFrom4(a))
	}
	var times [2]time.Duration
	for i := 0; b.Loop(); i++ {
		for n := range 2 {
			k := (i + n) % 2 // alternate which pool is measured first
			r := []addressRequest{full, empty}[k]
			t0 := time.Now()
			a, _, err := h.requestAddress(b.Context(), r)
			times[k] += time.Since(t0)
			if err != nil {
				b.Fatal(err)
			}
			if err := h.releaseAddress(b.Context(), r.id, a.Addr()); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(times[0].Nanoseconds())/float64(b.N), "ns/full")
	b.ReportMetric(float64(times[1].Nanoseconds())/float64(b.N), "ns/empty")
	b.ReportMetric(float64(times[0])/float64(times[1]), "x-empty")
}

// BenchmarkLoad measures a start with 200,000 addresses.
func BenchmarkLoad(b *testing.B) {
	h := newTestHost(b)
	r := benchPool(b, h, "weft-local,10.0.0.0/8")
	if _, _, err := h.requestAddress(b.Context(), r); err != nil {
		b.Fatal(err)
	}
	list, err := h.bolt.List(b.Context(), "ipam/addr/")
	if err != nil || len(list) != 1 {
		b.Fatal(list, err)
	}
	var w store.Batch
	for i := range uint32(200000) {
		a := netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, 10<<24+1000+i)))
		w.Set = append(w.Set, store.Record{Key: records.AddressKey(r.id.Pool, a), Value: list[0].Value})
	}
	if _, err := h.bolt.Write(b.Context(), w); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		i, err := New(Config{Store: h.bolt, Driver: drivertest.New(drivertest.NoNetworks()), Host: h.IPAM.host, Log: h.IPAM.log})
		if err == nil {
			err = i.Load(b.Context())
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
