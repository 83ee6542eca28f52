package ledger

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

const burstHosts = 50

// slowSystem has one created network, and takes a second for each write. Concurrent writes find the same free address,
// and a refused batch is not rolled back.
type slowSystem struct {
	System
	mu        sync.Mutex
	network   Network
	addresses []Address
}

func newSlowSystem(subnet string) *slowSystem {
	n := Network{Subnet: netip.MustParsePrefix(subnet), Created: true}
	gateway := Address{Addr: n.Subnet.Addr().Next(), Gateway: true}
	return &slowSystem{network: n, addresses: []Address{gateway}}
}

func (*slowSystem) Space(context.Context, map[string]string) (string, error) { return "", nil }

func (s *slowSystem) Created(context.Context) ([]Network, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return []Network{s.network}, nil
}

func (s *slowSystem) Networks(ctx context.Context, _ string, _ netip.Prefix, _ string) ([]Network, error) {
	return s.Created(ctx)
}

func (s *slowSystem) write(change func()) {
	time.Sleep(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *slowSystem) SetUsers(_ context.Context, n Network) error {
	s.write(func() { s.network = n })
	return nil
}

func (s *slowSystem) all() []Address {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.addresses)
}

func (s *slowSystem) Marked(context.Context, Network, Mark) ([]Address, error) { return s.all(), nil }

func (s *slowSystem) At(_ context.Context, _ Network, a netip.Addr) ([]Address, error) {
	return slices.DeleteFunc(s.all(), func(x Address) bool { return x.Addr != a }), nil
}

func (s *slowSystem) CreateAddress(ctx context.Context, n Network, _ Mark, q ipamapi.Request) (netip.Addr, error) {
	created, err := s.CreateAddresses(ctx, n, []ipamapi.Request{q})
	if err != nil {
		return netip.Addr{}, err
	}
	return created[0], nil
}

func (s *slowSystem) CreateAddresses(_ context.Context, n Network, requests []ipamapi.Request) (created []netip.Addr, err error) {
	all := s.all()
	before := len(all)
	for _, q := range requests {
		a := q.Address
		if !a.IsValid() {
			a = n.Subnet.Addr().Next()
			for slices.ContainsFunc(all, func(x Address) bool { return x.Addr == a }) {
				a = a.Next()
			}
		}
		if !usable(n.Subnet, a) {
			s.mu.Lock()
			s.addresses = all
			s.mu.Unlock()
			return nil, server.Refuse("full")
		}
		created = append(created, a)
		all = append(all, Address{Addr: a, Host: q.Host, Key: q.Key})
	}
	s.write(func() { s.addresses = append(s.addresses, all[before:]...) })
	return created, nil
}

// Time is simulated. All hosts join a network and take an address, within the 8 seconds that a host waits for one call.
func TestBurstOfHostsDoesNotQueue(t *testing.T) {
	for name, c := range map[string]struct {
		subnet  string
		static  int // the number of hosts that ask for an address; two ask for each
		granted int
	}{
		"NextFree":    {"10.0.0.0/24", 0, burstHosts},
		"Static":      {"10.0.0.0/24", 30, burstHosts - 15},
		"FullNetwork": {"10.0.0.0/28", 0, 13},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSlowSystem(c.subnet)
				l := New(s, nil)
				began := time.Now()
				var granted atomic.Int32
				var hosts sync.WaitGroup
				for i := range burstHosts {
					q := ipamapi.Request{Host: strconv.Itoa(i), Key: "k", Network: c.subnet, Subnet: netip.MustParsePrefix(c.subnet)}
					if i < c.static {
						q.Address = netip.AddrFrom4([4]byte{10, 0, 0, byte(100 + i/2)})
					}
					hosts.Go(func() {
						if _, err := l.Network(t.Context(), q); err != nil {
							t.Error(err)
						}
						a, err := l.Take(t.Context(), q)
						if errors.As(err, new(server.Refusal)) {
							return
						}
						granted.Add(1)
						if found, _ := s.At(t.Context(), Network{}, a.Address); len(found) != 1 || found[0].Host != q.Host {
							t.Errorf("host %s got %s and error %v; the records are %v", q.Host, a.Address, err, found)
						}
					})
				}
				hosts.Wait()
				if took := time.Since(began); took >= 8*time.Second {
					t.Errorf("the last host waited %s", took)
				}
				if int(granted.Load()) != c.granted || len(s.addresses) != c.granted+1 || len(s.network.Users) != burstHosts {
					t.Errorf("%d grants, %d records and %d users", granted.Load(), len(s.addresses), len(s.network.Users))
				}
			})
		})
	}
}
