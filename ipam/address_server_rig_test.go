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
	"github.com/weftnet/weft/ipam/stock"
)

const (
	siteToken = "s3cret-token"
	sitePool  = "server=site.sock,10.88.0.0/24"
	sitePlan  = `{"ranges": ["10.90.0.0/16", "fd90::/48"], "networks": [{"name": "lab", "subnet": "10.88.0.0/24", "gateway": "10.88.0.1",
		"mtu": 1400, "routes": [{"destination": "10.7.0.0/16", "nextHop": "10.88.0.254"}], "addresses": {"10.88.0.200": {}}}]}`
)

var siteSubnet = netip.MustParsePrefix("10.88.0.0/24")

// planned is the reference server behind a handler that can fail. Its answers to bind have a label that names the address and
// the option groups.
type planned struct {
	t     *testing.T
	dir   string // the state directory of all hosts
	inner http.Handler

	mu    sync.Mutex
	fault string // "", "away", "fails CALL [NETWORK or ENDPOINT]", "hangs [on ENDPOINT]", or "lost": it acts, but does not answer
	lie   func(call string, a *ipamapi.Answer)
	calls map[string]int
}

func newPlanned(t *testing.T) *planned {
	t.Helper()
	dir, err := os.MkdirTemp("", "site") //nolint:usetesting // the path of a socket has to be short
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &planned{t: t, dir: dir, calls: map[string]int{}}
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

func (s *planned) write(name, text string) {
	s.t.Helper()
	name = filepath.Join(s.dir, name)
	must(s.t, os.MkdirAll(filepath.Dir(name), 0o700))
	must(s.t, os.WriteFile(name, []byte(text), 0o600))
}

// https serves a handler on loopback, and returns its URL and certificate.
func (s *planned) https(h http.Handler) (url, crt string) {
	web := httptest.NewTLSServer(h)
	s.t.Cleanup(web.Close)
	return web.URL + "/weft", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}))
}

func (s *planned) set(fault string, lie func(string, *ipamapi.Answer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault, s.lie = fault, lie
}

func (s *planned) count(call string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[call]
}

func (s *planned) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q ipamapi.Request
	_ = json.NewDecoder(r.Body).Decode(&q) // the inner handler refuses an empty request
	call := path.Base(r.URL.Path)
	s.mu.Lock()
	fault, lie := s.fault, s.lie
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
	if lie != nil {
		lie(call, &a)
	}
	w.WriteHeader(got.Code)
	_ = json.NewEncoder(w).Encode(a)
}

func (s *planned) plan() *planfile.Plan {
	s.t.Helper()
	p, err := planfile.Read(filepath.Join(s.dir, "plan.json"))
	must(s.t, err)
	return p
}

// edit changes the addresses of the network lab, as its administrator would.
func (s *planned) edit(f func(map[netip.Addr]*planfile.Address)) {
	p := s.plan()
	f(p.Networks[0].Addresses)
	text, _ := json.Marshal(p)
	s.write("plan.json", string(text))
}

// of returns the addresses that the plan has for a host.
func (s *planned) of(host string) (list []netip.Addr) {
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

// served is a host of a site. Its clock stands still, and its loops do not run.
type served struct{ *house }

func (s *planned) host(name string) served {
	h := newHouse(s.t)
	h.name, h.clock, h.more = name, time.Now(), func(c *Config) { c.State = s.dir }
	h.restart()
	return served{h}
}

// lab returns a host with the network lab.
func (s *planned) lab(name, options string) served {
	s.t.Helper()
	h := s.host(name)
	h.want("pool local 4 server=unix:site.sock server.network=lab " + options + " -> " + sitePool)
	return h
}

// want checks lines "call -> answer". POOL is the pool of lab, and … stands for anything.
func (h served) want(lines ...string) {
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

// after lets time pass, and then does what the loop would.
func (h served) after(d time.Duration) {
	h.clock = h.clock.Add(d)
	h.stocks.Tend(h.tb.Context())
}

func (h served) state() *stock.Status { return h.StockOf(siteSubnet, netip.Addr{}).Status() }

// bind returns the label of a new endpoint, or the error. Its MAC address is the option mac, as if its user chose it,
// or else follows from the address.
func (h served) bind(address, endpoint string, options map[string]string) string {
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
