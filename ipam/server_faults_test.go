package ipam

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// localhost serves the address server over HTTPS as localhost and 127.0.0.1, and returns the port as ":PORT".
func (s *testServer) localhost() string {
	public, private, err := ed25519.GenerateKey(nil)
	must(s.t, err)
	c := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"localhost"}, IPAddresses: []net.IP{{127, 0, 0, 1}}}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
	must(s.t, err)
	web := httptest.NewUnstartedServer(s)
	web.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	web.StartTLS()
	s.t.Cleanup(web.Close)
	for _, name := range []string{"localhost", "127.0.0.1"} {
		s.write("servers/"+name+".token", siteToken)
		s.write("servers/"+name+".crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	}
	return strings.TrimPrefix(web.URL, "https://127.0.0.1")
}

// A request that names an existing network by another spelling of the server's URL is refused, and frees none of the
// network's addresses.
func TestServerURLRespellingFreesNoAddresses(t *testing.T) {
	t.Parallel()
	sequels := []string{"", "restart", "lost", "lost, restart", "lost, unusable"}
	for _, url := range []string{"https://LOCALHOST%s", "https://localhost%s/", "https://127.0.0.1%s"} {
		for _, then := range tiertest.Size(t, sequels, sequels[3:]) {
			s := newTestServer(t)
			h, port := s.host("a"), s.localhost()
			const create, pool = "pool local 4 server.network=lab server.spare=1 server=", "server=localhost,10.88.0.0/24"
			h.want(create+"https://localhost"+port+" -> "+pool, "addr "+pool+" -> 10.88.0.2/24")
			h.hold("10.88.0.0/24", "network")
			h.after(0)
			if strings.Contains(then, "lost") {
				s.set("lost", nil)
			}
			h.want(create + fmt.Sprintf(url, port) + " -> error: …")
			s.set("", nil)
			if strings.Contains(then, "unusable") { // the response to the retry lacks the network's ID
				s.set("", func(_ string, a *ipamapi.Answer) { a.Network = "" })
			}
			if strings.Contains(then, "restart") {
				h.restart()
			}
			h.after(0)
			if s.count(ipamapi.ReleaseNetwork) > 0 || fmt.Sprint(s.addressesOf("a")) != "[10.88.0.2 10.88.0.3]" {
				t.Errorf("%s, %s: %d releases; the server has %v", url, then, s.count(ipamapi.ReleaseNetwork), s.addressesOf("a"))
			}
			s.set("", nil)
			h.hold("10.88.0.0/24")
			h.want("unpool " + pool + " -> ok")
			s.wantEmpty(h)
		}
	}
}

// LAN devices use both prefetched addresses, so the host has to request another.
func TestServerSparesUsedOnLANAreReplaced(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{{"", ""}, {"", " for web"}, {"quarantine=0", ""}} {
		s := newTestServer(t)
		h, probes := s.lab("a", "server.spare=2 "+c[0]), 0
		h.after(0)
		h.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
			probes++
			if a.As4()[3] < 4 {
				return errors.New("a printer has it")
			}
			return nil
		}
		s.set("away", nil)
		h.want("addr POOL" + c[1] + " -> error: no address in pool 10.88.0.0/24: address server unix:site.sock …status 502…")
		if probes != 2 {
			t.Errorf("%q: %d probes", c, probes)
		}
		s.set("", nil)
		h.want("addr POOL -> 10.88.0.4/24")
		h.after(0)
		if h.state().Spare != 2 {
			t.Errorf("%q: %d spare addresses", c, h.state().Spare)
		}
	}
}

// The status shows a network release that keeps failing. The release blocks only its own network.
func TestServerFailingReleaseBlocksOnlyItsNetwork(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	h.want("addr POOL -> 10.88.0.2/24", "unpool POOL -> ok")
	s.set("fails release-network", nil)
	h.restart()
	h.want("pool local 4 server=unix:site.sock -> server=site.sock,10.90.0.0/24",
		"pool local 4 server=unix:site.sock server.network=lab -> error: …status 502…")
	h.after(0)
	const want = "[subnet 10.88.0.0/24 is not released yet: address server unix:site.sock answers with status 502: the database is down]"
	if got := fmt.Sprint(h.Status(t.Context()).Unreleased); got != want {
		t.Error(got)
	}
	s.set("", nil)
	h.want("unpool server=site.sock,10.90.0.0/24 -> ok")
	s.wantEmpty(h)
	if h.Status(t.Context()).Unreleased != nil {
		t.Error("still shown")
	}
}

// A network request that keeps failing blocks no other request, and is recorded only once.
func TestServerFailingRequestBlocksNoOtherRequest(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.host("a")
	s.set("fails network broken", nil)
	for range 3 {
		h.want("pool local 4 server=unix:site.sock server.network=broken -> error: …status 502…")
	}
	h.after(0)
	if len(h.Status(t.Context()).Unreleased) != 1 {
		t.Error(h.Status(t.Context()).Unreleased)
	}
	h.want("pool local 4 server=unix:site.sock server.network=lab -> POOL", "addr POOL -> 10.88.0.2/24")
	s.set("", nil)
	h.after(0)
	h.want("unpool POOL -> ok")
	s.wantEmpty(h)
}

func TestServerGetsDeferredBindWhileOtherCallsFail(t *testing.T) {
	t.Parallel()
	for _, call := range []string{ipamapi.List, ipamapi.Take} {
		s := newTestServer(t)
		h, late := s.lab("a", "server.spare=1"), ""
		h.prefetch.Label = func(_ context.Context, _ netip.Prefix, _ netip.Addr, _ string, l map[string]string) error {
			late = l["iface-id"]
			return nil
		}
		h.after(0)
		s.set("away", nil)
		h.want("addr POOL -> 10.88.0.2/24", "addr POOL -> error: …")
		h.bind("10.88.0.2", "e1", nil)
		s.set("fails "+call, nil)
		h.after(0)
		if late != "10.88.0.2-" || h.state().Warning == "" {
			t.Errorf("%s fails: label %q, %+v", call, late, h.state())
		}
	}
}

func TestServerReservedAddressesArePrefetched(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.host("a")
	h.want("pool local 10.88.0.0/24 server=unix:site.sock server.spare=1 reserve.db=10.88.0.50 reserve.mail=10.88.0.200 -> POOL")
	for range 2 {
		h.after(2 * time.Minute)
		if fmt.Sprint(s.addressesOf("a")) != "[10.88.0.2 10.88.0.50]" {
			t.Error("the server has", s.addressesOf("a"))
		}
	}
	s.set("away", nil)
	h.want("addr POOL for db -> 10.88.0.50/24")
}

func TestServerErrorsNameCauseAndHidePassword(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	h := s.lab("a", "")
	const pool = "pool local 4 server="
	url, crt := s.https(s)
	s.write("servers/127.0.0.1.token", siteToken)
	h.want(pool+"unix:my.sock -> error: address server unix:my.sock does not answer: my.sock in weft's state directory: connect: no such file or directory",
		pool+url+" -> error: …unknown authority; write its CA's certificate to servers/127.0.0.1.crt in weft's state directory",
		"addr POOL 10.88.0.200 -> error: address 10.88.0.200 of pool 10.88.0.0/24: "+
			"address server unix:site.sock refuses: address 10.88.0.200 is not free in 10.88.0.0/24",
		"pool global 4 server=unix:site.sock -> error: …local scope…",
		pool+"https://[::1]:8443 -> error: …IPv6 address…use a host name…",
		pool+"https://me:p@ss@127.0.0.1 -> error: ipam option server=…servers/HOSTNAME.token…",
		pool+"unix:site.sock server.network= -> error: ipam option server.network is empty…")
	for _, url := range []string{"https://me:PASSWORD@127.0.0.1", "http://me:x@PASSWORD@127.0.0.1", "me:PASSWORD/@127.0.0.1"} {
		if got := h.do(pool + url); strings.Contains(got, "PASSWORD") {
			t.Error(got)
		}
	}
	s.write("servers/127.0.0.1.crt", "\ufeff"+crt)
	h.want(pool + url + " -> server=127.0.0.1,10.90.0.0/24")
}
