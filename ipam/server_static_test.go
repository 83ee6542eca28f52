package ipam

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestServerStaticAddressIsHeldUntilForgetCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ options, container, forget string }{
		"without a name":    {"", "", "10.88.0.2"},
		"forget by name":    {"", " for db", "db"},
		"forget by address": {"", " for db", "10.88.0.2"},
		"no bindings":       {"keep=0", " for db", "10.88.0.2"},
		"the name expires":  {"keep=1m", " for db", "10.88.0.2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTestServer(t)
			a, b := s.lab("a", "server.spare=0 "+c.options), s.lab("b", "server.spare=0")
			startAndStop := []string{"addr POOL 10.88.0.2" + c.container + " -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok"}
			a.want(startAndStop...)
			a.restart()
			s.edit(func(m map[netip.Addr]*planfile.Address) { delete(m, netip.MustParseAddr("10.88.0.2")) })
			a.after(time.Hour) // the host allocates the lost address again
			a.after(time.Hour)
			b.want("addr POOL -> 10.88.0.3/24")
			s.set("away", nil)
			a.want("addr POOL -> error: no address…")
			a.want(startAndStop...)
			s.set("", nil)
			a.want("addr POOL -> 10.88.0.4/24")
			if got := fmt.Sprint(a.state().Static); got != "[10.88.0.2]" {
				t.Error("the status shows", got)
			}
			a.want("forget server=site.sock " + c.forget + " -> nothing is kept for …")
			a.restart()
			a.after(time.Hour)
			b.want("addr POOL -> 10.88.0.2/24")
			a.want("addr POOL 10.88.0.9 -> 10.88.0.9/24", "free POOL 10.88.0.9 -> ok", "unpool POOL -> ok")
			s.wantEmpty(a)
		})
	}
}

func TestServerSpareYieldsOnceItsHolderConfirms(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a, b := s.lab("a", "server.spare=2"), s.lab("b", "server.spare=0")
	a.want("addr POOL 10.88.0.9 -> 10.88.0.9/24", "free POOL 10.88.0.9 -> ok", "addr POOL 10.88.0.8 -> 10.88.0.8/24")
	a.after(0)
	for _, n := range []string{"2", "3", "8", "9"} {
		b.want("addr POOL 10.88.0." + n + " -> error: …host a has it, and has not yet confirmed…")
	}
	a.want("addr POOL -> 10.88.0.2/24") // the server still takes this address for a spare
	a.after(time.Second)
	a.after(time.Second)
	b.want("addr POOL 10.88.0.3 -> 10.88.0.3/24")
	for _, n := range []string{"2", "8", "9"} {
		b.want("addr POOL 10.88.0." + n + " -> error: …host a has it for a container…`weft address forget 10.88.0." + n + "` there")
	}
	if st := a.state(); st.Spare != 2 || st.Warning != "" {
		t.Errorf("the holder: %+v", st)
	}
}

func TestServerRequestWaitsForHandover(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a, b := s.host("a"), s.host("b")
	const pool = "server=site.sock,fd90::/126" // it has room for one address besides the gateway
	a.want("pool local fd90::/126 server=unix:site.sock server.spare=2 -> " + pool)
	b.want("pool local fd90::/126 server=unix:site.sock server.spare=0 -> " + pool)
	a.after(0)
	b.prefetch.HandoverTime = waittest.Timeout
	got := make(chan string, 1)
	go func() { got <- b.do("addr " + pool + " fd90::2") }()
	waittest.Until(t, "the holder yields", func() bool {
		a.after(time.Second)
		return len(s.addressesOf("a")) == 0
	})
	if address := <-got; address != "fd90::2/126" {
		t.Error(address)
	}
}

// A host does not poll a server that offers no handover, and nobody waits for a host that does not poll.
func TestServerSpareStaysWithHostThatDoesNotPoll(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	s.set("", func(_ string, a *ipamapi.Answer) { a.Handover = false })
	a, b := s.lab("a", "server.spare=1"), s.lab("b", "server.spare=0")
	b.prefetch.HandoverTime = time.Hour
	for range 2 {
		a.after(time.Minute)
		b.want("addr POOL 10.88.0.2 -> error: …host a has it, and cannot be asked…")
	}
	if n := s.count(ipamapi.Wanted); n > 0 {
		t.Errorf("%d polls", n)
	}
}

func TestServerDowngradeEndsPolling(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	h.after(0)
	s.set("fails "+ipamapi.Wanted, func(_ string, a *ipamapi.Answer) { a.Handover = false })
	for range 3 {
		h.after(5 * time.Second)
	}
	if n := s.count(ipamapi.Wanted); n != 2 || h.state().Warning != "" {
		t.Errorf("%d polls; %+v", n, h.state())
	}
}

func TestServerConcurrentRequestsLeaveBoundAddressAlone(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL for web -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok")
	got := make([]string, 60)
	var requests sync.WaitGroup
	for n := range got {
		requests.Go(func() { got[n] = h.do("addr " + sitePool) })
	}
	requests.Wait()
	if slices.ContainsFunc(got, func(a string) bool { return strings.HasPrefix(a, "error") }) {
		t.Error(got)
	}
	h.want("addr POOL for web -> 10.88.0.2/24")
}

// heldFormerAddress returns a host on which 10.88.0.2 is held for --ip, and was web's in a removed network.
func heldFormerAddress(t *testing.T) serverHost {
	t.Helper()
	h := newTestServer(t).lab("a", "server.spare=0")
	h.want("addr POOL for web -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok", "unpool POOL -> ok")
	h.after(0)
	h.want("pool local 4 server=unix:site.sock server.network=lab server.spare=0 keep=1m -> POOL",
		"addr POOL 10.88.0.2 for db -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok")
	h.after(time.Hour)
	h.want("addr POOL -> 10.88.0.3/24") // this request expires the name db
	return h
}

func TestServerStaticAddressDoesNotReturnToFormerName(t *testing.T) {
	t.Parallel()
	heldFormerAddress(t).want("addr POOL for web -> 10.88.0.4/24", "addr POOL 10.88.0.2 for db -> 10.88.0.2/24")
}

func TestServerStaticAddressIsFreedByAdvisedCommand(t *testing.T) {
	t.Parallel()
	h := heldFormerAddress(t)
	h.want("release server=site.sock 10.88.0.2 -> error: …`weft address forget 10.88.0.2` frees it",
		"forget server=site.sock 10.88.0.2 -> nothing is kept for …")
	if held := h.state().Static; len(held) > 0 {
		t.Error("still held:", held)
	}
}
