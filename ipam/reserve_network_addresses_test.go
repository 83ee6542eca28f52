package ipam

import (
	"net/netip"
	"testing"
)

// Whether an address can be reserved depends on its role, not on the text with which the driver describes it.
func TestReserveRejectsGatewayAndAuxiliaryAddresses(t *testing.T) {
	h := newFrozenHost(t)
	h.do("pool local 10.1.0.0/24")
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(netip.Addr) string { return "any words" }, true
	}
	h.networks.Gateways = func(netip.Prefix) map[netip.Addr]bool {
		return map[netip.Addr]bool{netip.MustParseAddr("10.1.0.1"): true}
	}
	h.networks.Auxiliary = func(netip.Prefix) map[netip.Addr]bool {
		return map[netip.Addr]bool{netip.MustParseAddr("10.1.0.2"): true}
	}
	for address, allowed := range map[string]bool{"10.1.0.1": false, "10.1.0.2": false, "10.1.0.3": true} {
		_, err := h.Execute(t.Context(), Order{Do: "reserve", Address: netip.MustParseAddr(address), Name: "db"})
		if (err == nil) != allowed {
			t.Errorf("reserve %s: %v; allowed: %t", address, err, allowed)
		}
	}
}
