package servertest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// hostToken checks that a host's token changes nothing of another host, even with that host's ID, keys and address.
func (s Site) hostToken(t *testing.T) {
	owner, other := s.host(t), s.host(t)
	shared := s.fresh("weft-" + randomID())
	n := owner.join(shared)
	other.join(shared)
	key := owner.request.Key
	address := owner.must(s.Backend.Take, owner.in(ipamapi.Request{Key: key, Options: s.Options})).Address

	log := logrus.New()
	log.SetOutput(io.Discard)
	handler := server.AuthenticatedHandler(s.Backend, func(string) (server.Caller, error) {
		return server.Caller{Name: "other", IDs: []string{other.id}}, nil
	}, log)
	expect := func(status int, name string, q ipamapi.Request) (a ipamapi.Answer) {
		t.Helper()
		body, err := json.Marshal(q)
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/"+name, bytes.NewReader(body)))
		if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil || w.Code != status {
			t.Fatalf("%s %s: got %d %s, want status %d", name, body, w.Code, w.Body, status)
		}
		return a
	}

	q := ipamapi.Request{Host: owner.id, Network: n.Network, Key: key, Address: address}
	for _, name := range []string{ipamapi.Network, ipamapi.Take, ipamapi.Bind, ipamapi.List, ipamapi.Wanted, ipamapi.GiveBack, ipamapi.ReleaseNetwork} {
		expect(http.StatusForbidden, name, q)
	}
	q.Host = other.id
	expect(http.StatusConflict, ipamapi.Take, q)
	expect(http.StatusConflict, ipamapi.Bind, q)
	expect(http.StatusOK, ipamapi.GiveBack, q)
	q.Address, q.Options = netip.Addr{}, s.Options
	own := expect(http.StatusOK, ipamapi.Take, q).Address
	if own == address {
		t.Errorf("another host's key gave its address %s", address)
	}
	other.holds(own)
	expect(http.StatusOK, ipamapi.ReleaseNetwork, ipamapi.Request{Host: other.id, Key: key})
	expect(http.StatusOK, ipamapi.ReleaseNetwork, q)
	owner.holds(address)
}
