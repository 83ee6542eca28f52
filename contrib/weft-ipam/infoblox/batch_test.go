package infoblox_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/infoblox"
	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	lt "github.com/weftnet/weft/contrib/weft-ipam/ledger/ledgertest"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// batch serves the object type "request". It stops at the first error, and rolls nothing back.
func (e *emulator) batch(r *http.Request) response {
	var operations []struct {
		Method, Object string
		Data           json.RawMessage
		Args           map[string]string
	}
	if json.NewDecoder(r.Body).Decode(&operations) != nil {
		return proto("JSON decoding failed")
	}
	var results []any
	for _, o := range operations {
		query := url.Values{}
		for key, value := range o.Args {
			query.Set(key, value)
		}
		single := httptest.NewRequestWithContext(r.Context(), o.Method, "/wapi/v2.5/"+o.Object+"?"+query.Encode(), bytes.NewReader(o.Data))
		single.Header = r.Header
		a := e.response(single)
		if a.status >= http.StatusBadRequest {
			return a
		}
		results = append(results, a.body)
	}
	return response{http.StatusOK, results}
}

func batchCreator(t *testing.T, s *lt.Site) ledger.BatchCreator {
	t.Helper()
	basic := base64.StdEncoding.EncodeToString([]byte("weft:" + password))
	api, err := rest.New(rest.Config{URL: s.URL + "/wapi/v2.5", Authorization: "Basic " + basic})
	if err != nil {
		t.Fatal(err)
	}
	return infoblox.NewBatchCreator(api)
}

func TestEmulatedInfobloxCreatesAddressesInOneRequest(t *testing.T) {
	t.Parallel()
	e := emulate(t)
	s := lt.Start(t, e)
	grid := batchCreator(t, s)
	requests := []ipamapi.Request{{Host: "a", Key: "1"}, {Host: "b", Key: "2", Options: map[string]string{"ea.VLAN": "7"}}}
	for _, p := range lt.Plans {
		got, err := grid.CreateAddresses(t.Context(), ledger.Network{Space: "default", Subnet: p.Lab}, requests)
		want := []netip.Addr{lt.Nth(p.Lab, 2), lt.Nth(p.Lab, 4)}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %v and error %v, want %v", got, err, want)
		}
		s.Shows(want[1].String(), `"VLAN":{"value":7},"Weft Host":{"value":"b"},"Weft Key":{"value":"2"}`)
	}
	s.Locked(func() { e.denied = "fixedaddress" })
	_, err := grid.CreateAddresses(t.Context(), ledger.Network{Space: "default", Subnet: lt.Plans[0].Lab}, requests)
	if !errors.As(err, new(server.Refusal)) {
		t.Errorf("without permission: got %v, want a refusal", err)
	}
}
