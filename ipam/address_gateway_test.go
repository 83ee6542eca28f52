package ipam

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/space"
)

// The owners of gateways are read as written. In older records without owners, each network has all gateways. A gateway
// without an owner is deleted: the process died before it recorded the owner.
func TestLoadRestoresGatewayOwnersAndDropsUnusedGateways(t *testing.T) {
	key := space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/24")}
	const a, b = "weft-local,10.1.0.0/24,10.1.0.64/26", "weft-local,10.1.0.0/24,10.1.0.128/25"
	for name, c := range map[string]struct{ record, ofB, one, other string }{
		"before":   {`"More":["10.1.0.128/25"]`, "10.1.0.2/24", "10.1.0.1", "10.1.0.2"},
		"written":  {`"More":["10.1.0.128/25"],"Gateways":{"10.1.0.64/26":["10.1.0.1"],"10.1.0.128/25":["10.1.0.2"]}`, "10.1.0.2/24", "10.1.0.1", "10.1.0.2"},
		"nobody's": {`"More":["10.1.0.128/25"],"Gateways":{"10.1.0.64/26":["10.1.0.1"],"10.1.0.128/25":[]}`, "10.1.0.1/24", "10.1.0.1", ""},
		"not there": {`"More":["10.1.0.128/25"],"Gateways":{"10.1.0.64/26":["10.1.0.1"],"10.1.0.128/25":["10.1.0.9"]}`,
			"10.1.0.1/24", "10.1.0.1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestHost(t)
			for _, r := range []store.Record{
				{Key: poolPrefix + key.String(), Value: []byte(`{"Version":1,"SubPool":"10.1.0.64/26",` + c.record + `}`)},
				{Key: records.AddressKey(key, netip.MustParseAddr("10.1.0.1")), Value: []byte(`{"Version":1,"Kind":"gateway"}`)},
				{Key: records.AddressKey(key, netip.MustParseAddr("10.1.0.2")), Value: []byte(`{"Version":1,"Kind":"gateway"}`)},
			} {
				if err := h.bolt.Set(t.Context(), r.Key, r.Value); err != nil {
					t.Fatal(err)
				}
			}
			h.restart()
			for _, gw := range []string{"10.1.0.1", "10.1.0.2", "10.1.0.9"} {
				free := gw != c.one && gw != c.other
				if got := h.do("addr " + a + " " + gw); (got == gw+"/24") != free {
					t.Errorf("%s: %s", gw, got)
				} else if free {
					h.do("free " + a + " " + gw)
				}
			}
			if got := h.do("gw " + b); got != c.ofB {
				t.Errorf("the second network has %s, want %s", got, c.ofB)
			}
			h.do("unpool " + a)
			h.do("unpool " + b)
			if left, err := h.left(); err != nil || len(left) != 0 {
				t.Errorf("left %v, %v", left, err)
			}
		})
	}
}

// If the first address is reserved, the automatic gateway is the next address, which is logged. The user cannot set the
// gateway to a reserved address.
func TestGatewayAvoidsReservedAddress(t *testing.T) {
	h := newTestHost(t)
	id, err := h.createPool("10.1.0.0/24", map[string]string{"reserve.db": "10.1.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, h.do("gw "+id+" 10.1.0.1"), "error:", "gateway 10.1.0.1 of pool 10.1.0.0/24 is reserved for db", "another --gateway", "reserve.db=")
	if got := h.do("gw " + id); got != "10.1.0.2/24" {
		t.Errorf("gateway %s", got)
	}
	said := 0
	for _, e := range h.log.AllEntries() {
		if strings.Contains(e.Message, "gateway 10.1.0.2: 10.1.0.1 is reserved for db") {
			said++
		}
	}
	if said != 1 {
		t.Errorf("said %d times", said)
	}
	if got := h.addressFor(id, "db", ""); got != "10.1.0.1/24" {
		t.Errorf("db has %s", got)
	}

	// A restarted engine repeats the gateway request, and an existing network keeps its gateway.
	h = newTestHost(t)
	if id, err = h.createPool("10.1.0.0/24", nil); err != nil {
		t.Fatal(err)
	}
	h.do("gw " + id + " 10.1.0.1")
	h.restart()
	if id, err = h.createPool("10.1.0.0/24", map[string]string{"reserve.db": "10.1.0.1"}); err != nil {
		t.Fatal(err)
	}
	if got := h.do("gw " + id + " 10.1.0.1"); got != "10.1.0.1/24" {
		t.Errorf("taken up again: %s", got)
	}
}

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, p := range parts {
		if !strings.Contains(got, p) {
			t.Errorf("%q lacks %q", got, p)
		}
	}
}
