package overlay

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The first underlay that is up carries the tunnels. The host advertises all underlays that are up, and the status
// lists those that are down.
func TestFirstWorkingUnderlayCarriesTunnels(t *testing.T) {
	b := newFakeHost(t)
	named := func(addr string, mtu int) datapath.Underlay {
		p := netip.MustParsePrefix(addr)
		return datapath.Underlay{Addr: p.Addr(), Link: "lan", MTU: mtu, Net: p.Masked()}
	}
	b.c.c.Underlay, b.c.c.WireGuardPort = "eth1,eth0,eth9", 7957
	b.links = map[string]datapath.Underlay{"eth1": named("198.51.100.1/24", 9000), "eth0": named("192.0.2.1/24", 1500)}
	rec := testNetwork(42)
	rec.Options.Encrypted = record.EncryptWireGuard
	if err := b.c.Admit(t.Context(), &rec); err != nil || rec.MTU != 1350 {
		t.Fatalf("MTU %d, %v: it does not fit into both", rec.MTU, err)
	}
	b.c.Publish(rec, nil)
	for _, c := range []struct {
		dead             string
		underlay, places string
		warnings         []string
	}{
		{"", "198.51.100.1", "[198.51.100.1:7957 192.0.2.1:7957]", []string{"no eth9"}},
		{"eth1", "192.0.2.1", "[192.0.2.1:7957]", []string{"interface lan has no carrier", "no eth9"}},
		{"eth0", "198.51.100.1", "[198.51.100.1:7957]", []string{"interface lan has no carrier", "no eth9"}},
		{"", "198.51.100.1", "[198.51.100.1:7957 192.0.2.1:7957]", []string{"no eth9"}},
		{"eth1", "192.0.2.1", "[192.0.2.1:7957]", []string{"interface lan has no carrier", "no eth9"}},
		{"", "198.51.100.1", "[198.51.100.1:7957 192.0.2.1:7957]", []string{"no eth9"}},
		{"eth1 eth0", "198.51.100.1", "[198.51.100.1:7957]", []string{"interface lan", "interface lan", "no eth9"}},
	} {
		for name, u := range b.links {
			u.Dead = strings.Contains(c.dead, name)
			b.links[name] = u
		}
		before := b.c.underlay
		b.c.checkUnderlay(t.Context(), b)
		if c.dead == "" && before.IsValid() && (b.c.underlay != before || len(b.c.upUnderlays) > 1) {
			t.Errorf("%v replace %s at once", b.c.upUnderlays, before)
		}
		for name, since := range b.c.up {
			b.c.up[name] = since.Add(-steadyTime)
		}
		b.c.checkUnderlay(t.Context(), b)
		if b.c.activeUnderlay.MTU != 1500 {
			t.Errorf("without %q: an MTU of %d does not fit into both", c.dead, b.c.activeUnderlay.MTU)
		}
		p := b.c.table.Own()[0]
		places := append([]netip.AddrPort{p.Encryption.Endpoint}, p.Ways.Also...)
		if b.c.underlay.String() != c.underlay || fmt.Sprint(places) != c.places {
			t.Errorf("without %q: %s, and told %v", c.dead, b.c.underlay, places)
		}
		// The host advertises all its addresses, because peers may refer to it by any of them, even while that underlay
		// is down.
		if got := fmt.Sprint(b.c.table.Addrs()); got != "[198.51.100.1 192.0.2.1]" {
			t.Errorf("without %q: others are told the addresses %s", c.dead, got)
		}
		if token, err := b.c.Token(t.Context(), 7947); err != nil || !strings.Contains(token, "@"+c.underlay+":7947,") || strings.Count(token, ":7947") != 2 {
			t.Errorf("without %q: the token is %s, %v", c.dead, token, err)
		}
		list := b.c.Status().Warnings
		for i, want := range c.warnings {
			if len(list) != len(c.warnings) || !strings.Contains(list[i].Reason, want) {
				t.Errorf("without %q: status %+v, want %q", c.dead, list, c.warnings)
				break
			}
		}
	}
	b.links = map[string]datapath.Underlay{}
	if _, err := b.c.currentUnderlay(t.Context()); err == nil || err.Error() != "no eth1" {
		t.Errorf("without any: %v", err)
	}
}

// underlay looks up an underlay by name in b.links.
func (b *fakeHost) underlay(want string) (datapath.Underlay, error) {
	if u, ok := b.links[want]; ok {
		return u, nil
	}
	return datapath.Underlay{}, errors.New("no " + want)
}
