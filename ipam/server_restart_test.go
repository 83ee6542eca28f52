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

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// waits binds an endpoint to 10.88.0.N, and reports whether the bind had to call the server.
func (s *testServer) waits(h serverHost, n int, options map[string]string) bool {
	before := s.count(ipamapi.Bind)
	h.bind(fmt.Sprint("10.88.0.", n), fmt.Sprint("e", n), options)
	return s.count(ipamapi.Bind) > before
}

// After a reboot, a container makes no call to the server, whichever address it gets, and never gets the labels of
// another container.
func TestServerIsNotCalledAfterReboot(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	containers := []map[string]string{nil, {"groups": "web"}, {"groups": "db"}, {"mac": "02:00:00:00:00:2a"}, {"groups": "late"}}
	for i, options := range containers {
		h.want(fmt.Sprintf("addr POOL -> 10.88.0.%d/24", 2+i))
		if options["groups"] == "late" { // the server is unreachable at this container's first start
			h.after(0)
			s.set("away", nil)
		}
		if !s.waits(h, 2+i, options) {
			t.Errorf("%v: the first start did not ask", options)
		}
	}
	h.want("addr POOL -> 10.88.0.7/24", "free POOL 10.88.0.7 -> ok") // no endpoint is ever bound to this address
	for shift := range 6 {
		for i := range containers {
			h.want(fmt.Sprintf("free POOL 10.88.0.%d -> ok", 2+(i+shift)%6))
		}
		h.restart()
		h.after(30 * time.Second)
		for i, options := range containers {
			a, before := fmt.Sprint("10.88.0.", 2+(i+shift+1)%6), s.count(ipamapi.Bind)
			h.want("addr POOL " + a + " -> " + a + "/24")
			if got := h.bind(a, "e"+a[len("10.88.0."):], options); got != "" || s.count(ipamapi.Bind) > before {
				t.Errorf("%v at %s: label %q after %d calls", options, a, got, s.count(ipamapi.Bind)-before)
			}
		}
	}
	labels := map[string]string{}
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, l map[string]string) error {
		labels[endpoint] = l["iface-id"]
		return nil
	}
	s.set("", nil)
	h.after(0)
	want := map[string]string{"e2": "10.88.0.2-", "e3": "10.88.0.3-web", "e4": "10.88.0.4-db", "e5": "10.88.0.5-", "e6": "10.88.0.6-late"}
	if !maps.Equal(labels, want) {
		t.Error(labels)
	}
}

// Containers with an address in each of two pools swap addresses while the servers hang. Once a call has timed out,
// they make no other, and get their own labels in both pools when the servers are back.
func TestServerIsNotCalledOnRestartWithTwoPools(t *testing.T) {
	t.Parallel()
	for name, second := range map[string]string{
		"dual stack":  "6 server=unix:site.sock",
		"one server":  "4 server=unix:site.sock",
		"two servers": "4 server=unix:other.sock",
	} {
		for _, plugin := range []string{"runs on", "restarts before the stop", "restarts after the stop"} {
			t.Run(name+", plugin "+plugin, func(t *testing.T) {
				t.Parallel()
				s, other := newTestServer(t), newTestServer(t)
				must(t, os.Symlink(other.dir+"/site.sock", s.dir+"/other.sock"))
				h := s.lab("a", "server.spare=0")
				pools := []string{sitePool, h.do("pool local " + second + " server.spare=0")}
				calls := func() int {
					return s.count(ipamapi.Take) + s.count(ipamapi.Bind) + other.count(ipamapi.Take) + other.count(ipamapi.Bind)
				}
				var frees []string
				want, got := map[string]string{}, map[string]string{} // the maps hold labels by endpoint and address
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
				s.set("hangs", nil)
				other.set("hangs", nil)
				h.prefetch.CallTime = 0 // every call times out before it reaches the server
				h.after(time.Hour)
				h.prefetch.CallTime = time.Second
				clear(want)
				before := calls()
				if labels := start("e3", "db", mac) + start("e4", "web", ""); labels != "" || calls() > before {
					t.Errorf("labels %q after %d calls", labels, calls()-before)
				}
				s.set("", nil)
				other.set("", nil)
				h.restart() // the pending binds are stored on disk
				h.prefetch.Label = func(_ context.Context, _ netip.Prefix, a netip.Addr, endpoint string, l map[string]string) error {
					got[fmt.Sprint(endpoint, " ", a)] = l["iface-id"]
					return nil
				}
				h.after(0)
				if !maps.Equal(got, want) {
					t.Errorf("labels %v, want %v", got, want)
				}
			})
		}
	}
}

// The stop of a container with the same options hides neither the labels nor a refusal from the next start.
func TestServerBindWaitsUnlessRecordHasAnswer(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
	h.bind("10.88.0.2", "e1", nil)
	h.want("free POOL 10.88.0.2 -> ok")
	if got := h.bind("10.88.0.3", "e3", nil); got != "10.88.0.3-" {
		t.Errorf("the label at another address is %q", got)
	}
	s.edit(func(m map[netip.Addr]*planfile.Address) { delete(m, netip.MustParseAddr("10.88.0.4")) })
	if got := h.bind("10.88.0.4", "e4", nil); !strings.Contains(got, "refuses") {
		t.Errorf("got %q, want a refusal", got)
	}
	h.want("addr POOL -> 10.88.0.2/24")
	if s.waits(h, 2, nil) {
		t.Error("a start waits for labels that are on record")
	}
}

// The plugin restarts after one container has taken over the address of another, and has overwritten that container's
// record.
func TestServerBindDoesNotWaitAfterInterruptedSwap(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, web, db := s.lab("a", ""), map[string]string{"groups": "web"}, map[string]string{"groups": "db"}
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24")
	h.bind("10.88.0.2", "e2", web)
	h.bind("10.88.0.3", "e3", db)
	h.bind("10.88.0.2", "e4", db)
	h.restart()
	if s.waits(h, 3, web) {
		t.Error("web waits")
	}
	h.after(time.Minute)
	if !s.waits(h, 2, map[string]string{"groups": "new"}) {
		t.Error("new options are not checked")
	}
}

// When the deferred bind of a container with its own MAC address is refused, other containers with the same options
// still start without waiting.
func TestServerRefusalOfOneMACDelaysNoOtherContainer(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
	h.bind("10.88.0.2", "e2", nil)
	s.set("away", nil)
	h.bind("10.88.0.3", "e3", map[string]string{"mac": "02:00:00:00:00:2a"})
	s.set("", func(_ string, a *ipamapi.Answer) { a.Labels = map[string]string{"odd": "1"} })
	h.after(0)
	h.want("free POOL 10.88.0.2 -> ok", "addr POOL -> 10.88.0.2/24")
	if !strings.Contains(h.state().Warning, "10.88.0.3") || s.waits(h, 2, nil) {
		t.Errorf("no refusal, or a start waits: %+v", h.state())
	}
}

// Although one bind fails, a single sync fetches the other endpoints' labels and the spare addresses. If the switch
// rejects every label, the sync does not retry all labels before each call to the server.
func TestServerSyncContinuesAfterFailedBind(t *testing.T) {
	t.Parallel()
	const endpoints = 30
	s := newTestServer(t)
	h, tries, labeled := s.lab("a", ""), 0, map[string]bool{}
	for n := 2; n < 2+endpoints; n++ {
		h.want(fmt.Sprintf("addr POOL -> 10.88.0.%d/24", n))
	}
	h.restart()
	for n := 2; n < 2+endpoints; n++ {
		s.waits(h, n, nil)
	}
	s.set("fails bind e2", nil)
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, _ map[string]string) error {
		tries, labeled[endpoint] = tries+1, true
		return io.EOF
	}
	h.after(0)
	if len(labeled) != endpoints-1 || tries > 3*endpoints || h.state().Spare != 8 || !strings.Contains(h.state().Warning, "502") {
		t.Errorf("%d endpoints in %d tries; %+v", len(labeled), tries, h.state())
	}
	for n := 2; n < 2+endpoints; n++ {
		must(t, h.SetContainerName(t.Context(), "", siteSubnet, netip.MustParseAddr(fmt.Sprint("10.88.0.", n)), "named"))
	}
	s.set("fails bind", nil)
	before := s.count(ipamapi.Bind)
	h.after(0)
	if s.count(ipamapi.Bind)-before > 2 {
		t.Errorf("%d calls in one round to a server that fails", s.count(ipamapi.Bind)-before)
	}
}

func TestServerFailingAddressReleaseDelaysNoLabels(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, label := s.lab("a", "server.spare=0"), ""
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24", "free POOL 10.88.0.2 -> ok")
	h.bind("10.88.0.3", "old", nil)
	s.set("fails "+ipamapi.GiveBack, nil)
	h.after(time.Hour)
	h.want("free POOL 10.88.0.3 -> ok")
	h.restart() // the next bind is left to the sync
	h.bind("10.88.0.4", "restarted", nil)
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, l map[string]string) error {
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

// The next start of a refused container reports the refusal, even if the container stopped while a retry of its bind
// was due.
func TestServerRefusalIsReportedAtNextStart(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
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

// The other binds are sent before the hanging bind is retried.
func TestServerHangingBindDoesNotBlockOtherBinds(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
	h.restart()
	for n := 2; n < 5; n++ {
		s.waits(h, n, nil)
	}
	s.set("hangs on e2", nil)
	h.prefetch.CallTime = time.Second // if a busy machine exceeds this timeout, the other binds are retried
	waittest.Until(t, "the other binds", func() bool {
		h.after(0)
		all := s.plan().Networks[0].Addresses
		return all[netip.MustParseAddr("10.88.0.3")].Endpoint+all[netip.MustParseAddr("10.88.0.4")].Endpoint == "e3e4"
	})
	if got := h.state().Warning; !strings.Contains(got, "address 10.88.0.2: ") {
		t.Error(got)
	}
}

// The refusal of a deferred bind fails the next start of the refused container, and does not delay other containers.
func TestServerLateRefusalAffectsOnlyRefusedContainer(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, web := s.lab("a", ""), map[string]string{"groups": "web"}
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24", "addr POOL -> 10.88.0.5/24")
	h.bind("10.88.0.2", "e2", web)
	s.set("away", nil)
	h.bind("10.88.0.3", "e3", web)
	h.want("free POOL 10.88.0.2 -> ok")
	s.set("", func(_ string, a *ipamapi.Answer) {
		if a.Labels != nil {
			a.Labels["odd"] = "1"
		}
	})
	h.after(time.Minute)
	h.want("addr POOL 10.88.0.2 -> 10.88.0.2/24")
	if !strings.Contains(h.state().Warning, "10.88.0.3") || s.waits(h, 2, web) {
		t.Errorf("no refusal, or the other's restart waits: %+v", h.state())
	}
	h.want("free POOL 10.88.0.3 -> ok")
	if got := h.bind("10.88.0.5", "e5", web); !strings.Contains(got, "invalid response") {
		t.Errorf("the refused container starts with %q", got)
	}
}

func TestServerSyncFetchesLabelsBeforeSpares(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, takes := s.lab("a", ""), 0
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24")
	h.bind("10.88.0.2", "e2", nil)
	h.want("free POOL 10.88.0.2 -> ok")
	h.restart() // the next bind is left to the sync
	h.bind("10.88.0.3", "e3", nil)
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, _ map[string]string) error {
		if endpoint == "e3" && takes == 0 {
			takes = s.count(ipamapi.Take)
		}
		return nil
	}
	h.after(0)
	if takes != 2 {
		t.Errorf("after %d takes", takes)
	}
}

// An endpoint that appears at the very end of a sync gets its labels without waiting for the sync timer.
func TestServerSyncRerunsAtOnceForNewEndpoint(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, a := s.lab("a", "server.spare=0"), netip.MustParseAddr("10.88.0.2")
	h.want("addr POOL -> 10.88.0.2/24")
	h.bind("10.88.0.2", "e1", nil)
	h.after(0)
	h.prefetch.SyncInterval = time.Hour
	var calls atomic.Int32
	h.prefetch.Label = func(context.Context, netip.Prefix, netip.Addr, string, map[string]string) error {
		if calls.Add(1) == 2 { // the second call is the last one of a sync that has nothing to do
			h.Assigned("", siteSubnet, a, "e1", [6]byte{})
			waittest.Until(t, "the loop wakes", func() bool { return len(h.prefetch.Wake) == 0 })
			time.Sleep(10 * time.Millisecond) // simulate a slow switch, so that the loop finds this sync still running
		}
		return nil
	}
	<-h.prefetch.Wake
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	loop.Go(func() { _ = h.prefetch.Run(ctx) })
	defer loop.Wait()
	defer cancel()
	waittest.Until(t, "another round", func() bool { return calls.Load() > 2 })
}
