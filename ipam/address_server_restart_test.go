package ipam

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/waittest"
)

// waits starts an endpoint at 10.88.0.N, and reports whether that called the server.
func (s *planned) waits(h served, n int, options map[string]string) bool {
	before := s.count(ipamapi.Bind)
	h.bind(fmt.Sprint("10.88.0.", n), fmt.Sprint("e", n), options)
	return s.count(ipamapi.Bind) > before
}

// TestServerRestarts: containers that have run ask nothing, whichever address they get, and have only their own labels.
func TestServerRestarts(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "")
	containers := []map[string]string{nil, {"groups": "web"}, {"groups": "db"}, {"mac": "02:00:00:00:00:2a"}, {"groups": "late"}}
	for i, options := range containers {
		h.want(fmt.Sprintf("addr POOL -> 10.88.0.%d/24", 2+i))
		if options["groups"] == "late" { // the server never answers for this one
			h.after(0)
			s.set("away", nil)
		}
		if !s.waits(h, 2+i, options) {
			t.Errorf("%v: the first start did not ask", options)
		}
	}
	h.want("addr POOL -> 10.88.0.7/24", "free POOL 10.88.0.7 -> ok") // never bound
	for shift := range 6 {
		for i := range containers {
			h.want(fmt.Sprintf("free POOL 10.88.0.%d -> ok", 2+(i+shift)%6))
		}
		if shift%2 == 0 {
			h.restart()
		}
		h.after(time.Hour)
		for i, options := range containers {
			a, before := fmt.Sprint("10.88.0.", 2+(i+shift+1)%6), s.count(ipamapi.Bind)
			h.want("addr POOL " + a + " -> " + a + "/24")
			if got := h.bind(a, "e"+a[len("10.88.0."):], options); got != "" || s.count(ipamapi.Bind) > before {
				t.Errorf("%v at %s: label %q after %d calls", options, a, got, s.count(ipamapi.Bind)-before)
			}
		}
	}
	labels := map[string]string{}
	h.stocks.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, l map[string]string) error {
		labels[endpoint] = l["iface-id"]
		return nil
	}
	s.set("", nil)
	h.after(0)
	if want := map[string]string{"e2": "10.88.0.2-", "e3": "10.88.0.3-web", "e4": "10.88.0.4-db", "e5": "10.88.0.5-", "e6": "10.88.0.6-late"}; !maps.Equal(labels, want) {
		t.Error(labels)
	}
}

// TestServerRestartsInTwoPools: containers with an address in each of two pools swap them while the servers hang. They
// ask nothing, also after a restart of the plugin, and get their own labels in both pools when the servers are back.
func TestServerRestartsInTwoPools(t *testing.T) {
	t.Parallel()
	for name, second := range map[string]string{"dual stack": "6 server=unix:site.sock", "one server": "4 server=unix:site.sock", "two servers": "4 server=unix:other.sock"} {
		for _, plugin := range []string{"runs on", "restarts before the stop", "restarts after the stop"} {
			t.Run(name+", plugin "+plugin, func(t *testing.T) {
				t.Parallel()
				s, other := newPlanned(t), newPlanned(t)
				must(t, os.Symlink(other.dir+"/site.sock", s.dir+"/other.sock"))
				h := s.lab("a", "server.spare=0")
				pools := []string{sitePool, h.do("pool local " + second + " server.spare=0")}
				calls := func() int {
					return s.count(ipamapi.Take) + s.count(ipamapi.Bind) + other.count(ipamapi.Take) + other.count(ipamapi.Bind)
				}
				var frees []string
				want, got := map[string]string{}, map[string]string{} // labels by endpoint and address
				start := func(endpoint, group, chosenMAC string) (labels string) {
					for _, pool := range pools {
						a := netip.MustParsePrefix(h.do("addr " + pool))
						q := ipamapi.Request{Subnet: a.Masked(), Address: a.Addr(), Endpoint: endpoint, Options: map[string]string{"groups": group}}
						q.MAC = cmp.Or(chosenMAC, fmt.Sprintf("02:00:00:00:00:%02x", a.Addr().As16()[15]))
						l, err := h.Bind(t.Context(), q, chosenMAC != "")
						must(t, err)
						labels += l["iface-id"]
						frees = append(frees, fmt.Sprint("free ", pool, " ", a.Addr(), " -> ok"))
						want[fmt.Sprint(endpoint, " ", a.Addr())] = fmt.Sprint(a.Addr(), "-", group)
					}
					return labels
				}
				const mac = "02:00:00:00:00:2a"
				start("e1", "web", "")
				start("e2", "db", mac)
				if plugin == "restarts before the stop" {
					h.restart()
				}
				h.want(frees...)
				if plugin == "restarts after the stop" {
					h.restart()
				}
				h.after(0) // before a call has ended, nobody would wait
				s.set("hangs", nil)
				other.set("hangs", nil)
				h.clock = h.clock.Add(time.Hour) // nor soon after a stop
				clear(want)
				before := calls()
				if labels := start("e3", "db", mac) + start("e4", "web", ""); labels != "" || calls() > before {
					t.Errorf("labels %q after %d calls", labels, calls()-before)
				}
				s.set("", nil)
				other.set("", nil)
				h.restart() // the binds that are due are on record
				h.stocks.Label = func(_ context.Context, _ netip.Prefix, a netip.Addr, endpoint string, l map[string]string) error {
					got[fmt.Sprint(endpoint, " ", a)] = l["iface-id"]
					return nil
				}
				if h.after(0); !maps.Equal(got, want) {
					t.Errorf("labels %v, want %v", got, want)
				}
			})
		}
	}
}

// TestServerAnotherOfAKind: an additional container starts with its labels, unless one like it has only just stopped.
func TestServerAnotherOfAKind(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "")
	start := func(n int, waits bool) {
		t.Helper()
		if h.want(fmt.Sprintf("addr POOL 10.88.0.%d -> …/24", n)); s.waits(h, n, nil) != waits {
			t.Errorf("at .%d: want waiting %v", n, waits)
		}
	}
	start(2, true)
	start(3, true)
	h.want("free POOL 10.88.0.2 -> ok")
	start(4, false) // gets in between
	start(5, false)
	h.after(time.Minute)
	h.want("addr POOL 10.88.0.2 -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok") // a start that fails early is no stop
	start(6, true)
}

// TestServerLateStart: a container that was on record at the plugin's start does not wait, although its address is gone.
func TestServerLateStart(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL -> 10.88.0.2/24")
	h.bind("10.88.0.2", "e2", nil)
	h.want("free POOL 10.88.0.2 -> ok")
	h.restart()
	h.after(time.Hour)
	if h.want("addr POOL 10.88.0.9 -> 10.88.0.9/24"); len(s.of("a")) != 1 || s.waits(h, 9, nil) {
		t.Error("it waits, or the server has", s.of("a"))
	}
}

// TestServerSwapCutShort: the plugin restarts after one container has taken the address of another, with its record.
func TestServerSwapCutShort(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, web, db := s.lab("a", ""), map[string]string{"groups": "web"}, map[string]string{"groups": "db"}
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24")
	h.bind("10.88.0.2", "e2", web)
	h.bind("10.88.0.3", "e3", db)
	h.bind("10.88.0.2", "e4", db)
	if h.restart(); s.waits(h, 3, web) {
		t.Error("web waits")
	}
	if h.after(0); !s.waits(h, 2, map[string]string{"groups": "new"}) {
		t.Error("new options are not checked")
	}
}

// TestServerRefusesMACLater: that costs other containers with the same options nothing.
func TestServerRefusesMACLater(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
	h.bind("10.88.0.2", "e2", nil)
	s.set("away", nil)
	h.bind("10.88.0.3", "e3", map[string]string{"mac": "02:00:00:00:00:2a"})
	s.set("", func(_ string, a *ipamapi.Answer) { a.Labels = map[string]string{"odd": "1"} })
	h.after(0)
	if h.want("free POOL 10.88.0.2 -> ok"); !strings.Contains(h.state().Trouble, "10.88.0.3") || s.waits(h, 4, nil) {
		t.Errorf("no refusal, or a start waits: %+v", h.state())
	}
}

// TestServerFailsOneBind: one round brings the labels of the others and the spares. If the switch takes no label, the
// round does not try them all again before each call.
func TestServerFailsOneBind(t *testing.T) {
	t.Parallel()
	const endpoints = 30
	s := newPlanned(t)
	h, tries, labeled := s.lab("a", ""), 0, map[string]bool{}
	for n := 2; n < 2+endpoints; n++ {
		h.want(fmt.Sprintf("addr POOL -> 10.88.0.%d/24", n))
	}
	h.restart()
	for n := 2; n < 2+endpoints; n++ {
		s.waits(h, n, nil)
	}
	s.set("fails bind e2", nil)
	h.stocks.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, _ map[string]string) error {
		tries, labeled[endpoint] = tries+1, true
		return io.EOF
	}
	if h.after(0); len(labeled) != endpoints-1 || tries > 3*endpoints || h.state().Spare != 8 || !strings.Contains(h.state().Trouble, "502") {
		t.Errorf("%d endpoints in %d tries; %+v", len(labeled), tries, h.state())
	}
	for n := 2; n < 2+endpoints; n++ {
		must(t, h.SetContainerName(t.Context(), "", siteSubnet, netip.MustParseAddr(fmt.Sprint("10.88.0.", n)), "named"))
	}
	s.set("fails bind", nil)
	before := s.count(ipamapi.Bind)
	if h.after(0); s.count(ipamapi.Bind)-before > 2 {
		t.Errorf("%d calls in one round to a server that fails", s.count(ipamapi.Bind)-before)
	}
}

// TestServerFailsGiveBack: an address that cannot be given back holds up no other's labels.
func TestServerFailsGiveBack(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, label := s.lab("a", "server.spare=0"), ""
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24", "free POOL 10.88.0.2 -> ok")
	h.bind("10.88.0.3", "old", nil)
	s.set("fails "+ipamapi.GiveBack, nil)
	h.after(time.Hour)
	h.want("free POOL 10.88.0.3 -> ok")
	h.bind("10.88.0.4", "restarted", nil)
	h.stocks.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, l map[string]string) error {
		if endpoint == "restarted" {
			label = l["iface-id"]
		}
		return nil
	}
	for range 3 {
		h.after(5 * time.Second)
	}
	if label == "" {
		t.Errorf("no labels: %+v", h.state())
	}
}

// TestServerRefusedStop: a refused container's next start shows the refusal, also if it stops while its bind is due again.
func TestServerRefusedStop(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, odd := s.lab("a", ""), map[string]string{"odd": "1"}
	h.want("addr POOL -> 10.88.0.2/24")
	s.set("away", nil)
	h.bind("10.88.0.2", "e1", odd)
	s.set("", nil)
	h.after(0)
	s.set("fails "+ipamapi.Bind, nil)
	h.after(time.Minute)
	s.set("", nil)
	h.want("free POOL 10.88.0.2 -> ok", "addr POOL -> 10.88.0.2/24")
	if got := h.bind("10.88.0.2", "e2", odd); !strings.Contains(got, "odd") {
		t.Errorf("got %q, want the refusal", got)
	}
}

// TestServerHangsOnOneBind: the others have their turn before that call is repeated.
func TestServerHangsOnOneBind(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
	h.restart()
	for n := 2; n < 5; n++ {
		s.waits(h, n, nil)
	}
	s.set("hangs on e2", nil)
	h.stocks.CallTime = time.Second // the others get another turn if a busy machine exceeds it
	waittest.Until(t, "the other binds", func() bool {
		h.after(0)
		all := s.plan().Networks[0].Addresses
		return all[netip.MustParseAddr("10.88.0.3")].Endpoint+all[netip.MustParseAddr("10.88.0.4")].Endpoint == "e3e4"
	})
	if got := h.state().Trouble; !strings.Contains(got, "address 10.88.0.2: ") {
		t.Error(got)
	}
}

// TestServerRefusesLater: a refusal costs other containers nothing, and fails the next start of its own.
func TestServerRefusesLater(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, web := s.lab("a", ""), map[string]string{"groups": "web"}
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24", "addr POOL -> 10.88.0.5/24")
	h.bind("10.88.0.2", "e2", web)
	s.set("away", nil)
	h.bind("10.88.0.3", "e3", web)
	s.set("", func(_ string, a *ipamapi.Answer) { a.Labels = map[string]string{"odd": "1"} })
	h.want("free POOL 10.88.0.2 -> ok")
	if h.after(time.Minute); !strings.Contains(h.state().Trouble, "10.88.0.3") || s.waits(h, 4, web) {
		t.Errorf("no refusal, or the other's restart waits: %+v", h.state())
	}
	h.want("free POOL 10.88.0.3 -> ok")
	if got := h.bind("10.88.0.5", "e5", web); !strings.Contains(got, "wrong answer") {
		t.Errorf("the refused container starts with %q", got)
	}
}

// TestServerLabelsFirst: an endpoint gets its labels before the stock is filled up.
func TestServerLabelsFirst(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, takes := s.lab("a", ""), 0
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24")
	h.bind("10.88.0.2", "e2", nil)
	h.want("free POOL 10.88.0.2 -> ok")
	h.bind("10.88.0.3", "e3", nil)
	h.stocks.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, _ map[string]string) error {
		if endpoint == "e3" && takes == 0 {
			takes = s.count(ipamapi.Take)
		}
		return nil
	}
	if h.after(0); takes != 2 {
		t.Errorf("after %d takes", takes)
	}
}

// TestServerLabelsAtOnce: labels need no timer, although the endpoint comes to exist at the very end of a round.
func TestServerLabelsAtOnce(t *testing.T) {
	t.Parallel()
	s := newPlanned(t)
	h, a := s.lab("a", "server.spare=0"), netip.MustParseAddr("10.88.0.2")
	h.want("addr POOL -> 10.88.0.2/24")
	h.bind("10.88.0.2", "e1", nil)
	h.after(0)
	h.stocks.TendTime = time.Hour
	var calls atomic.Int32
	h.stocks.Label = func(context.Context, netip.Prefix, netip.Addr, string, map[string]string) error {
		if calls.Add(1) == 2 { // the last of an idle round
			h.Assigned("", siteSubnet, a, "e1", [6]byte{})
			waittest.Until(t, "the loop wakes", func() bool { return len(h.stocks.Wake) == 0 })
			time.Sleep(10 * time.Millisecond) // a slow switch, so that the loop finds this round still running
		}
		return nil
	}
	<-h.stocks.Wake
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	loop.Go(func() { _ = h.stocks.Run(ctx) })
	defer loop.Wait()
	defer cancel()
	waittest.Until(t, "another round", func() bool { return calls.Load() > 2 })
}
