package ipam

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestServerPoolAllocatesPrefetchesAndReleases(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL 10.88.0.20 -> 10.88.0.20/24", "addr POOL for web -> 10.88.0.3/24",
		"addr POOL 10.88.0.3 -> error: …in use…", "addr POOL 10.88.0.1 -> error: …is the gateway…",
		"addr POOL 10.88.0.200 -> error: …address server unix:site.sock refuses: address 10.88.0.200 is not free…",
		"gw POOL 10.88.0.9 -> error: …the address server has 10.88.0.1…", "gw POOL -> 10.88.0.1/24",
		"free POOL 10.88.0.3 -> ok", "addr POOL -> 10.88.0.4/24", "addr POOL for web -> 10.88.0.3/24",
		"pool local 10.88.0.0/24 server=unix:site.sock -> error: …in use…")
	h.after(0) // the refused second pool request must not release the network
	if got := s.addressesOf("a"); len(got) != 4+8 || h.state().Spare != 8 {
		t.Error("in use and spare:", got, h.state())
	}
	if _, name := h.Source("", siteSubnet); name != "server=URL/" {
		t.Error("other hosts of an overlay learn of space", name)
	}
	if l, _ := h.DHCPSettings("", siteSubnet, netip.MustParseAddr("10.88.0.2")); fmt.Sprint(l.MTU, l.Routes) != "1400 [{10.7.0.0/16 10.88.0.254}]" {
		t.Error("MTU and routes:", l.MTU, l.Routes)
	}
	if got := h.bind("10.88.0.2", "e1", map[string]string{"groups": "web"}); got != "10.88.0.2-web" {
		t.Error(got)
	}
	h.want("pool local 6 server=unix:site.sock -> server=site.sock,fd90::/64", "addr server=site.sock,fd90::/64 -> fd90::2/64",
		"pool local 4 server=unix:site.sock server.prefix=27 -> server=site.sock,10.90.0.0/27")
	h.after(0)
	if got := s.addressesOf("a"); len(got) != 12+9+4 {
		t.Error("a small subnet has fewer spare addresses:", got)
	}
	h.want("unpool POOL -> ok", "unpool server=site.sock,fd90::/64 -> ok", "unpool server=site.sock,10.90.0.0/27 -> ok",
		"pool local 10.88.0.0/24 server=unix:site.sock -> POOL", "addr POOL -> 10.88.0.2/24")
	h.after(0) // the old network must have been released before the new one was created
	if got := s.addressesOf("a"); len(got) != 1+8 {
		t.Error("after creating it again:", got)
	}
	h.want("unpool POOL -> ok")
	s.wantEmpty(h)
}

// wantEmpty checks that neither the host nor the server has any records left after the next sync.
func (s *testServer) wantEmpty(h serverHost) {
	s.t.Helper()
	h.after(0)
	list, err := h.bolt.List(s.t.Context(), "ipam/server")
	if p := s.plan(); err != nil || len(list) > 0 || s.addressesOf(h.name) != nil || len(p.Networks) != 1 || p.Networks[0].Hosts["id-"+h.name] != "" {
		s.t.Errorf("left: %d records, %d networks, addresses %v, hosts %v; %v", len(list), len(p.Networks), s.addressesOf(h.name), p.Networks[0].Hosts, err)
	}
}

func TestServerPoolRejectsInvalidOptions(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.host("a")
	const pool = "pool local 4 server=unix:site.sock "
	h.want("pool local 4 server=http://127.0.0.1 -> error: …write https://HOSTNAME/PATH…",
		"pool local 4 server=https://me:pw@127.0.0.1 -> error: …write https…",
		"pool local 4 server=unix:../site.sock -> error: …write https…", "pool local 4 server=unix:.. -> error: …write https…",
		pool+"dhcp=eth0 -> error: …leave space and dhcp out", "pool local 4 server.spare=1 -> error: …add server=URL…",
		pool+"server.spare=-1 -> error: …from 0 to 256", pool+"server.prefix=31 -> error: …from 8 to 30",
		pool+"server.x="+strings.Repeat("x", 513)+" -> error: …512 printable characters…",
		pool+"server.view=a -> error: address server unix:site.sock refuses: option server.view is not known here; leave it out",
		pool+"server.network=lap -> error: …has no network \"lap\"…", "pool global 4 server=unix:site.sock -> error: …--config-only…",
		"pool local 10.88.0.0/24 sub 10.88.0.0/25 server=unix:site.sock -> error: …leave --ip-range out",
		"pool local 4 server=unix:none.sock -> error: address server unix:none.sock does not answer: …no such file…",
		"addr POOL -> error: …run `weft network restore`")
	s.wantEmpty(h)
}

func TestServerOverHTTPSNeedsTokenAndCertificate(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	log, _ := test.NewNullLogger()
	url, crt := s.https(server.Handler(&planfile.File{Path: s.dir + "/plan.json"}, siteToken, log))
	h, pool := s.host("a"), "pool local 10.88.0.0/24 server="
	h.want(pool + url + " -> error: …write it, as one line of ASCII, to servers/127.0.0.1.token…")
	s.write("servers/127.0.0.1.token", "another-token\n")
	h.want(pool + url + " -> error: …does not answer: …certificate…")
	s.write("servers/127.0.0.1.crt", "nonsense")
	h.want(pool + url + " -> error: …servers/127.0.0.1.crt…has no certificate…")
	s.write("servers/127.0.0.1.crt", crt)
	h.want(pool + url + " -> error: address server " + url + " answers with status 401: the token is missing or wrong")
	s.write("servers/127.0.0.1.token", "two\nlines")
	h.want(pool + url + " -> error: …write it, as one line…")
	s.write("servers/127.0.0.1.token", "\ufeff"+siteToken+"\r\n")
	moved, _ := s.https(http.RedirectHandler(url+"/network", http.StatusTemporaryRedirect))
	echo, _ := s.https(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, `{"error": "\u001b[2J\n`+r.Header.Get("Authorization")+strings.Repeat("x", 5000)+`"}`, http.StatusForbidden)
	}))
	h.want(pool + moved + " -> error: …status 307…")
	if got := h.do(pool + echo); !strings.Contains(got, "Bearer TOKEN") || strings.ContainsAny(got, "\x1b\n") || len(got) > 500 {
		t.Errorf("the server's words: %q", got)
	}
	s.wantEmpty(h) // none of the failed requests is retried
	h.want(pool+url+" -> server=127.0.0.1,10.88.0.0/24", "addr server=127.0.0.1,10.88.0.0/24 -> 10.88.0.2/24")
}

func TestServerInvalidResponsesAreRejected(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	for _, c := range []struct {
		call, want string
		tamper     func(*ipamapi.Answer)
	}{
		{"pool", "lacks the subnet", func(a *ipamapi.Answer) { a.Network = "" }},
		{"pool", "was not asked for", func(a *ipamapi.Answer) { a.Subnet = netip.MustParsePrefix("10.3.0.0/24") }},
		{"pool", "gateway 10.3.0.1 is not usable", func(a *ipamapi.Answer) { a.Gateway = addr("10.3.0.1") }},
		{"pool", "malformed", func(a *ipamapi.Answer) { a.Routes = []ipamapi.Route{{}} }},
		{"addr POOL", "not usable", func(a *ipamapi.Answer) { a.Address = addr("10.3.0.9") }},
		{"addr POOL", "not usable", func(a *ipamapi.Answer) { a.Address = addr("10.88.0.255") }},
		{"addr POOL", "the gateway's", func(a *ipamapi.Answer) { a.Address = addr("10.88.0.1") }},
		{"addr POOL", "has address 10.88.0.2 already", func(a *ipamapi.Answer) { a.Address = addr("10.88.0.2") }},
		{"addr POOL 10.88.0.9", "not the requested", func(a *ipamapi.Answer) { a.Address = addr("10.88.0.8") }},
		{"addr POOL", "not a unicast MAC", func(a *ipamapi.Answer) { a.MAC = "01:00:5e:00:00:01" }},
		{"addr POOL", "belongs to 10.88.0.2", func(a *ipamapi.Answer) { a.MAC = "FA-16-3E-00-00-01" }},
		{"bind", `label "attached-mac"`, func(a *ipamapi.Answer) { a.Labels["attached-mac"] = "x" }},
		{"bind", `label "iface-id"`, func(a *ipamapi.Answer) { a.Labels["iface-id"] = "a\nb" }},
	} {
		s := newTestServer(t)
		h := s.lab("a", "server.spare=0")
		s.set("", func(_ string, a *ipamapi.Answer) { a.MAC = "fa:16:3e:00:00:01" })
		h.want("addr POOL -> 10.88.0.2/24")
		if mac, ok := h.MACOf("", siteSubnet, addr("10.88.0.2")); !ok || mac != [6]byte{0xfa, 0x16, 0x3e, 0, 0, 1} {
			t.Error("MAC address:", mac)
		}
		s.set("", func(_ string, a *ipamapi.Answer) { c.tamper(a) })
		switch want := "address server unix:site.sock sends an invalid response: "; c.call {
		case "bind":
			if got := h.bind("10.88.0.2", "e1", nil); !strings.Contains(got, want+c.want) {
				t.Errorf("%s, want %s", got, c.want)
			}
		case "pool":
			h.want("pool local 10.90.0.0/24 server=unix:site.sock -> error: " + want + "…" + c.want + "…")
		default:
			h.want(c.call + " -> error: …" + want + "…" + c.want + "…")
		}
		s.set("", nil)
		h.want("unpool POOL -> ok")
		s.wantEmpty(h)
	}
}

func TestServerOutageIsBridgedByPrefetchedAddresses(t *testing.T) {
	t.Parallel()
	for fault, words := range map[string]string{"away": "status 502: the database is down", "hangs": "timed out"} {
		s := newTestServer(t)
		h := s.lab("a", "server.spare=2")
		h.want("addr POOL for web -> 10.88.0.2/24")
		h.after(0)
		s.set(fault, nil)
		before := s.count(ipamapi.Take)
		h.restart()
		if fault == "hangs" {
			h.prefetch.CallTime = 200 * time.Millisecond
		}
		h.want("addr POOL 10.88.0.2 -> error: …in use…", "addr POOL -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24")
		for range 10 {
			h.want("addr POOL -> error: no address in pool 10.88.0.0/24: address server unix:site.sock …" + words + "…")
		}
		if n := s.count(ipamapi.Take) - before; fault == "hangs" && n > 1 {
			t.Errorf("%d requests waited", n)
		}
		h.want("free POOL 10.88.0.2 -> ok", "addr POOL for web -> 10.88.0.2/24", "free POOL 10.88.0.2 -> ok", "addr POOL -> 10.88.0.2/24")
		h.after(0)
		if !strings.Contains(h.state().Warning, words) {
			t.Error("status:", h.state())
		}
		h.want("unpool POOL -> ok")
		h.after(0)
		h.restart()
		s.set("lost", nil)
		h.after(0)
		h.want("pool local 4 server=unix:site.sock -> error: …does not answer…")
		s.set("", nil)
		s.wantEmpty(h)
	}
}

// If the response to a network request is lost, the host releases that network, unless another pool uses it.
func TestServerNetworkIsReleasedAfterLostResponse(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL -> 10.88.0.2/24")
	for _, option := range []string{"server.network=lab", "server.prefix=24"} {
		s.set("lost", nil)
		h.want("pool local 4 server=unix:site.sock " + option + " -> error: …does not answer…")
		s.set("", nil)
		h.restart()
		h.after(0)
		if len(s.addressesOf("a")) != 1 || len(s.plan().Networks) != 1 || h.state().Unlisted != nil {
			t.Errorf("%s: %v in %d networks", option, s.addressesOf("a"), len(s.plan().Networks))
		}
	}
}

// Removing a network that reaches the same server by a second URL does not release the first network's addresses.
func TestServerAliasURLReleasesNoForeignAddresses(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	must(t, os.Symlink("site.sock", s.dir+"/alias.sock"))
	h := s.lab("a", "server.spare=0")
	h.want("addr POOL -> 10.88.0.2/24")
	h.after(0)
	h.do("pool local 4 server=unix:alias.sock server.network=lab")
	h.do("unpool server=alias.sock,10.88.0.0/24")
	h.after(0)
	if len(s.addressesOf("a")) != 1 {
		t.Error("the server has", s.addressesOf("a"))
	}
	h.want("unpool POOL -> ok")
	s.wantEmpty(h)
}

func TestServerBindReturnsFreshOrCachedLabels(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, a, late := s.lab("a", ""), netip.MustParseAddr("10.88.0.2"), ""
	web, db := map[string]string{"groups": "web"}, map[string]string{"groups": "db"}
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	user := func() string { x := s.plan().Networks[0].Addresses[a]; return x.Endpoint + " " + x.Name }
	h.want("addr POOL -> 10.88.0.2/24")
	want(h.bind("10.88.0.2", "e1", web), "10.88.0.2-web")
	must(t, h.SetContainerName(t.Context(), "", siteSubnet, a, "shop"))
	h.after(0)
	want(user(), "e1 shop")
	h.want("free POOL 10.88.0.2 -> ok")
	h.after(0)
	want(user(), " ")

	s.set("away", nil)
	h.restart()
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, endpoint string, l map[string]string) error {
		late = endpoint + " " + l["iface-id"]
		return nil
	}
	h.want("addr POOL -> 10.88.0.2/24")
	before := s.count(ipamapi.Bind)
	want(h.bind("10.88.0.2", "e2", web), "10.88.0.2-web")
	want(fmt.Sprint(s.count(ipamapi.Bind)-before), "0")
	want(h.bind("10.88.0.2", "e3", db), "") // labels cached for other options are never used
	s.set("lost", nil)
	h.after(0)
	want(h.bind("10.88.0.2", "e4", web), "") // the cache is not used, because the server may have applied the last bind
	s.set("", nil)
	h.after(time.Minute)
	want(user()+late, "e4 e4 10.88.0.2-web")

	odd := map[string]string{"odd": "1"}
	const refusal = "address server unix:site.sock refuses: option server.odd is not known here; leave it out"
	want(h.bind("10.88.0.2", "e5", odd), refusal)
	s.set("away", nil)
	want(h.bind("10.88.0.2", "e6", odd), "")
	s.set("", nil)
	h.after(0)
	want(h.state().Warning, "address 10.88.0.2: "+refusal)

	// An endpoint that started with the recorded labels loses them if the server does not confirm them.
	h.bind("10.88.0.2", "e7", web)
	h.after(0)
	want(h.bind("10.88.0.2", "e8", web), "10.88.0.2-web")
	s.set("", func(_ string, a *ipamapi.Answer) { a.Labels = map[string]string{"odd": "1"} })
	h.after(0)
	want(late, "e8 ")
	s.set("", nil)
	h.after(time.Minute)
	want(late, "e8 10.88.0.2-web")
}

// If the server sends no labels, a container waits for the server only if the container's options are new, whichever
// address it gets.
func TestServerWithoutLabelsIsAwaitedOnlyForNewOptions(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	s.set("", func(_ string, a *ipamapi.Answer) { a.Labels = nil })
	for n, options := range []map[string]string{nil, nil, {"groups": "db"}} {
		h.bind(strings.TrimSuffix(h.do("addr "+sitePool), "/24"), "e", options)
		if got, want := s.count(ipamapi.Bind), []int{1, 1, 2}[n]; got != want {
			t.Errorf("endpoint %d: %d calls, want %d", n, got, want)
		}
	}
	h.after(0)
	if s.count(ipamapi.Bind) != 3 {
		t.Error("the server did not hear of the second")
	}
}

// Surplus addresses return to the server a minute after their release. Reserved addresses stay on the host.
func TestServerGetsSurplusAddressesBackAfterAMinute(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "server.spare=1")
	h.want("addr POOL for c2 -> 10.88.0.2/24", "addr POOL for c3 -> 10.88.0.3/24", "addr POOL -> 10.88.0.4/24", "addr POOL -> 10.88.0.5/24",
		"reserve server=site.sock 10.88.0.50 db -> …is reserved for db…", "reserve server=site.sock 10.88.0.200 mail -> error: …refuses…")
	h.after(0)
	for n := 2; n <= 5; n++ {
		h.after(time.Second)
		h.want(fmt.Sprintf("free POOL 10.88.0.%d -> ok", n))
	}
	h.after(56 * time.Second)
	if fmt.Sprint(s.addressesOf("a")) != "[10.88.0.2 10.88.0.3 10.88.0.4 10.88.0.5 10.88.0.50]" {
		t.Error("within the minute:", s.addressesOf("a"))
	}
	h.after(time.Minute)
	if fmt.Sprint(s.addressesOf("a")) != "[10.88.0.3 10.88.0.4 10.88.0.50]" {
		t.Error("one kept, one free, one reserved:", s.addressesOf("a"))
	}
	s.lab("b", "").want("addr POOL -> 10.88.0.2/24")
	h.want("addr POOL for c2 -> 10.88.0.4/24", "addr POOL for c3 -> 10.88.0.3/24", "addr POOL for db -> 10.88.0.50/24")
}

func TestServerOrphanAddressesAreReportedAndReleased(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h, addr := s.lab("a", "server.spare=1"), netip.MustParseAddr
	h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> 10.88.0.3/24")
	h.bind("10.88.0.2", "e1", nil)
	h.after(0)
	s.edit(func(m map[netip.Addr]*planfile.Address) {
		delete(m, addr("10.88.0.2"))
		m[addr("10.88.0.3")].Host, m[addr("10.88.0.4")].Host = "id-b", "id-b"
		m[addr("10.88.0.60")], m[addr("10.88.0.61")] = &planfile.Address{Host: "id-a"}, &planfile.Address{Host: "id-a"}
	})
	h.after(time.Minute)
	if st := h.state(); fmt.Sprint(st.Unknown, st.Unlisted) != "[10.88.0.60 10.88.0.61] [10.88.0.3 10.88.0.4]" {
		t.Error(st)
	}
	if x := s.plan().Networks[0].Addresses[addr("10.88.0.2")]; x == nil || x.Endpoint != "e1" {
		t.Error("a container's address was not taken and bound again:", x)
	}
	h.want("addr POOL -> 10.88.0.5/24", "release server=site.sock 10.88.0.60 -> free again: 10.88.0.60",
		"release server=site.sock 10.88.0.70 -> error: …is not taken")
	for _, want := range []string{"free again: 10.88.0.4 10.88.0.61", "free again: 10.88.0.3"} {
		if got, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true}); got != want {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
		h.want("free POOL 10.88.0.3 -> ok")
	}
	st := h.state()
	if len(st.Unknown)+len(st.Unlisted) > 0 || fmt.Sprint(s.addressesOf("a"), s.addressesOf("b")) != "[10.88.0.2 10.88.0.5] [10.88.0.3 10.88.0.4]" {
		t.Error(st, s.addressesOf("a"), s.addressesOf("b"))
	}
}

// A restored backup lists addresses that another host has obtained since, and a cloned disk lists the addresses of the
// original host.
func TestServerAddressesFromStaleDiskAreNotAssigned(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	a := s.lab("a", "server.spare=2")
	a.after(0)
	old, err := os.ReadFile(a.path)
	must(t, err)
	a.want("unpool POOL -> ok")
	a.after(0)
	s.lab("b", "").want("addr POOL -> 10.88.0.2/24")
	a.path += ".old"
	must(t, os.WriteFile(a.path, old, 0o600))
	a.restart()
	a.after(0)
	a.want("addr POOL 10.88.0.2 -> error: …refuses…", "addr POOL -> 10.88.0.3/24")
	a.name = "c"
	a.restart()
	a.want("addr POOL -> 10.88.0.5/24", "unpool POOL -> ok")
	s.wantEmpty(a)
	if fmt.Sprint(s.addressesOf("a")) != "[10.88.0.3 10.88.0.4]" {
		t.Error("the original has", s.addressesOf("a"))
	}
}

// Concurrent requests run beside the sync loop. A second server hangs, which must not block the loop.
func TestServerSyncLoopIsNotBlockedByHangingServer(t *testing.T) {
	t.Parallel()
	s, other := newTestServer(t), newTestServer(t)
	must(t, os.Symlink(other.dir+"/site.sock", s.dir+"/other.sock"))
	h := s.host("a")
	h.want("pool local 4 server=unix:other.sock -> …/24", "pool local 4 server=unix:site.sock server.network=lab -> POOL")
	other.set("hangs", nil)
	h.prefetch.CallTime = time.Hour
	var labels sync.Map
	h.prefetch.Label = func(_ context.Context, _ netip.Prefix, a netip.Addr, endpoint string, l map[string]string) error {
		labels.Store(endpoint, l["iface-id"] == a.String()+"-")
		return nil
	}
	ctx, cancel := context.WithCancel(t.Context())
	var loop, requests sync.WaitGroup
	loop.Go(func() { _ = h.prefetch.Run(ctx) })
	defer loop.Wait()
	defer cancel()
	for n := range 30 {
		requests.Go(func() {
			a, _, _ := strings.Cut(h.do("addr "+sitePool), "/")
			if _, err := netip.ParseAddr(a); err != nil || !strings.HasPrefix(a+"-", h.bind(a, fmt.Sprint("e", n), nil)) {
				t.Error(a)
			}
		})
	}
	requests.Wait()
	waittest.Until(t, "the spare addresses", func() bool { return len(s.addressesOf("a")) == 38 })
	for n := range 30 {
		waittest.Until(t, "the labels", func() bool { right, _ := labels.Load(fmt.Sprint("e", n)); return right == true })
	}
}

// agree checks that the server lists exactly the addresses that the host has prefetched, including those in use.
func (s *testServer) agree(h serverHost, used []string) {
	s.t.Helper()
	for range 3 {
		h.after(2 * time.Minute)
	}
	st, has := h.state(), s.addressesOf(h.name)
	missing := slices.ContainsFunc(used, func(a string) bool { return !slices.Contains(has, netip.MustParsePrefix(a).Addr()) })
	if missing || st.Warning != "" || len(st.Unknown)+len(st.Unlisted) > 0 || st.Spare > 4 {
		s.t.Errorf("%s uses %v, the server lists %v; %+v", h.name, used, has, st)
	}
}

// Three hosts share a server that fails at random, and restart at random.
func TestServerNeverGrantsOneAddressToTwoHosts(t *testing.T) {
	t.Parallel()
	for seed := range tiertest.Size[uint64](t, 4, 1) {
		s, r := newTestServer(t), rand.New(rand.NewPCG(seed, 1))
		hosts := []serverHost{s.lab("a", "server.spare=2"), s.lab("b", "server.spare=2"), s.lab("c", "server.spare=0")}
		used := make([][]string, len(hosts))
		for range 250 {
			k := r.IntN(len(hosts))
			switch h, n := hosts[k], r.IntN(20); {
			case n < 7:
				a := h.do("addr " + sitePool + []string{"", " for web", " for db", " 10.88.0.7"}[r.IntN(4)])
				if slices.Contains(slices.Concat(used...), a) {
					t.Fatalf("seed %d: %s gets %s, which is in use: %v", seed, h.name, a, used)
				} else if !strings.HasPrefix(a, "error: ") {
					used[k] = append(used[k], a)
				}
			case n < 13 && len(used[k]) > 0:
				h.want("free POOL " + strings.TrimSuffix(used[k][0], "/24") + " -> ok")
				used[k] = used[k][1:]
			case n < 16:
				s.set([]string{"", "", "away", "lost"}[r.IntN(4)], nil)
			case n < 19:
				h.after(40 * time.Second)
			default:
				h.restart()
			}
		}
		s.set("", nil)
		for k, h := range hosts {
			s.agree(h, used[k])
		}
	}
}

// Each disk write in the life of a network fails in turn, in each fault mode. No address is assigned twice or leaked.
func TestServerPoolSurvivesEveryDiskFault(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"fail before", "uncertain after", "crash before", "crash after"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			for at := 0; ; at += tiertest.Size(t, 1, 4) {
				s, f := newTestServer(t), &faulty{at: -1, mode: mode}
				h := s.host("a")
				h.wrap = func(r recordStore) recordStore { f.recordStore = r; return f }
				h.restart()
				f.n, f.at = 0, at
				var used []string
				do := func(line string) string {
					got := h.do(line)
					h.after(2 * time.Minute)
					if f.dead {
						f.dead = false
						h.restart()
					}
					h.drainCleanups(t.Context())
					return got
				}
				const create = "pool local 4 server=unix:site.sock server.network=lab server.spare=1"
				if got := do(create); got != sitePool && do(create) != sitePool {
					t.Fatalf("write %d: %s", at, got)
				}
				for _, how := range []string{"", " for web", " 10.88.0.30", ""} {
					if a := do("addr " + sitePool + how); slices.Contains(used, a) {
						t.Fatalf("write %d: %s is assigned twice", at, a)
					} else if !strings.HasPrefix(a, "error: ") {
						used = append(used, a)
						h.bind(strings.TrimSuffix(a, "/24"), "e", nil)
					}
				}
				do("free " + sitePool + " " + strings.TrimSuffix(used[0], "/24"))
				if f.hit != "" {
					s.agree(h, used[1:])
				}
				do("unpool " + sitePool)
				do("unpool " + sitePool) // `weft network forget` repeats the release after a crash
				s.wantEmpty(h)
				if t.Failed() || f.hit == "" {
					t.Logf("ended at write %d: %s", at, f.hit)
					return
				}
			}
		})
	}
}
