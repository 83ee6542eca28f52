package ipam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	members "github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/internal/blocks"
)

// Three hosts request and release addresses concurrently. No two hosts have the same address.
func TestDividedConcurrentRequestsGetDistinctAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, all := newSites(t, 3)
		for _, s := range all {
			if got := s.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
				t.Fatal(got)
			}
		}
		var mu sync.Mutex
		users := map[string]string{}
		var g sync.WaitGroup
		for n, s := range all {
			for worker := range 3 {
				g.Go(func() {
					r := rand.New(rand.NewPCG(uint64(n), uint64(worker))) //nolint:gosec // a test that can be repeated
					for range 60 {
						call := "addr " + div24
						if r.IntN(2) == 0 {
							call += fmt.Sprintf(" 10.44.0.%d", 1+r.IntN(20))
						}
						a := s.do(call)
						if strings.HasPrefix(a, "error") {
							continue
						}
						mu.Lock()
						if other := users[a]; other != "" {
							t.Errorf("%s and %s have %s", other, s.name, a)
						}
						users[a] = s.name
						mu.Unlock()
						if r.IntN(3) > 0 {
							mu.Lock()
							delete(users, a)
							mu.Unlock()
							s.do("free " + div24 + " " + strings.TrimSuffix(a, "/24"))
						}
					}
				})
			}
		}
		g.Wait()
		if n := checkOwnership(t, all, div24); n != len(users) || n == 0 {
			t.Errorf("%d addresses, want %d", n, len(users))
		}
	})
}

// Two hosts repeatedly leave and rejoin while a third requests addresses from them. No address is lost.
func TestDividedHostsLeaveAndRejoinWithoutAddressLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, all := newSites(t, 3)
		for _, s := range all {
			if got := s.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
				t.Fatal(got)
			}
		}
		var g sync.WaitGroup
		for _, s := range all[:2] {
			g.Go(func() {
				for range 15 {
					if got := s.do("unpool " + div24); got != "ok" {
						t.Errorf("%s: %s", s.name, got)
					}
					if got := s.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
						t.Errorf("%s: %s", s.name, got)
					}
					s.do("addr " + div24)
				}
			})
		}
		g.Go(func() {
			for range 100 {
				if a := all[2].do("addr " + div24); !strings.HasPrefix(a, "error") {
					all[2].do("free " + div24 + " " + strings.TrimSuffix(a, "/24"))
				}
			}
		})
		g.Wait()
		checkOwnership(t, all, div24)
		for _, s := range all[:2] {
			s.do("unpool " + div24)
		}
		promptly(t, "gamma has all addresses", func() bool {
			return blocks.Size(all[2].blocksOf(div24).Of("id-gamma")) == 254
		})
	})
}

// The test also logs how many requests the hosts exchange until the subnet is full, and how long an allocation takes.
func TestDividedLargeClusterFillsWholeSubnet(t *testing.T) {
	t.Parallel()
	if os.Getenv("WEFT_SOAK") != "" { // a soak run uses real time, so that the measured durations are meaningful
		fillDivided(t, 100, "10.44.0.0/21", 2046)
		return
	}
	synctest.Test(t, func(t *testing.T) { fillDivided(t, 12, "10.44.0.0/24", 254) })
}

// fillDivided lets the hosts request all addresses of a subnet, which has room usable addresses.
func fillDivided(t *testing.T, hosts int, subnet string, room int) {
	t.Helper()
	l := &lan{hosts: map[string]*port{}, cut: map[string]bool{}, trip: time.Millisecond}
	var all []*site
	took := map[string][]time.Duration{}
	do := func(what string, s *site, call string) string {
		start := time.Now()
		got := s.do(call)
		took[what] = append(took[what], time.Since(start))
		return got
	}
	for n := range hosts {
		all = append(all, l.add(t, fmt.Sprintf("host-%02d", n)))
	}
	for _, s := range all {
		if got := do("the network", s, "pool local "+subnet+" space=blue"); got != "blocks=blue,"+subnet {
			t.Fatal(got)
		}
	}
	joined := l.asked.Load()
	for _, s := range all {
		if got := do("the first address", s, "addr blocks=blue,"+subnet); strings.HasPrefix(got, "error") {
			t.Fatal(s.name, got)
		}
	}
	first := l.asked.Load() - joined
	n, what := hosts, "a further address"
	before := 0.0
	for ; n < room; n++ {
		if n == room*9/10 {
			before, what = float64(l.asked.Load()-joined-first)/float64(n-hosts), "an address of the last tenth"
		}
		if got := do(what, all[rand.IntN(hosts)], "addr blocks=blue,"+subnet); strings.HasPrefix(got, "error") {
			t.Logf("after %d of %d addresses: %s", n, room, got)
			break
		}
	}
	asked := l.asked.Load() - joined - first
	t.Logf("%d hosts: questions for each network %.1f, first address %.1f, further ones %.2f, %.2f with the last tenth; %d of %d addresses wasted",
		hosts, float64(joined)/float64(hosts), float64(first)/float64(hosts), before, float64(asked)/float64(n-hosts), room-n, room)
	for what, list := range took {
		slices.Sort(list)
		t.Logf("%s: half within %s, 99 of 100 within %s", what, list[len(list)/2], list[len(list)*99/100])
	}
	if n < room {
		t.Errorf("%d addresses are wasted", room-n)
	}
	if got := checkOwnership(t, all, "blocks=blue,"+subnet); got != n {
		t.Errorf("%d addresses, want %d", got, n)
	}
}

// gossipPeers connects a host to the others by gossip, as package overlay does.
type gossipPeers struct{ *gossip.Gossip }

func (gossipPeers) ReachableSince() time.Time { return time.Time{} }

func (c gossipPeers) Ask(ctx context.Context, host string, request []byte) ([]byte, error) {
	return c.Question(ctx, host, request)
}

// reserveTCPAndUDP returns a port that this test holds at 127.0.0.1, so that no other process can bind it on the
// wildcard address.
func reserveTCPAndUDP(t *testing.T) (port uint16) {
	t.Helper()
	waittest.For(t, "a port that is free for UDP too", func() error {
		at := netip.MustParseAddrPort(etcdtest.ReservePort(t))
		c, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(at))
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = c.Close() })
		port = at.Port()
		return nil
	})
	return port
}

func TestDividedSpaceWorksOverRealGossip(t *testing.T) {
	t.Parallel()
	var all []*testHost
	var running [3]atomic.Pointer[IPAM] // requests of peers also arrive while a host restarts
	// All hosts of a cluster use the same port. Loopback addresses derived from a reserved port belong to this test
	// alone.
	port := reserveTCPAndUDP(t)
	address := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{127, byte(port >> 8), byte(port), byte(1 + n)}) }
	for n := range 3 {
		name := fmt.Sprintf("host-%d", n)
		log := logrus.New()
		log.SetOutput(waittest.Output(t))
		h := newTestHost(t)
		h.stop, h.name = nil, name
		h.limit = waittest.Timeout
		_ = h.bolt.Close()
		c := gossip.Config{
			Table: members.NewTable("id-"+name, time.Minute), Name: name, Bind: address(n), Port: port, Log: log,
			Keys:   [][]byte{[]byte("a key of 32 bytes, without a KDF")},
			Answer: func(ctx context.Context, host string, b []byte) []byte { return running[n].Load().Answer(ctx, host, b) },
		}
		if n > 0 {
			c.Peers = []string{address(0).String()}
		}
		g, err := gossip.New(c)
		if err != nil {
			t.Fatal(err)
		}
		h.more = func(c *testConfig) { c.Peers, c.HostID = gossipPeers{g}, "id-"+name }
		h.start()
		running[n].Store(h.IPAM)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- g.Run(ctx) }()
		t.Cleanup(func() {
			h.stop()
			cancel()
			if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
		all = append(all, h)
	}
	// Hosts that wait for their first member retry until they reach one.
	users := map[string]string{}
	var mu sync.Mutex
	request := func(h *testHost) {
		got := h.do("addr " + div24)
		mu.Lock()
		defer mu.Unlock()
		if strings.HasPrefix(got, "error") || users[got] != "" {
			t.Errorf("%s got %s, which %q has", h.name, got, users[got])
		}
		users[got] = h.name
	}
	for _, h := range all {
		waittest.For(t, h.name+" has the pool", func() error { // the pool is refused until the hosts have met
			if got := h.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
				return errors.New(got)
			}
			return nil
		})
		if got := h.do("gw " + div24); got != "10.44.0.1/24" {
			t.Errorf("%s has the gateway %s", h.name, got)
		}
	}
	for range 20 {
		for _, h := range all {
			request(h)
		}
	}
	all[0].restart() // without a Boot store, a restart counts as a reboot: all containers start at once
	running[0].Store(all[0].IPAM)
	var g sync.WaitGroup
	for range 120 {
		g.Go(func() { request(all[0]) })
	}
	g.Wait()
}

// FuzzAnswer checks that, whatever another host sends, the stored block map can be read at the next start.
func FuzzAnswer(f *testing.F) {
	l := &lan{hosts: map[string]*port{}, cut: map[string]bool{}}
	s := l.add(f, "alpha")
	if got := s.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
		f.Fatal(got)
	}
	m := s.blocksOf(div24)
	for _, q := range []peerRequest{
		{},
		{Map: &m}, {Want: netip.MustParseAddr("10.44.0.9")}, {Most: 9, Kept: true, Sub: netip.MustParsePrefix("10.44.0.0/25")},
	} {
		q.Pool, q.Name = div24, "beta"
		b, err := json.Marshal(q)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		s.Answer(t.Context(), "id-beta", b)
		list, err := s.bolt.List(t.Context(), ledgerKeys)
		if err != nil || len(list) != 1 {
			t.Fatalf("%d records: %v", len(list), err)
		}
		var h ledgerRecord
		if err := store.Decode(list[0].Key, list[0].Value, &h); err != nil {
			t.Fatal(err)
		}
		if err := h.Map.Check(); err != nil {
			t.Fatal(err)
		}
	})
}
