// Package servertest checks that a [server.Backend] keeps the contract, docs/address-server.yaml. It makes about a
// hundred calls, so it also suits a real system.
package servertest

import (
	"crypto/rand"
	"errors"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// Site is a backend, with the records that its system has before the test.
type Site struct {
	Backend server.Backend
	// Name and Subnet identify an existing network that no host created. It must have at least eight free addresses.
	Name   string
	Subnet netip.Prefix
	// FindOptions are the options that hosts need to use the existing network, if any.
	FindOptions map[string]string
	// Options are the options with which hosts can create two networks of Subnet's IP family, /28 or /64.
	Options map[string]string
	// NamesHolder is set if the backend refuses another host's address with a [server.HeldError].
	NamesHolder bool
}

// Run runs the contract tests one after the other. Each test releases what it allocated.
func Run(t *testing.T, s Site) {
	t.Helper()
	t.Run("Adopted", s.adopted)
	t.Run("Created", s.created)
	t.Run("AtOnce", s.concurrent)
	t.Run("Take", s.allocate)
	t.Run("OtherHost", s.otherHost)
	t.Run("HostToken", s.hostToken)
	t.Run("UnknownOption", s.unknownOption)
}

// adopted checks that hosts find the existing network, and that it stays when they leave.
func (s Site) adopted(t *testing.T) {
	a, b := s.host(t), s.host(t)
	n := a.join(s.existing())
	if n.Subnet != s.Subnet {
		t.Fatalf("network %s has subnet %s, want %s", s.Name, n.Subnet, s.Subnet)
	}
	sameNetwork(t, "by subnet", b.join(ipamapi.Request{Subnet: s.Subnet, Options: s.FindOptions}), n)
	a.allocate(netip.Addr{})
	b.allocate(netip.Addr{})
	a.release()
	a.release()
	b.releaseByKey() // the backend may ignore this release by key, because a host that has addresses releases by network ID
	b.release()
	sameNetwork(t, "after its last host left", a.join(s.existing()), n)
	a.holds()
	b.join(s.existing())
	b.holds()
}

// created checks that two hosts share a new network, which is deleted when the second host leaves.
func (s Site) created(t *testing.T) {
	a, b, c := s.host(t), s.host(t), s.host(t)
	q := s.fresh("weft-" + randomID())
	n := a.join(q)
	if n.Subnet.Bits() != q.PrefixLength || n.Subnet.Overlaps(s.Subnet) {
		t.Fatalf("got subnet %s, want a /%d beside %s", n.Subnet, q.PrefixLength, s.Subnet)
	}
	sameNetwork(t, "for another host", b.join(q), n)
	other := c.join(s.fresh(""))
	if other.Network == n.Network || other.Subnet.Overlaps(n.Subnet) {
		t.Fatalf("two networks: %+v and %+v", n, other)
	}
	sameNetwork(t, "without a name, repeated", c.must(s.Backend.Network, c.request), other)
	c.allocate(netip.Addr{})
	c.releaseByKey()
	c.releaseByKey()
	c.refused("take in a released network", s.Backend.Take, c.in(ipamapi.Request{Key: randomID(), Options: s.Options}))

	a.allocate(netip.Addr{})
	a.release() // host b has no address yet, but still uses the network
	addr := b.allocate(netip.Addr{})
	b.must(s.Backend.ReleaseNetwork, ipamapi.Request{Key: randomID()})
	a.release()
	b.holds(addr)
	b.release()
	b.release()
	b.must(s.Backend.GiveBack, b.in(ipamapi.Request{Address: addr}))
	c.refused("a network whose last host left", s.Backend.Network,
		ipamapi.Request{Key: randomID(), NetworkName: q.NetworkName, IPv6: q.IPv6, Options: s.FindOptions})
}

// concurrent repeats calls while the first is still running, and makes calls for several hosts at once.
func (s Site) concurrent(t *testing.T) {
	a, b, c := s.host(t), s.host(t), s.host(t)
	a.request, c.request = s.fresh("weft-"+randomID()), s.fresh("")
	b.request = a.request
	a.request.Key, b.request.Key, c.request.Key = randomID(), randomID(), randomID()
	hosts := []*host{a, a, b, c, c}
	got := together(t, len(hosts), func(i int) (ipamapi.Answer, error) { return hosts[i].call(s.Backend.Network, hosts[i].request) })
	a.network, b.network, c.network = got[0], got[2], got[3]
	sameNetwork(t, "repeated", got[1], got[0])
	sameNetwork(t, "for another host", got[2], got[0])
	sameNetwork(t, "without a name, repeated", got[4], got[3])

	hosts = []*host{a, a, a, b}
	key := randomID()
	keys := []string{key, key, randomID(), randomID()}
	got = together(t, len(hosts), func(i int) (ipamapi.Answer, error) {
		return hosts[i].call(s.Backend.Take, hosts[i].in(ipamapi.Request{Key: keys[i], Options: s.Options}))
	})
	w, x, y, z := got[0].Address, got[1].Address, got[2].Address, got[3].Address
	if w != x || x == y || x == z || y == z {
		t.Fatalf("got %s and %s for one key, %s for another, and %s for another host", w, x, y, z)
	}
	a.holds(x, y)
	b.holds(z)
}

// allocate follows one host's addresses through allocation, binding and release.
func (s Site) allocate(t *testing.T) {
	h := s.host(t)
	n := h.join(s.existing())
	q := h.in(ipamapi.Request{Key: randomID(), Options: s.FindOptions})
	first := h.must(s.Backend.Take, q)
	h.usable(first.Address)
	bind := h.in(ipamapi.Request{Address: first.Address, Endpoint: strings.Repeat("e", 64), MAC: "02:00:00:00:37:01"})
	h.must(s.Backend.Bind, bind)
	bind.Name = "web"
	h.must(s.Backend.Bind, bind)
	h.must(s.Backend.Bind, h.in(ipamapi.Request{Address: first.Address}))
	if again := h.must(s.Backend.Take, q); again.Address != first.Address {
		t.Errorf("one key got %s and %s", first.Address, again.Address)
	}
	second := h.allocate(netip.Addr{})
	h.allocate(second)
	h.holds(first.Address, second)

	for range 2 {
		h.must(s.Backend.GiveBack, h.in(ipamapi.Request{Address: second}))
	}
	h.holds(first.Address)
	h.refused("bind after give-back", s.Backend.Bind, h.in(ipamapi.Request{Address: second}))
	h.allocate(second)
	for what, addr := range map[string]netip.Addr{"the gateway": n.Gateway, "an address outside the subnet": n.Subnet.Addr().Prev()} {
		if addr.IsValid() {
			h.refused("take of "+what, s.Backend.Take, h.in(ipamapi.Request{Key: randomID(), Address: addr, Options: s.FindOptions}))
		}
	}
	h.holds(first.Address, second)
}

// otherHost tries every call on an address of another host.
func (s Site) otherHost(t *testing.T) {
	a, b := s.host(t), s.host(t)
	a.join(s.existing())
	b.join(s.existing())
	key := randomID()
	addr := a.must(s.Backend.Take, a.in(ipamapi.Request{Key: key, Options: s.FindOptions})).Address
	refusal := b.refused("take", s.Backend.Take, b.in(ipamapi.Request{Key: randomID(), Address: addr, Options: s.FindOptions}))
	if s.NamesHolder && !strings.Contains(refusal, a.id+" has it") {
		t.Errorf("the refusal does not name host %s: %s", a.id, refusal)
	}
	b.refused("bind", s.Backend.Bind, b.in(ipamapi.Request{Address: addr, Endpoint: strings.Repeat("e", 64)}))
	b.must(s.Backend.GiveBack, b.in(ipamapi.Request{Address: addr}))
	own := b.must(s.Backend.Take, b.in(ipamapi.Request{Key: key, Options: s.FindOptions})).Address
	if own == addr {
		t.Fatalf("two hosts with one key both got %s", addr)
	}
	b.holds(own)
	b.must(s.Backend.ReleaseNetwork, ipamapi.Request{Key: a.request.Key})
	b.release()
	a.holds(addr)
}

func (s Site) unknownOption(t *testing.T) {
	h := s.host(t)
	unknown := map[string]string{"no_such_option": "1"}
	q := s.existing()
	q.Key, q.Options = randomID(), map[string]string{"no_such_option": "1"}
	maps.Copy(q.Options, s.FindOptions)
	words := []string{h.refused("network", s.Backend.Network, q)}
	h.join(s.existing())
	words = append(words, h.refused("bind", s.Backend.Bind,
		h.in(ipamapi.Request{Address: h.allocate(netip.Addr{}), Endpoint: strings.Repeat("e", 64), Options: unknown})))
	for _, w := range words {
		if !strings.Contains(w, "no_such_option") {
			t.Errorf("the refusal does not name the option: %s", w)
		}
	}
}

func (s Site) existing() ipamapi.Request {
	return ipamapi.Request{NetworkName: s.Name, IPv6: s.Subnet.Addr().Is6(), Options: s.FindOptions}
}

// fresh returns a request for the next free subnet.
func (s Site) fresh(name string) ipamapi.Request {
	q := ipamapi.Request{NetworkName: name, PrefixLength: 28, Options: s.Options}
	if s.Subnet.Addr().Is6() {
		q.PrefixLength, q.IPv6 = 64, true
	}
	return q
}

func randomID() string { return strings.ToLower(rand.Text()[:12]) }

func sameNetwork(t *testing.T, what string, got, want ipamapi.Answer) {
	t.Helper()
	if got.Network != want.Network || got.Subnet != want.Subnet || got.Gateway != want.Gateway {
		t.Fatalf("the network %s is %+v, want %+v", what, got, want)
	}
}

// together makes n calls at once, all of which must succeed.
func together(t *testing.T, n int, f func(int) (ipamapi.Answer, error)) []ipamapi.Answer {
	t.Helper()
	answers, errs := make([]ipamapi.Answer, n), make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { answers[i], errs[i] = f(i) })
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return answers
}
