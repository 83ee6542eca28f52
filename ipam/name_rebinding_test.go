package ipam

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// devicesAt lets devices on the LAN answer for exactly these addresses.
func (h *testHost) devicesAt(addresses ...string) {
	h.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
		if slices.Contains(addresses, a.String()) {
			return errors.New("a printer has it")
		}
		return nil
	}
}

func (h *testHost) wantAddressFor(pool, name, want string) {
	h.tb.Helper()
	if got := h.addressFor(pool, name, ""); !strings.HasPrefix(got, want) {
		h.tb.Fatalf("%s: %s, want %s", name, got, want)
	}
}

// startUnbound assigns an address as release 1.1.0 does after a conflict: only the history has the container's name.
func (h *testHost) startUnbound(pool, name string) {
	h.tb.Helper()
	id, err := space.Parse(pool)
	if err != nil {
		h.tb.Fatal(err)
	}
	if _, _, err := h.requestAddress(h.tb.Context(), addressRequest{id: id, kind: allocator.Auto, container: name}); err != nil {
		h.tb.Fatal(err)
	}
}

func TestNameMovesPastDevicesOnLAN(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24 range=10.1.0.200-220")
	h.devicesAt("10.1.0.200", "10.1.0.201")
	h.wantAddressFor(id, "wiki", "10.1.0.202/")
	h.devicesAt() // they sleep
	h.wantAddressFor(id, "db", "10.1.0.203/")
	h.knowsNames("db 10.1.0.203, wiki 10.1.0.202")
	h.keep = -1 // without a history, loading cannot mend a binding
	h.restart()
	h.do("free " + id + " 10.1.0.202")
	h.wantAddressFor(id, "wiki", "10.1.0.202/")
}

func TestNameKeepsBindingIfAllAddressesSeemUsed(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	h.wantAddressFor(id, "wiki", "10.1.0.1/")
	h.do("free " + id + " 10.1.0.1")
	h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("proxy ARP") }
	h.wantAddressFor(id, "wiki", "error: no free address")
	h.knowsNames("wiki 10.1.0.1 -")
}

func TestNameMovesPastDeviceInFallbackRange(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"dhcp_fallback": "10.77.0.241-244"})
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.devicesAt("10.77.0.241")
	l.startContainer("wiki", "", "10.77.0.242")
	l.knowsNames("wiki 10.77.0.242")
}

func TestNameMovesInSharedSpace(t *testing.T) {
	t.Parallel()
	const id = "space=blue,10.44.0.0/16"
	scripts := map[string]string{"at the start, and when loaded": `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: pool local 10.44.0.0/16 space=blue -> BLUE`}
	onBothStores(t, scripts, func(t *testing.T, all []*testHost, script string) {
		t.Helper()
		expect(t, all, script)
		alpha, beta := all[0], all[1]
		alpha.devicesAt("10.44.0.1")
		alpha.wantAddressFor(id, "wiki", "10.44.0.2/")
		beta.knowsNames("wiki 10.44.0.2 alpha")

		alpha.do("free " + id + " 10.44.0.2")
		alpha.startUnbound(id, "wiki")
		expect(t, all, "alpha: restart")
		beta.knowsNames("wiki 10.44.0.3 alpha")
		waittest.Until(t, "the previous claims are gone", func() bool {
			held, err := beta.shared.List(t.Context(), "space/blue/addr/")
			return err == nil && len(held) == 1
		})
		expect(t, all, `
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok`)
	})
}

func TestLoadMovesNameThatStayedAtDevice(t *testing.T) {
	for name, c := range map[string]struct{ then, want string }{
		"nothing else":           {"", "wiki 10.1.0.2"},
		"its binding has ended":  {"addr POOL 10.1.0.1 for db", "db 10.1.0.1, wiki 10.1.0.2"},
		"it has stopped":         {"free POOL 10.1.0.2", "wiki 10.1.0.1 -"},
		"a namesake runs":        {"addr POOL for wiki", "wiki 10.1.0.1"},
		"a namesake has stopped": {"addr POOL for wiki;free POOL 10.1.0.1", "wiki 10.1.0.1 -"},
		"reserved name":          {"reserve weft-local 10.1.0.9 wiki", "wiki 10.1.0.9 -"},
		"reserved address":       {"reserve weft-local 10.1.0.2 db", "db 10.1.0.2, wiki 10.1.0.1 -"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestHost(t)
			id := h.do("pool local 10.1.0.0/24")
			h.wantAddressFor(id, "wiki", "10.1.0.1/")
			h.do("free " + id + " 10.1.0.1")
			h.startUnbound(id, "wiki")
			for line := range strings.FieldsFuncSeq(c.then, func(r rune) bool { return r == ';' }) {
				h.do(strings.ReplaceAll(line, "POOL", id))
			}
			for range 2 {
				h.restart()
				if got := h.names(); got != c.want {
					t.Errorf("%s, want %s", got, c.want)
				}
			}
		})
	}
}

func TestLoadLeavesForgottenNameUnbound(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	h.devicesAt("10.1.0.1")
	h.wantAddressFor(id, "wiki", "10.1.0.2/")
	if _, err := h.Execute(t.Context(), Order{Do: "forget", Name: "wiki"}); err != nil {
		t.Fatal(err)
	}
	h.restart()
	h.knowsNames("")
}

func TestNamingAnAddressDeletesNoRecord(t *testing.T) {
	h := newDHCPHost(t, nil)
	h.startContainer("", "", firstLeased)
	var batch store.Batch
	nameless := allocator.Binding{Address: netip.MustParseAddr(firstLeased)}
	err := h.store.RenameBinding(t.Context(), &batch, h.only().Pool, nameless, "wiki")
	if err != nil || len(batch.Delete) > 0 {
		t.Errorf("error %v, deletes %q", err, batch.Delete)
	}
}
