// Package ledgertest has the tests that are the same for every emulated system.
package ledgertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/contrib/weft-ipam/server/servertest"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// Plan lists the records that an emulator starts with, in its default space and in the space that the test's options
// select.
type Plan struct {
	Full, Container netip.Prefix // two network containers; the networks Lab and Rest together fill the container Full
	Rest            netip.Prefix // a network that takes up the part of the container Full that Lab leaves free
	Lab             netip.Prefix // a network named "lab", with other people's records at its first and third addresses
	Bare            netip.Prefix // a network without a name or addresses, at the start of Container
}

// Plans has one Plan for each IP family.
var Plans = []Plan{
	{P("10.1.0.0/23"), P("10.2.0.0/16"), P("10.1.1.0/24"), P("10.1.0.0/24"), P("10.2.0.0/24")},
	{P("fd00:1::/63"), P("fd00:2::/48"), P("fd00:1:0:1::/64"), P("fd00:1::/64"), P("fd00:2::/64")},
}

// Containers returns the network containers of all plans.
func Containers() (all []netip.Prefix) {
	for _, p := range Plans {
		all = append(all, p.Full, p.Container)
	}
	return all
}

// P parses a subnet.
func P(s string) netip.Prefix { return netip.MustParsePrefix(s) }

// Nth returns the address at offset n in a subnet.
func Nth(p netip.Prefix, n int) netip.Addr {
	a := p.Addr()
	for range n {
		a = a.Next()
	}
	return a
}

// Emulator stands in for an IPAM system. It fails the test if one of its initial records is changed or deleted.
type Emulator interface {
	http.Handler
	// Open starts a backend.
	Open(url string) (server.Backend, error)
	// Dump returns all records, without their IDs.
	Dump() string
	// Plant adds an address record that does not belong to weft to the default space.
	Plant(netip.Addr)
}

// Site is an emulator on loopback, and a backend for it.
type Site struct {
	server.Backend
	URL string

	t         *testing.T
	emulator  Emulator
	delay     atomic.Pointer[func(*http.Request)] // if set, delay runs before each request
	mu        sync.Mutex                          // mu guards the emulator and the fields below
	left      int                                 // left counts down the requests; the request at which it reaches 0 fails
	lose      bool                                // if lose is set, the failing request is carried out, but its response is cut off
	forbidden string                              // POST requests are denied if their path contains this text
}

// Start serves an emulator until the test ends.
func Start(t *testing.T, e Emulator) *Site {
	t.Helper()
	s := &Site{t: t, emulator: e}
	h := httptest.NewServer(http.HandlerFunc(s.serve))
	t.Cleanup(h.Close)
	s.URL = h.URL
	s.restart()
	return s
}

func (s *Site) restart() {
	var err error
	if s.Backend, err = s.emulator.Open(s.URL); err != nil {
		s.t.Fatal(err)
	}
}

func (s *Site) serve(w http.ResponseWriter, r *http.Request) {
	if delay := s.delay.Load(); delay != nil {
		(*delay)(r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left--
	switch {
	case s.forbidden != "" && r.Method == http.MethodPost && strings.Contains(r.URL.Path, s.forbidden):
		http.Error(w, `{"detail": "no permission"}`, http.StatusForbidden)
	case s.left != 0:
		s.emulator.ServeHTTP(w, r)
	case s.lose:
		s.emulator.ServeHTTP(httptest.NewRecorder(), r)
		w.Header().Set("Content-Length", "1") // announce a response body, but send none
	default:
		http.Error(w, "<html>down</html>", http.StatusServiceUnavailable)
	}
}

// Locked runs f while the emulator handles no request.
func (s *Site) Locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Dump returns the emulator's records.
func (s *Site) Dump() (text string) {
	s.Locked(func() { text = s.emulator.Dump() })
	return text
}

// Call is a method of a backend.
type Call func(server.Backend, context.Context, ipamapi.Request) (ipamapi.Answer, error)

// These are the backend's methods as Call values. Take allocates an address, and Give releases one.
var (
	Network Call = server.Backend.Network
	Take    Call = server.Backend.Take
	Bind    Call = server.Backend.Bind
	Give    Call = server.Backend.GiveBack
	List    Call = server.Backend.List
	Release Call = server.Backend.ReleaseNetwork
)

// Must makes a call, and fails the test if the call fails.
func (s *Site) Must(call Call, q ipamapi.Request) ipamapi.Answer {
	s.t.Helper()
	a, err := call(s.Backend, s.t.Context(), q)
	if err != nil {
		s.t.Fatalf("%+v: %v", q, err)
	}
	return a
}

// Refused makes a call, and checks that it is refused with these words and changes nothing.
func (s *Site) Refused(call Call, q ipamapi.Request, words string) {
	s.t.Helper()
	before := s.Dump()
	if _, err := call(s.Backend, s.t.Context(), q); !errors.As(err, new(server.Refusal)) || !strings.Contains(err.Error(), words) {
		s.t.Errorf("%+v: got %v, want a refusal with %q", q, err, words)
	}
	s.Has(before)
}

// Has checks that the emulator's records equal want.
func (s *Site) Has(want string) {
	s.t.Helper()
	if got := s.Dump(); got != want {
		s.t.Fatalf("the emulator has\n%s\nwant\n%s", got, want)
	}
}

// Shows checks that one record has all the words.
func (s *Site) Shows(words ...string) {
	s.t.Helper()
lines:
	for line := range strings.Lines(s.Dump()) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue lines
			}
		}
		return
	}
	s.t.Errorf("no record has %q:\n%s", words, s.Dump())
}

// broken makes a call whose nth HTTP request fails, and reports whether the call made that many requests.
func (s *Site) broken(call Call, q ipamapi.Request, nth int, lose bool) (ipamapi.Answer, bool) {
	s.t.Helper()
	s.Locked(func() { s.left, s.lose = nth, lose })
	a, err := call(s.Backend, s.t.Context(), q)
	var hit bool
	s.Locked(func() { hit, s.left = s.left <= 0, 0 })
	if hit != (err != nil) || errors.As(err, new(server.Refusal)) {
		s.t.Fatalf("%+v: request %d failed: %t, but the error is %#v", q, nth, hit, err)
	}
	return a, hit
}

// Run runs the tests for both IP families. options select the second space.
func Run(t *testing.T, options map[string]string, emulate func(*testing.T) Emulator) {
	t.Helper()
	run(t, options, emulate, map[string]func(suite){
		"Contract": suite.contract, "Foreign": suite.foreign, "Gateway": suite.gateway, "Refused": suite.refused, "Plugin": suite.plugin,
		"SlowRequest": suite.slowRequest, "SameAddress": suite.sameAddress,
	})
}

// RunFaults runs the long tests, in which every request fails once. They make one call at a time.
func RunFaults(t *testing.T, options map[string]string, emulate func(*testing.T) Emulator) {
	t.Helper()
	run(t, options, emulate, map[string]func(suite){"Repeated": suite.repeated, "Abandoned": suite.abandoned})
}

func run(t *testing.T, options map[string]string, emulate func(*testing.T) Emulator, tests map[string]func(suite)) {
	t.Helper()
	for i, p := range Plans {
		for name, test := range tests {
			t.Run(fmt.Sprintf("IPv%d/%s", 4+2*i, name), func(t *testing.T) {
				t.Parallel()
				test(suite{p, t, options, emulate, []int{28, 64}[i], i == 1})
			})
		}
	}
}

type suite struct {
	Plan
	t       *testing.T
	options map[string]string
	emulate func(*testing.T) Emulator
	bits    int
	ipv6    bool
}

// free returns an unused subnet of the network container.
func (x suite) free(bits int) netip.Prefix {
	if x.ipv6 {
		return netip.PrefixFrom(netip.MustParseAddr("fd00:2:0:90::"), bits)
	}
	return netip.PrefixFrom(netip.MustParseAddr("10.2.90.0"), bits)
}

func (x suite) contract() {
	t := x.t
	for _, options := range []map[string]string{nil, x.options} {
		s := Start(t, x.emulate(t))
		before := s.Dump()
		servertest.Run(t, servertest.Site{Backend: s.Backend, NamesHolder: true, Name: "lab", Subnet: x.Lab, FindOptions: options, Options: options})
		s.Has(before)
	}
}

// life takes three networks through every API call, and returns the response and the records after each call.
func (x suite) life(s *Site, do func(Call, ipamapi.Request) ipamapi.Answer) (history []string) {
	step := func(call Call, q ipamapi.Request) ipamapi.Answer {
		a := do(call, q)
		history = append(history, fmt.Sprintf("%+v\n%+v\n%s", q, a, s.Dump()))
		return a
	}
	for _, q := range []ipamapi.Request{{NetworkName: "blue", PrefixLength: x.bits}, {Subnet: x.free(x.bits)}, {NetworkName: "lab"}} {
		q.Host, q.Key, q.IPv6, q.Options = "a", "n1", x.ipv6, x.options
		n := step(Network, q)
		q.Host = "b"
		step(Network, q)
		first := step(Take, ipamapi.Request{Host: "a", Network: n.Network, Key: "k1", Options: x.options}).Address
		step(Take, ipamapi.Request{Host: "a", Network: n.Network, Key: "k2", Options: x.options, Address: Nth(n.Subnet, 9)})
		step(Take, ipamapi.Request{Host: "a", Network: n.Network, Key: "k3", Options: x.options})
		step(Bind, ipamapi.Request{Host: "a", Network: n.Network, Address: first, Endpoint: "e", Name: "web", MAC: "02:00:00:00:00:01"})
		step(Bind, ipamapi.Request{Host: "a", Network: n.Network, Address: first})
		step(List, ipamapi.Request{Host: "a", Network: n.Network})
		step(Give, ipamapi.Request{Host: "a", Network: n.Network, Address: first})
		step(Release, ipamapi.Request{Host: "a", Network: n.Network})
		step(Release, ipamapi.Request{Host: "b", Key: "n1"})
	}
	return history
}

// everyFault runs f for each request number and both kinds of fault, until f reports that no call makes that many
// requests. In the short test tier, it stops after the third request of each call.
func everyFault(t *testing.T, f func(nth int, lose bool) (hit bool)) {
	t.Helper()
	last := tiertest.Size(t, math.MaxInt, 3)
	nth := 1
	for ; nth <= last && f(nth, false) && f(nth, true); nth++ {
		if nth > 50 {
			t.Fatal("a call makes more than 50 requests")
		}
	}
	if nth < 3 {
		t.Fatal("no request was made to fail")
	}
}

// repeated fails every request of every call in turn. A second backend repeats the call, and the result must be the
// same as without the fault.
func (x suite) repeated() {
	t := x.t
	if x.ipv6 {
		tiertest.OnlyAll(t, "the short form has IPv4 only")
	}
	s := Start(t, x.emulate(t))
	before := s.Dump()
	want := x.life(s, s.Must)
	s.Has(before)
	backends := [2]server.Backend{s.Backend}
	s.restart()
	backends[1] = s.Backend
	everyFault(t, func(nth int, lose bool) (some bool) {
		got := x.life(s, func(call Call, q ipamapi.Request) ipamapi.Answer {
			s.Backend = backends[0]
			a, hit := s.broken(call, q, nth, lose)
			s.Backend = backends[1]
			if hit {
				some, a = true, s.Must(call, q)
			}
			return a
		})
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("after request %d failed (carried out: %t):\n%s\nwant\n%s", nth, lose, got[i], want[i])
			}
		}
		return some
	})
}

// abandoned has a host release a network for which it never got a response.
func (x suite) abandoned() {
	t := x.t
	s := Start(t, x.emulate(t))
	q := ipamapi.Request{Key: "n", NetworkName: "blue", PrefixLength: x.bits, IPv6: x.ipv6}
	for _, q.Host = range []string{"creator", "second"} {
		before := s.Dump()
		everyFault(t, func(nth int, lose bool) bool {
			_, hit := s.broken(Network, q, nth, lose)
			s.Must(Release, ipamapi.Request{Host: q.Host, Key: q.Key})
			s.Has(before)
			return hit
		})
		n := s.Must(Network, q)
		s.Must(Take, ipamapi.Request{Host: q.Host, Network: n.Network, Key: "k"})
	}
	before := s.Dump()
	q.Key = "later" // a host that already uses the network keeps its addresses
	s.Must(Network, q)
	s.Must(Release, ipamapi.Request{Host: q.Host, Key: q.Key})
	s.Has(before)
}

func (x suite) foreign() {
	t := x.t
	e := x.emulate(t)
	s := Start(t, e)
	q := ipamapi.Request{Host: "a", Key: "k", Address: Nth(x.Lab, 3)}
	q.Network = s.Must(Network, ipamapi.Request{Host: "a", Key: "n", Subnet: x.Lab}).Network
	s.Refused(Take, q, "not free")
	s.Refused(Bind, q, "not granted")
	s.Must(Give, q)

	// An empty network that no host created stays, and so does the reservation of its gateway.
	q.Network = s.Must(Network, ipamapi.Request{Host: "a", Key: "n", NetworkName: "unknown", Subnet: x.Bare}).Network
	before := s.Dump()
	s.Must(Release, q)
	s.Has(before)

	n := s.Must(Network, ipamapi.Request{Host: "a", Key: "n", NetworkName: "blue", Subnet: x.free(x.bits)})
	s.Locked(func() { e.Plant(Nth(n.Subnet, 2)) })
	var want []netip.Addr
	for i := range 7 { // enough addresses for several result pages
		want = append(want, Nth(n.Subnet, 3+i))
		s.Must(Take, ipamapi.Request{Host: "a", Network: n.Network, Key: fmt.Sprint(i)})
	}
	s.Must(Release, ipamapi.Request{Host: "A", Network: n.Network})
	if got := s.Must(List, ipamapi.Request{Host: "a", Network: n.Network}).Addresses; !reflect.DeepEqual(got, want) {
		t.Errorf("the list is %v, want %v", got, want)
	}
	s.Must(Release, ipamapi.Request{Host: "a", Network: n.Network})
	if again := s.Must(Network, ipamapi.Request{Host: "b", Key: "n", NetworkName: "blue", IPv6: x.ipv6}); !reflect.DeepEqual(again, n) {
		t.Errorf("a network with another person's address became %+v, want %+v", again, n)
	}
	if got := s.Must(List, ipamapi.Request{Host: "a", Network: n.Network}).Addresses; got != nil {
		t.Errorf("the host still has %v", got)
	}
}

func (x suite) gateway() {
	t := x.t
	s := Start(t, x.emulate(t))
	subnet := x.free(x.bits)
	options := map[string]string{"gateway": Nth(subnet, 2).String()}
	for i, c := range []struct {
		q              ipamapi.Request
		gateway, first int
	}{
		{ipamapi.Request{Subnet: x.Lab}, 1, 2},
		{ipamapi.Request{Subnet: x.Bare}, 1, 2},
		{ipamapi.Request{Subnet: subnet, Options: options}, 2, 1},
		{ipamapi.Request{Subnet: subnet}, 2, 3},
	} {
		c.q.Host, c.q.Key = "a", fmt.Sprint(i)
		n := s.Must(Network, c.q)
		c.q.Network = n.Network
		if got := s.Must(Take, c.q).Address; n.Gateway != Nth(n.Subnet, c.gateway) || got != Nth(n.Subnet, c.first) {
			t.Errorf("%+v: gateway %s and address %s, want numbers %d and %d", c.q, n.Gateway, got, c.gateway, c.first)
		}
		s.Refused(Take, ipamapi.Request{Host: "a", Key: "g", Network: n.Network, Address: n.Gateway}, "not free")
	}
	s.Refused(Network, ipamapi.Request{Host: "b", Key: "n", Subnet: subnet, Options: map[string]string{"gateway": Nth(subnet, 5).String()}}, "has gateway")
	s.Refused(Network, ipamapi.Request{Host: "b", Key: "n", Subnet: x.Lab, Options: map[string]string{"gateway": Nth(x.Lab, 2).String()}}, "granted to host a")
	s.Refused(Network, ipamapi.Request{Host: "b", Key: "n", PrefixLength: x.bits, IPv6: x.ipv6, Options: options}, "give --subnet too")
}

func (x suite) refused() {
	t := x.t
	s := Start(t, x.emulate(t))
	longest, elsewhere := x.Lab.Addr().BitLen()-2, maps.Clone(x.options)
	for key := range elsewhere {
		elsewhere[key] = "nowhere"
	}
	for words, q := range map[string]ipamapi.Request{
		"give --subnet or server.prefix": {NetworkName: "red"},
		"leave out --subnet":             {NetworkName: "lab", Subnet: x.Bare},
		"overlaps " + x.Bare.String():    {Subnet: netip.PrefixFrom(x.Bare.Addr(), x.Bare.Bits()-1)},
		"overlaps":                       {Subnet: netip.PrefixFrom(x.Bare.Addr(), x.Bare.Bits()+1)},
		"in no --container":              {Subnet: P("192.0.2.0/24")},
		"no container has a free":        {PrefixLength: 8},
		"has no room":                    {PrefixLength: longest + 1},
		"printable":                      {NetworkName: strings.Repeat("n", 201), PrefixLength: x.bits},
		`"nowhere"`:                      {PrefixLength: x.bits, Options: elsewhere},
	} {
		q.Host, q.Key, q.IPv6 = "a", "n", x.ipv6
		s.Refused(Network, q, words)
	}
	s.Refused(List, ipamapi.Request{Host: "a", Network: "nonsense"}, "no network")

	n := s.Must(Network, ipamapi.Request{Host: "a", Key: "n", PrefixLength: longest, IPv6: x.ipv6})
	s.Must(Take, ipamapi.Request{Host: "a", Key: "1", Network: n.Network})
	if x.ipv6 { // IPv6 has no broadcast address, so one more address is free
		s.Must(Take, ipamapi.Request{Host: "a", Key: "2", Network: n.Network})
	}
	s.Refused(Take, ipamapi.Request{Host: "a", Key: "3", Network: n.Network}, "network")
}
