package conflict

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

func TestBridgeMayTakePartOfHostSubnetWithoutRouterAndHost(t *testing.T) {
	for name, c := range map[string]struct{ kind, own, router, subnet, want string }{
		"another subnet":            {"device", "192.168.1.10/24", "192.168.1.1", "192.168.2.0/24", "<nil>"},
		"a /80 of the /64":          {"device", "2001:db8::2/64", "fe80::1", "2001:db8:0:0:1::/80", "<nil>"},
		"a /80 of a bridged uplink": {"bridge", "2001:db8::2/64", "fe80::1", "2001:db8:0:0:1::/80", "<nil>"},
		"the host is the gateway":   {"device", "2001:db8::1/64", "fe80::1", "2001:db8::/80", "<nil>"},
		"a part of a VPN":           {"wireguard", "10.8.0.1/16", "", "10.8.5.0/24", "<nil>"},
		"a part of the LAN":         {"device", "192.168.1.10/24", "192.168.1.1", "192.168.1.128/25", "<nil>"},
		"the whole LAN":             {"device", "192.168.1.1/24", "", "192.168.1.0/24", "-o mode=macvlan -o parent=link0"},
		"more than the LAN":         {"device", "192.168.1.10/24", "", "192.168.0.0/16", "choose another --subnet"},
		"the part with the router":  {"device", "192.168.1.10/24", "192.168.1.254", "192.168.1.128/25", "would lose its gateway 192.168.1.254"},
		"the /80 with the router":   {"device", "2001:db8::1:0:0:2/64", "2001:db8::1", "2001:db8::/80", "would lose its gateway 2001:db8::1"},
		"the /80 with the host":     {"device", "2001:db8::2/64", "fe80::1", "2001:db8::/80", "a container could get that address"},
		"a part of Docker's bridge": {"bridge", "172.17.0.1/16", "", "172.17.5.0/24", "by link0 (172.17.0.1); choose another --subnet"},
	} {
		link := HostLink{Name: "link0", Kind: c.kind, Addrs: []netip.Prefix{netip.MustParsePrefix(c.own)}}
		if c.router != "" {
			link.Routers = []netip.Addr{netip.MustParseAddr(c.router)}
		}
		pool := netip.MustParsePrefix(c.subnet)
		err := WithHost(record.Subnet{Pool: pool, Gateway: netip.PrefixFrom(pool.Addr().Next(), pool.Bits())}, link)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
