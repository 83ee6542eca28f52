package prefetch

import (
	"encoding/json"
	"net"
	"net/netip"
	"strings"
	"testing"
	"unicode"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/testutil/compattest"
	"github.com/weftnet/weft/ipam/space"
)

func TestAddressServerRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/server", record{})
	compattest.Stored(t, "ipam/server-static", staticRecord{})
}

// A server response that passes validation is safe to use, and the error for one that does not is safe to print.
func FuzzServerResponse(f *testing.F) {
	f.Add(`{"network":"n","subnet":"10.0.0.0/24","gateway":"10.0.0.1","address":"10.0.0.9","mac":"02:00:00:00:00:09","labels":{"iface-id":"a"}}`)
	f.Add(`{"network":"n","subnet":"fd00::/64","address":"fd00::5%\u001b","mac":"\u001b","labels":{"\n":"\n"},"routes":[{"destination":"fd01::/64"}]}`)
	f.Add(`{"network":"n","subnet":"fd00::/64","gateway":"fd00::1%\n"}`)
	f.Add(`{"network":"n","subnet":"10.0.0.0/24","gateway":"10.0.0.1","address":"10.0.0.1","mac":"ff:ff:ff:ff:ff:ff"}`)
	f.Fuzz(func(t *testing.T, text string) {
		var a ipamapi.Answer
		passes := func(err error) bool {
			if err != nil && strings.ContainsFunc(err.Error(), unicode.IsControl) {
				t.Errorf("error %q", err)
			}
			return err == nil
		}
		if json.Unmarshal([]byte(text), &a) != nil || !passes(checkNetwork(ipamapi.Request{IPv6: a.Subnet.Addr().Is6()}, a)) {
			return
		}
		if _, err := space.Parse("server=s," + a.Subnet.String()); err != nil {
			t.Error(err)
		}
		r := record{Subnet: a.Subnet, Gateway: a.Gateway}
		if passes(r.checkAddress(netip.Addr{}, a.Address, false)) && (!a.Subnet.Contains(a.Address) || a.Address == a.Gateway) {
			t.Error("address", a.Address)
		}
		if text, err := r.checkMAC(a.Address, a.MAC); passes(err) && text != "" {
			if mac, _ := net.ParseMAC(text); len(mac) != 6 || mac[0]&1 == 1 {
				t.Error("MAC address", text)
			}
		}
		if passes(checkLabels(a.Labels)) && (len(a.Labels) > 3 || len(a.Labels["iface-id"]) > 128) {
			t.Error("labels", a.Labels)
		}
	})
}

func TestOnlyIPv6GatewayMayBeLinkLocalOrSubnetAddress(t *testing.T) {
	for text, want := range map[string]bool{
		"fd00::/64 fd00::": true, "fd00::/64 fe80::1": true,
		"fd00::/64 fd01::": false, "fd00::/64 fe80::1%eth0": false, "fd00::/64 169.254.0.1": false, "fd00::/64 ::ffff:169.254.0.1": false,
		"10.0.0.0/24 10.0.0.0": false, "10.0.0.0/24 fe80::1": false, "10.0.0.0/24 169.254.0.1": false,
	} {
		subnet, gateway, _ := strings.Cut(text, " ")
		if got := usableGateway(netip.MustParsePrefix(subnet), netip.MustParseAddr(gateway)); got != want {
			t.Errorf("gateway %s of %s: usable is %t", gateway, subnet, got)
		}
	}
}
