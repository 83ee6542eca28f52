package ipam

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/pem"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/contrib/weft-ipam/planfile"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/ipam/poolstatus"
)

const (
	siteToken = "s3cret-token"
	sitePool  = "server=site.sock,10.88.0.0/24"
	sitePlan  = `{"ranges": ["10.90.0.0/16", "fd90::/48"], "networks": [{"name": "lab", "subnet": "10.88.0.0/24", "gateway": "10.88.0.1",
		"mtu": 1400, "routes": [{"destination": "10.7.0.0/16", "nextHop": "10.88.0.254"}], "addresses": {"10.88.0.200": {}}}]}`
)

var siteSubnet = netip.MustParsePrefix("10.88.0.0/24")

// testServer is the reference address server behind a handler that injects faults. Its responses to bind have a label
// that names the address and the option "groups".
type testServer struct {
	t     *testing.T
	dir   string // the state directory of all hosts
	inner http.Handler

	mu     sync.Mutex
	fault  string // the fault: "", "away", "fails CALL [NETWORK or ENDPOINT]", "hangs [on ENDPOINT]", or "lost" (drops the response)
	tamper func(call string, a *ipamapi.Answer)
	calls  map[string]int
}

func newTestServer(t *testing.T) *testServer {
	t.Helper()
	dir, err := os.MkdirTemp("", "site") //nolint:usetesting // the path of a socket has to be short
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &testServer{t: t, dir: dir, calls: map[string]int{}}
	s.write("plan.json", sitePlan)
	log, _ := test.NewNullLogger()
	s.inner = server.Handler(&planfile.File{Path: filepath.Join(dir, "plan.json")}, "", log)
	l, err := net.Listen("unix", filepath.Join(dir, "site.sock"))
	must(t, err)
	web := &httptest.Server{Listener: l, Config: &http.Server{Handler: s}}
	web.Start()
	t.Cleanup(web.Close)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *testServer) write(name, text string) {
	s.t.Helper()
	name = filepath.Join(s.dir, name)
	must(s.t, os.MkdirAll(filepath.Dir(name), 0o700))
	must(s.t, os.WriteFile(name, []byte(text), 0o600))
}

// https serves a handler on loopback, and returns its URL and certificate.
func (s *testServer) https(h http.Handler) (url, crt string) {
	web := httptest.NewTLSServer(h)
	s.t.Cleanup(web.Close)
	return web.URL + "/weft", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
}

func (s *testServer) set(fault string, tamper func(string, *ipamapi.Answer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault, s.tamper = fault, tamper
}

func (s *testServer) count(call string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[call]
}

func (s *testServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q ipamapi.Request
	_ = json.NewDecoder(r.Body).Decode(&q) // the inner handler refuses an empty request
	call := path.Base(r.URL.Path)
	s.mu.Lock()
	fault, tamper := s.fault, s.tamper
	s.calls[call]++
	s.mu.Unlock()
	switch fault {
	case "away", "fails " + call, "fails " + call + " " + q.NetworkName + q.Endpoint:
		http.Error(w, `{"error": "the database is down"}`, http.StatusBadGateway)
		return
	case "hangs", "hangs on " + q.Endpoint:
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
		return
	}
	groups := q.Options["groups"]
	delete(q.Options, "groups")
	body, _ := json.Marshal(q)
	r.Body = io.NopCloser(bytes.NewReader(body))
	got := httptest.NewRecorder()
	s.inner.ServeHTTP(got, r)
	if fault == "lost" {
		panic(http.ErrAbortHandler)
	}
	var a ipamapi.Answer
	_ = json.Unmarshal(got.Body.Bytes(), &a)
	if call == ipamapi.Bind && q.Endpoint != "" && got.Code == http.StatusOK {
		a.Labels = map[string]string{"iface-id": q.Address.String() + "-" + groups}
	}
	if tamper != nil {
		tamper(call, &a)
	}
	w.WriteHeader(got.Code)
	_ = json.NewEncoder(w).Encode(a)
}

func (s *testServer) plan() *planfile.Plan {
	s.t.Helper()
	p, err := planfile.Read(filepath.Join(s.dir, "plan.json"))
	must(s.t, err)
	return p
}

// edit changes the addresses of the network lab, as its administrator would.
func (s *testServer) edit(f func(map[netip.Addr]*planfile.Address)) {
	p := s.plan()
	f(p.Networks[0].Addresses)
	text, _ := json.Marshal(p)
	s.write("plan.json", string(text))
}

// addressesOf returns the addresses that the server has granted to a host.
func (s *testServer) addressesOf(host string) (list []netip.Addr) {
	for _, n := range s.plan().Networks {
		for a, x := range n.Addresses {
			if x.Host == "id-"+host {
				list = append(list, a)
			}
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}

// serverHost is a test host that uses an address server. Its clock stands still, and its loops do not run.
type serverHost struct{ *testHost }

func (s *testServer) host(name string) serverHost {
	h := newTestHost(s.t)
	h.name, h.clock, h.more = name, time.Now(), func(c *testConfig) { c.State = s.dir }
	h.restart()
	return serverHost{h}
}

// lab returns a test host that has joined the server's network named lab.
func (s *testServer) lab(name, options string) serverHost {
	s.t.Helper()
	h := s.host(name)
	h.want("pool local 4 server=unix:site.sock server.network=lab " + options + " -> " + sitePool)
	return h
}

// want runs lines of the form "call -> result" and checks the results. POOL stands for the pool of network lab, and …
// for any text.
func (h serverHost) want(lines ...string) {
	h.tb.Helper()
	for _, l := range lines {
		call, want, _ := strings.Cut(strings.ReplaceAll(l, "POOL", sitePool), " -> ")
		got := h.do(call)
		ok, rest := strings.Contains(want, "…") || got == want, got
		for part := range strings.SplitSeq(want, "…") {
			var found bool
			_, rest, found = strings.Cut(rest, part)
			ok = ok && found
		}
		if !ok {
			h.tb.Errorf("%s: %s, want %s", call, got, want)
		}
	}
}

// after advances the clock, and then runs one sync with the address server.
func (h serverHost) after(d time.Duration) {
	h.clock = h.clock.Add(d)
	h.prefetch.Sync(h.tb.Context())
}

func (h serverHost) state() *poolstatus.Server {
	return h.PrefetchPool(siteSubnet, netip.Addr{}).Status()
}

// bind returns the label of a new endpoint, or the error. The option mac sets a user-chosen MAC address; without it,
// the MAC address is derived from the IP address.
func (h serverHost) bind(address, endpoint string, options map[string]string) string {
	a, mac, options := netip.MustParseAddr(address), options["mac"], maps.Clone(options)
	delete(options, "mac")
	q := ipamapi.Request{Subnet: siteSubnet, Address: a, Endpoint: endpoint, Options: options}
	q.MAC = cmp.Or(mac, net.HardwareAddr(append([]byte{2, 0}, a.AsSlice()...)).String())
	labels, err := h.Bind(h.tb.Context(), q, mac != "")
	if err != nil {
		return err.Error()
	}
	return labels["iface-id"]
}
