package ipam

import (
	"net/netip"
	"strings"
	"testing"
)

// Two networks on a LAN have the same subnet, each with its own pool. It is unknown which pool belongs to which
// network, so forgetting the first network deletes neither pool.
func TestForgetPoolKeepsBothPoolsOfOneLink(t *testing.T) {
	l := newDHCPHost(t, nil)
	other, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
	if err != nil || other != "dhcp=lan0:2,"+leasedSubnet {
		t.Fatal(other, err)
	}
	for _, id := range []string{leasedPool, other} {
		l.addressFor(id, "", "")
	}
	prefix := netip.MustParsePrefix(leasedSubnet)
	if stays, err := l.ForgetPool(t.Context(), "", prefix, []string{"lan0"}); err != nil || !stays {
		t.Errorf("stays %v, %v", stays, err)
	}
	if n := len(l.Status(t.Context()).Pools); n != 2 || len(l.server.leases) != 2 {
		t.Errorf("%d pools, leased %v: want both", n, l.server.leases)
	}
	if stays, err := l.ForgetPool(t.Context(), "", prefix, nil); err != nil || stays {
		t.Errorf("the last one: stays %v, %v", stays, err)
	}
	if n := len(l.Status(t.Context()).Pools); n != 0 || len(l.server.leases) != 0 {
		t.Errorf("%d pools left, leased %v", n, l.server.leases)
	}
}

// If the other network with the subnet is on another link, the DHCP pool belongs to the removed network, and its
// lease is released.
func TestForgetPoolDropsPoolIfOtherNetworkIsElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		others []string
		keeps  bool // the other network has a pool of its own, which must stay
	}{
		"a bridge":     {[]string{""}, true},
		"another VLAN": {[]string{"lan0.5"}, true},
		"both gone":    {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			l.addressFor(leasedPool, "", "")
			if c.keeps {
				if _, err := l.createPool(leasedSubnet, nil); err != nil {
					t.Fatal(err)
				}
			}
			stays, err := l.ForgetPool(t.Context(), "", netip.MustParsePrefix(leasedSubnet), c.others)
			if err != nil || stays != c.keeps {
				t.Errorf("stays %v, %v", stays, err)
			}
			if len(l.server.leases) != 0 {
				t.Errorf("still leased: %v", l.server.leases)
			}
			for _, p := range l.Status(t.Context()).Pools {
				if p.DHCP != nil {
					t.Errorf("pool %s is left", p.ID)
				}
			}
		})
	}
}

// A pool stays if another network uses an address that the pool leased, whatever that network's link.
func TestForgetPoolKeepsPoolWithLeaseInUse(t *testing.T) {
	l := newDHCPHost(t, nil)
	has := netip.MustParsePrefix(l.addressFor(leasedPool, "", "")).Addr()
	l.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string { return map[netip.Addr]string{has: "endpoint e1"}[a] }, true
	}
	if stays, err := l.ForgetPool(t.Context(), "", netip.MustParsePrefix(leasedSubnet), []string{"lan0.5"}); err != nil || !stays || len(l.server.leases) != 1 {
		t.Errorf("stays %v, %v, leased %v", stays, err, l.server.leases)
	}
}

// A subnet that stayed for another network is available again when that network is gone too.
func TestForgetPoolMakesSubnetReusableAfterLastNetwork(t *testing.T) {
	h, still := newTestHost(t), true
	id := h.do("pool local 10.1.0.0/24")
	h.do("addr " + id)
	h.hold("10.1.0.0/24", localID)
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(netip.Addr) string { return "" }, still
	}
	if stays, err := h.ForgetPool(t.Context(), "", netip.MustParsePrefix("10.1.0.0/24"), []string{""}); err != nil || !stays {
		t.Errorf("stays %v, %v", stays, err)
	}
	if got := h.do("pool local 10.1.0.0/24"); !strings.HasPrefix(got, "error") {
		t.Errorf("another network has it: %s", got)
	}
	still = false
	delete(h.held, netip.MustParsePrefix("10.1.0.0/24"))
	if got := h.do("pool local 10.1.0.0/24"); got != id {
		t.Error(got)
	}
}

// If the disk fails, the records of a pool that ForgetPool drops are deleted later, because the call is not repeated.
// The subnet is available at once.
func TestForgetPoolFinishesAfterDiskFailure(t *testing.T) {
	for _, again := range []bool{false, true} {
		h := newTestHost(t)
		h.do("addr " + h.do("pool local 10.1.0.0/24"))
		f := &faulty{recordStore: h.store, at: 0, mode: "fail"}
		h.store.Store = f
		if _, err := h.ForgetPool(t.Context(), "", netip.MustParsePrefix("10.1.0.0/24"), nil); err == nil {
			t.Error("no error")
		}
		if again {
			if id := h.do("pool local 10.1.0.0/24"); id != "weft-local,10.1.0.0/24" {
				t.Error(id)
			}
		}
		if n := h.drainCleanups(t.Context()); n != 0 {
			t.Errorf("%d left to do", n)
		}
		if st := h.Status(t.Context()); len(st.Pools) != map[bool]int{false: 0, true: 1}[again] || again && st.Pools[0].Used != 0 {
			t.Errorf("made again %v: %+v", again, st.Pools)
		}
	}
}

// The addresses of a shared pool stay, because a network of another driver may use them. The removed network can be
// created again.
func TestForgetPoolKeepsAddressesOfSharedPool(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 1)
	h, again := all[0], "pool local 10.44.0.0/16 space=blue"
	if got := h.do(again); got != blue16 {
		t.Fatal(got)
	}
	h.do("addr " + blue16)
	if stays, err := h.ForgetPool(t.Context(), "", netip.MustParsePrefix("10.44.0.0/16"), nil); err != nil || stays {
		t.Errorf("stays %v, %v", stays, err)
	}
	if got := h.do(again); got != blue16 {
		t.Error(got)
	}
	if got := h.do("addr " + blue16); got != "10.44.0.2/16" {
		t.Errorf("%s, beside one that was handed out before", got)
	}
	// The user can free the remaining addresses one by one, or all at once by removing the recreated network.
	done, err := h.Execute(t.Context(), Order{Do: "release", Space: "blue", Address: netip.MustParseAddr("10.44.0.1"), Force: true})
	if err != nil || done != "address 10.44.0.1 of pool 10.44.0.0/16 is free" {
		t.Error(done, err)
	}
	if got := h.do("unpool " + blue16); got != "ok" || len(inEtcd(t, h.shared)) > 0 {
		t.Errorf("%s, left %v", got, inEtcd(t, h.shared))
	}
}
