package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"
	"pgregory.net/rapid"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// modelServer is a DHCP server in memory; the tests of internal/dhcp and cmd/weft use real ones. Its leases are always
// known, so a test can crash the process at any point. It assigns 10.77.0.100 to .107 of 10.77.0.0/24 for an hour.
type modelServer struct {
	linkLookup time.Duration // how long the kernel takes to find the link for a release

	step func(do func() error) error // step runs one step of the requesting process, which may crash in it
	now  func() time.Time

	mu            sync.Mutex
	leases        map[netip.Addr]serverLease
	lose          bool                  // lose makes the next DHCPACK get lost
	hang          chan struct{}         // Offer and Extend block until hang is closed, unless it is nil
	carrier       uint32                // number of carrier changes; an odd number means no carrier
	alwaysOffered netip.Addr            // the address that is offered to every client, if set
	refuse6       bool                  // refuse6 makes the server refuse DHCPv6 requests
	mask          int                   // prefix length of the leases; 0 means 24
	alone         bool                  // alone gives the leases a /32 mask
	offers        map[uint32]netip.Addr // offers reserved for their clients; if nil, the server reserves none
	releaseError  error                 // the error of each release, if set
	// forgetful makes the server ignore requests to renew a lease that it does not know.
	forgetful bool
	declined  int
	released  int

	turnedDown int
	asked      int // number of requests to extend a lease
}

type serverLease struct {
	client uint32
	until  time.Time
}

const (
	leasedSubnet  = "10.77.0.0/24"
	leasedPool    = "dhcp=lan0," + leasedSubnet
	leasedSize    = 8
	foreignClient = 1 // the IAID of another device on the LAN
)

func (s *modelServer) address(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 77, 0, byte(100 + n)})
}

// holder returns the client that has an address; s.mu is held.
func (s *modelServer) holder(a netip.Addr) (uint32, bool) {
	l, ok := s.leases[a]
	return l.client, ok && s.now().Before(l.until)
}

// choose returns the address to offer to a client; s.mu is held.
func (s *modelServer) choose(client uint32, want netip.Addr) (out netip.Addr) {
	if a, ok := s.offers[client]; ok {
		return a
	}
	for n := range leasedSize {
		a := s.address(n)
		holder, leased := s.holder(a)
		switch {
		case leased && holder == client:
			return a
		case !leased && !s.keeps(a) && (!out.IsValid() || a == want):
			out = a
		}
	}
	return out
}

func (s *modelServer) lease(a netip.Addr) dhcp.Lease {
	bits := cmp.Or(s.mask, 24)
	if s.alone {
		bits = 32
	}
	return dhcp.Lease{
		Address: netip.PrefixFrom(a, bits), Server: netip.MustParseAddr("10.77.0.1"), Router: netip.MustParseAddr("10.77.0.1"),
		Granted: s.now(), Renew: 30 * time.Minute, Rebind: 50 * time.Minute, Valid: time.Hour,
	}
}

func (s *modelServer) wait(ctx context.Context) error {
	s.mu.Lock()
	hang := s.hang
	s.mu.Unlock()
	if hang == nil {
		return nil
	}
	select {
	case <-hang:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (*modelServer) AwaitRelease(context.Context) error { return nil }

func (s *modelServer) Carrier(context.Context, string) (uint32, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.carrier, s.carrier%2 == 0
}

func (s *modelServer) Offer(ctx context.Context, _ string, st dhcp.Identity, _ bool) (dhcp.Lease, error) {
	if err := s.wait(ctx); err != nil {
		return dhcp.Lease{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lease(s.choose(st.IAID, netip.Addr{})), nil
}

func (s *modelServer) Acquire(ctx context.Context, link string, st dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error) {
	return s.AcquireAfter(ctx, link, st, want, within, func(dhcp.Lease) error { return nil })
}

func (s *modelServer) AcquireAfter(
	_ context.Context, _ string, st dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	if s.refuse6 && within.Addr().Is6() {
		return dhcp.Lease{}, dhcp.ErrRefused
	}
	var before netip.Addr
	for {
		s.mu.Lock()
		a := s.choose(st.IAID, want)
		if s.alwaysOffered.IsValid() {
			a = s.alwaysOffered
		}
		s.keepOffer(st.IAID, a)
		l := s.lease(a)
		s.mu.Unlock()
		if !a.IsValid() {
			return dhcp.Lease{}, dhcp.ErrSilent
		}
		if want.IsValid() && a != want {
			return dhcp.Lease{}, dhcp.ErrRefused
		}
		if err := first(l); errors.Is(err, dhcp.ErrNoOffer) && a != before {
			before = a
			continue
		} else if err != nil {
			return dhcp.Lease{}, err
		}
		err := s.step(func() error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if holder, leased := s.holder(a); leased && holder != st.IAID {
				return dhcp.ErrRefused
			}
			s.leases[a] = serverLease{st.IAID, l.Granted.Add(l.Valid)}
			delete(s.offers, st.IAID)
			if s.lose {
				s.lose = false
				return dhcp.ErrSilent
			}
			return nil
		})
		return l, err
	}
}

func (s *modelServer) Extend(ctx context.Context, _ string, st dhcp.Identity, l dhcp.Lease) (dhcp.Lease, error) {
	s.mu.Lock()
	s.asked++
	s.mu.Unlock()
	a := l.Address.Addr()
	err := s.step(func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if holder, leased := s.holder(a); !leased || holder != st.IAID {
			if s.forgetful {
				return dhcp.ErrSilent
			}
			return dhcp.ErrRefused
		}
		l = s.lease(a)
		s.leases[a] = serverLease{st.IAID, l.Granted.Add(l.Valid)}
		return nil
	})
	if err == nil {
		err = s.wait(ctx)
	}
	return l, err
}

func (s *modelServer) Release(ctx context.Context, _ string, st dhcp.Identity, l dhcp.Lease) error {
	if s.linkLookup > 0 && !supervise.Sleep(ctx, s.linkLookup) {
		return ctx.Err()
	}
	return s.step(func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.releaseError != nil {
			return s.releaseError
		}
		s.released++
		if holder, leased := s.holder(l.Address.Addr()); leased && holder == st.IAID {
			delete(s.leases, l.Address.Addr())
		}
		return nil
	})
}

func (s *modelServer) Decline(_ context.Context, _ string, _ dhcp.Identity, l dhcp.Lease) error {
	return s.step(func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.declined++
		s.leases[l.Address.Addr()] = serverLease{0, s.now().Add(time.Hour)}
		return nil
	})
}

// dhcpHost is a test host with a DHCP pool that a modelServer serves.
type dhcpHost struct {
	*testHost
	server *modelServer
	f      *faulty
}

func newDHCPHost(tb testing.TB, options map[string]string) *dhcpHost {
	tb.Helper()
	l := &dhcpHost{testHost: newFrozenHost(tb)}
	l.wrap = func(r recordStore) recordStore {
		l.f = &faulty{recordStore: r, at: -1, mode: "fail"}
		return l.f
	}
	l.server = &modelServer{leases: map[netip.Addr]serverLease{}, now: func() time.Time { return l.clock }}
	l.server.step = func(do func() error) error {
		if strings.HasPrefix(l.f.mode, "crash") {
			return l.f.call("ask the server", do)
		}
		return do() // the other fault modes apply only to the disk
	}
	l.restart()
	all := map[string]string{"dhcp": "lan0"}
	maps.Copy(all, options)
	if id, err := l.createPool(leasedSubnet, all); err != nil || id != leasedPool {
		tb.Fatal(id, err)
	}
	return l
}

func (l *dhcpHost) restart() {
	l.tb.Helper()
	l.testHost.restart()
	l.dhcp.Servers = l.server
}

// run performs one pass of the cleanup and lease renewal loops.
func (l *dhcpHost) run() {
	for k := range l.stray {
		l.releaseLeasesWithoutPoolLocked(l.tb.Context(), k)
	}
	for range 5 { // the bound is needed because a crashed process never finishes its cleanup
		if l.drainCleanups(l.tb.Context()) == 0 {
			break
		}
	}
	var running sync.WaitGroup
	l.dhcp.ExtendDue(l.tb.Context(), &running)
	running.Wait()
}

func (l *dhcpHost) only() *pool {
	return l.pool(space.Pool{Space: "dhcp=lan0", Prefix: netip.MustParsePrefix(leasedSubnet)})
}

// clientKeys returns the keys of this host's DHCP clients that are in use. It checks only numeric keys and the names a
// and b.
func (l *dhcpHost) clientKeys() []string {
	keys := []string{leases.NameKey("a"), leases.NameKey("b")}
	for n := range 2 * leasedSize {
		keys = append(keys, fmt.Sprint(n+1))
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !l.only().leases.InUse(key) })
}

// leaked returns the leases that the server has and this host does not know.
func (l *dhcpHost) leaked() (out []netip.Addr) {
	p := l.only()
	p.mu.Lock()
	defer p.mu.Unlock()
	l.server.mu.Lock()
	defer l.server.mu.Unlock()
	for a := range l.server.leases {
		holder, leased := l.server.holder(a)
		if leased && holder > foreignClient && !p.Taken(a) && p.At(a).Name == "" && p.ReservedFor(a) == "" {
			out = append(out, a)
		}
	}
	return out
}

// confirmStart lets the host confirm the lease of a container that has started without an answer, as from a full server.
// It returns false if the host reports that it could not.
func (l *dhcpHost) confirmStart(a netip.Addr) bool {
	lease := l.only().leases.At(a)
	if lease == nil || !lease.Unconfirmed() && !lease.Loaded {
		return true
	}
	for range 2 { // after a refused renewal, the host requests a new lease
		lease.Next = l.clock
		l.run()
	}
	return lease.LastError == ""
}

// The process crashes at random disk writes, or between a DHCP request and its reply, or loses the reply. Other clients
// on the LAN lease and release addresses of the same server.
func TestLeasesAreNeitherLostNorLeakedInCrashes(t *testing.T) {
	t.Parallel()
	checkProperty(t, func(r *rapid.T) {
		l := newDHCPHost(t, map[string]string{"reserve.r": "10.77.0.103"})
		live := map[netip.Addr]string{}
		name := rapid.SampledFrom([]string{"", "", "a", "b", "r"})
		doing := func(r *rapid.T, do func() string) string {
			l.f.mu.Lock()
			l.f.mode = rapid.SampledFrom([]string{"crash before", "crash after", "fail", "uncertain before", "uncertain after"}).Draw(r, "mode")
			l.f.n, l.f.at = 0, rapid.IntRange(-4, 6).Draw(r, "step")
			l.f.mu.Unlock()
			answer := do()
			if l.f.dead {
				l.restart()
			}
			l.f.at = -1
			l.run()
			return answer
		}
		r.Repeat(map[string]func(*rapid.T){
			"request": func(r *rapid.T) {
				who := name.Draw(r, "name")
				want := rapid.SampledFrom([]string{"", "", "10.77.0.102", "10.77.0.103"}).Draw(r, "want")
				l.server.lose = rapid.IntRange(0, 3).Draw(r, "lose") == 0
				got := doing(r, func() string { return l.addressFor(leasedPool, who, want) })
				l.server.lose = false
				if strings.HasPrefix(got, "error") {
					if strings.Contains(got, "which another container of this host has") {
						r.Fatal(got)
					}
					return
				}
				p, err := netip.ParsePrefix(got)
				if err != nil || p.Bits() != 24 || p.Addr().Less(l.server.address(0)) || l.server.address(leasedSize-1).Less(p.Addr()) {
					r.Fatalf("%s is not the server's", got)
				}
				if have, ok := live[p.Addr()]; ok {
					r.Fatalf("%s for %q, and %q has it", got, who, have)
				}
				if !l.confirmStart(p.Addr()) {
					l.stopContainers(p.Addr().String()) // as weft doctor advises
					return
				}
				live[p.Addr()] = who
			},
			"release": func(r *rapid.T) {
				if len(live) == 0 {
					return
				}
				var have []netip.Addr
				for a := range live {
					have = append(have, a)
				}
				slices.SortFunc(have, netip.Addr.Compare)
				a := rapid.SampledFrom(have).Draw(r, "address")
				p := l.only()
				first := p.leases.At(a).Key == leases.NameKey(live[a]) // first means that this is the first container with its name
				if b := p.At(a); b.Name != "" {
					first = first && b.Rev != 0 // the binding is stored on disk
				}
				brief := p.leases.At(a).FirstRun && l.clock.Sub(p.leases.At(a).Started) < dhcprules.BriefRun
				doing(r, func() string { return l.do("free " + leasedPool + " " + a.String()) })
				p = l.only()
				_, leased := l.server.holder(a)
				if first && !brief && !leased && (p.At(a).Name == live[a] || live[a] == "r" && p.ReservedFor(a) != "") {
					r.Fatalf("%s is kept for %s, and not leased any more", a, live[a])
				}
				delete(live, a) // the engine never repeats a release
			},
			"restart": func(*rapid.T) { l.restart(); l.run() },
			"time": func(r *rapid.T) {
				l.clock = l.clock.Add(35 * time.Minute)
				doing(r, func() string { l.run(); return "" })
				l.clock = l.clock.Add(2 * time.Minute) // failed extensions are retried
				l.run()
			},
			"strangers": func(r *rapid.T) {
				a := l.server.address(rapid.IntRange(0, leasedSize-1).Draw(r, "address"))
				l.server.mu.Lock()
				defer l.server.mu.Unlock()
				if holder, leased := l.server.holder(a); !leased {
					l.server.leases[a] = serverLease{foreignClient, l.clock.Add(time.Hour)}
				} else if holder == foreignClient {
					delete(l.server.leases, a)
				}
			},
			"": func(r *rapid.T) {
				if left := l.leaked(); len(left) > 0 {
					r.Fatalf("%v are leased, and nobody has them", left)
				}
				p := l.only()
				for a := range live {
					ours := p.leases.At(a)
					holder, leased := l.server.holder(a)
					if !p.Taken(a) || ours == nil {
						r.Fatalf("%s is lost", a)
					}
					if !leased || holder != ours.Identity.IAID {
						r.Fatalf("%s is in use, and the lease is that of %d", a, holder)
					}
				}
				if l.server.declined > 0 {
					r.Fatal("declined what nobody else has")
				}
			},
		})
		l.do("unpool " + leasedPool)
		left, err := l.left()
		// Like its client, the displacement of a name outlives the network. So does the identity of a lease.
		left = slices.DeleteFunc(left, func(rec store.Record) bool {
			return strings.HasPrefix(rec.Key, displacedKeys) || strings.HasPrefix(rec.Key, grantKeys)
		})
		if err != nil || len(left) > 1 || left[0].Key != "ipam/duid" {
			r.Fatalf("left: %v %v", left, err)
		}
		if err := l.bolt.Close(); err != nil {
			r.Fatal(err)
		}
	})
}

// One failed disk write fails one request. The lease is not leaked, and the next request, which uses the same client,
// succeeds.
func TestFailedDiskWriteLeaksNoLease(t *testing.T) {
	for _, mode := range []string{"fail", "uncertain before", "uncertain after"} {
		for at := range 2 { // write 0 is the lease record, write 1 the address record
			l := newDHCPHost(t, nil)
			l.f.n, l.f.at, l.f.mode = 0, at, mode
			first := l.addressFor(leasedPool, "", "")
			l.f.at = -1
			if !strings.HasPrefix(first, "error") {
				t.Errorf("%s at %d: %s", mode, at, first)
			}
			l.run()
			if left := l.leaked(); len(left) > 0 {
				t.Errorf("%s at %d: left at the server: %v", mode, at, left)
			}
			if got := l.addressFor(leasedPool, "", ""); !strings.HasPrefix(got, "10.77.0.10") {
				t.Errorf("%s at %d: the next one: %s", mode, at, got)
			}
			if n := l.server.declined; n > 0 {
				t.Errorf("%s at %d: %d declined", mode, at, n)
			}
		}
	}
}

// If the server offers an address that is just being released, the request waits for the release instead of rejecting
// the offer.
func TestOfferOfAddressBeingReleasedIsAccepted(t *testing.T) {
	l := newDHCPHost(t, nil)
	var wg sync.WaitGroup
	for range leasedSize {
		wg.Go(func() {
			for range 30 {
				got := l.addressFor(leasedPool, "", "")
				if strings.Contains(got, dhcp.ErrRefused.Error()) || strings.Contains(got, dhcp.ErrNoOffer.Error()) {
					continue // the model server offers one address to several clients
				}
				if strings.HasPrefix(got, "error") {
					t.Error(got)
					return
				}
				l.do("free " + leasedPool + " " + strings.TrimSuffix(got, "/24"))
			}
		})
	}
	wg.Wait()
	if l.server.declined > 0 || len(l.leaked()) > 0 || len(l.only().leases.All()) > 0 || len(l.clientKeys()) > 0 {
		t.Errorf("%d declined, leaked %v, left %v %v", l.server.declined, l.leaked(), l.only().leases.All(), l.clientKeys())
	}
}

// The lease of a canceled request is released. It is not declined as if a LAN device used the address.
func TestCanceledRequestReleasesItsLease(t *testing.T) {
	l := newDHCPHost(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	l.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
		cancel()
		return ctx.Err()
	}
	_, err := l.RequestAddress(ctx, ipam.RequestAddressRequest{PoolID: leasedPool})
	if err == nil || l.server.declined > 0 || len(l.leaked()) > 0 || l.only().Len() > 0 {
		t.Errorf("%v, %d declined, leaked %v, %d taken", err, l.server.declined, l.leaked(), l.only().Len())
	}
}

// A renewal in progress must reach the server before the release of the lease, not after.
func TestReleaseDuringRenewalLeavesNoLease(t *testing.T) {
	l := newDHCPHost(t, nil)
	a := strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")
	l.server.hang = make(chan struct{})
	l.clock = l.clock.Add(31 * time.Minute)
	var running sync.WaitGroup
	l.dhcp.ExtendDue(t.Context(), &running)
	if got := l.do("free " + leasedPool + " " + a); got != "ok" {
		t.Error(got)
	}
	running.Wait()
	if len(l.server.leases) > 0 || len(l.only().leases.All()) > 0 {
		t.Errorf("left %v and %v", l.server.leases, l.only().leases.All())
	}
	if left, err := l.bolt.List(t.Context(), "ipam/lease/"); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}

func TestLeaseQueuedForReleaseIsNotRenewed(t *testing.T) {
	l := newDHCPHost(t, nil)
	a := strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")
	l.f.n, l.f.at, l.f.mode = 0, 0, "fail"
	if got := l.do("free " + leasedPool + " " + a); !strings.HasPrefix(got, "error") {
		t.Error(got)
	}
	l.clock = l.clock.Add(31 * time.Minute)
	if at, ok := l.dhcp.Next(); ok {
		t.Errorf("due at %v", at)
	}
	var running sync.WaitGroup
	l.dhcp.ExtendDue(t.Context(), &running)
	running.Wait()
	if l.server.asked > 0 {
		t.Errorf("asked %d times", l.server.asked)
	}
	l.run()
	if len(l.leaked()) > 0 || len(l.server.leases) > 0 {
		t.Errorf("left %v", l.server.leases)
	}
}

// A lease that seems to be granted in the future is renewed at once. An expired lease is counted once, however often it
// is checked.
func TestLeaseIsRenewedAfterClockJumpsBack(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "", "")
	l.clock = l.clock.Add(-10 * 365 * 24 * time.Hour)
	l.restart()
	if at, ok := l.dhcp.Next(); !ok || at.After(l.clock) {
		t.Errorf("due at %v, now is %v", at, l.clock)
	}
	l.server.step = func(func() error) error { return dhcp.ErrSilent }
	for range 70 {
		l.run()
		l.clock = l.clock.Add(time.Minute)
	}
	if c := l.only().leases.Counts; c.Expired != 1 || c.Silent < 5 {
		t.Errorf("%+v", c)
	}
}

func TestLANWithoutDHCPServerBlocksNoOtherNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newDHCPHost(t, nil)
		l.server.hang = make(chan struct{})
		asked := make(chan error)
		go func() {
			_, err := l.createPool("", map[string]string{"dhcp": "lan1"})
			asked <- err
		}()
		synctest.Wait() // wait until the request is blocked on the server
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		for range 20 {
			if _, err := l.RequestPool(ctx, ipam.RequestPoolRequest{AddressSpace: "weft-local"}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		close(l.server.hang)
		if err := <-asked; err != nil {
			t.Error(err)
		}
	})
}

// The process died while it released a pool. When the pool is created again, it has none of the old leases.
func TestRecreatedPoolReleasesLeasesOfCrashedRemoval(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "", "")
	l.f.n, l.f.at, l.f.mode = 0, 3, "crash before" // crash before the release is sent to the server
	l.do("unpool " + leasedPool)
	l.restart()
	if n := len(l.Status(t.Context()).Pools); n > 0 || len(l.server.leases) != 1 {
		t.Fatalf("%d pools, leased %v", n, l.server.leases)
	}
	if id, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"}); err != nil || id != leasedPool {
		t.Fatal(id, err)
	}
	if len(l.server.leases) > 0 {
		t.Errorf("left %v", l.server.leases)
	}
	got := l.addressFor(leasedPool, "", "")
	l.run()
	if len(l.server.leases) != 1 || !strings.HasPrefix(got, "10.77.0.") {
		t.Errorf("%s, leased %v", got, l.server.leases)
	}
}
