package discovery

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

var (
	web   = netip.MustParseAddr("10.1.0.2")
	other = netip.MustParseAddr("10.1.0.3")
)

// testView returns the view of a host at 192.168.1.10 and .11, on which only web publishes ports.
func testView(types ...string) *view {
	p := netip.MustParsePrefix
	port := func(proto datapath.Proto, host string, inside, more uint16) record.PublishedPort {
		at, _ := netip.ParseAddrPort(host)
		return record.PublishedPort{Proto: proto, Host: at, Container: netip.AddrPortFrom(web, inside), More: more}
	}
	n := record.Network{Subnets: []record.Subnet{{Pool: p("10.1.0.0/24"), Gateway: p("10.1.0.1/24")}, {Pool: p("fd00:1::/64")}}}
	n.Options.Discovery.Types = types
	addrs := map[string][]netip.Prefix{"eth0": {p("192.168.1.10/24"), p("192.168.1.11/24")}, "docker0": {p("172.17.0.1/16")}}
	v := newView(n, "nas.example.org", "eth0", addrs)
	v.policy = func(netip.Addr) (p policy.Policy, _ []policy.Party) { return p, p.EveryMember() }
	v.published = func(a netip.Addr) []record.PublishedPort {
		if a != web {
			return nil
		}
		return []record.PublishedPort{
			port(datapath.TCP, "0.0.0.0:8080", 80, 0), port(datapath.TCP, "127.0.0.1:8081", 81, 0), port(datapath.TCP, "192.168.1.11:8082", 82, 0),
			port(datapath.UDP, "0.0.0.0:8083", 83, 0), port(datapath.TCP, "[::]:8084", 84, 0), port(datapath.TCP, "", 85, 0),
			port(datapath.TCP, "0.0.0.0:9000", 90, 2),
		}
	}
	return v
}

func TestContainerPortMapsToPublishedLANPort(t *testing.T) {
	for port, want := range map[uint16]string{
		80: "192.168.1.10:8080", 81: "", 82: "192.168.1.11:8082", 83: "", 84: "", 85: "", 89: "", 92: "192.168.1.10:9002", 93: "",
	} {
		if at, ok := testView().outside(datapath.TCP, netip.AddrPortFrom(web, port)); ok != (want != "") || ok && at.String() != want {
			t.Errorf("port %d: %v, %v; want %q", port, at, ok, want)
		}
	}
}

func TestTranslateHidesContainerAddressesInText(t *testing.T) {
	for text, want := range map[string]string{
		"url=http://10.1.0.2:80/x": "url=http://192.168.1.10:8080/x", "version=10.8.13.0": "version=10.8.13.0", "id=aa:bb:cc:dd:ee:ff": "id=aa:bb:cc:dd:ee:ff",
		"http://10.1.0.2:81": "", "ip=10.1.0.2": "", "10.1.0.3:80": "", "172.17.0.5": "", "http://[fd00:1::2]:80": "",
		"addr:fd00:1::2": "", "id:fd00:1::2": "", "at fd00:1::2: up": "", "fd00:1::2:50000": "", "id:2a00::1": "id:2a00::1",
	} {
		if got, ok := testView().translate(text, web); ok != (want != "") || ok && got != want {
			t.Errorf("%s: %q, %v; want %q", text, got, ok, want)
		}
	}
}

func TestOnlyListedServiceTypesAreRelayed(t *testing.T) {
	for _, c := range []struct {
		types    []string
		ipp, ssh bool
	}{{nil, true, false}, {[]string{"_ssh._tcp"}, false, true}, {[]string{"default", "_ssh._tcp"}, true, true}, {[]string{"all"}, true, true}} {
		if v := testView(c.types...); v.listed("_ipp._tcp") != c.ipp || v.listed("_ssh._tcp") != c.ssh {
			t.Errorf("%v: wrong types cross", c.types)
		}
	}
}

func TestSendersAreAdmittedOnlyOnTheirOwnSide(t *testing.T) {
	n := &network{relay: New(Config{})}
	n.view.Store(testView())
	for from, want := range map[string][2]bool{
		"192.168.1.7": {true, false}, "192.168.1.10": {true, false}, "10.1.0.2": {false, true}, "10.1.0.1": {}, "203.0.113.1": {},
	} {
		if a := netip.MustParseAddr(from); n.admit(true, a, 5353) != want[0] || n.admit(false, a, 5353) != want[1] {
			t.Errorf("%s: want %v on the LAN, %v on the bridge", from, want[0], want[1])
		}
	}
}

var magic = slices.Concat(bytes.Repeat([]byte{0xff}, 6), bytes.Repeat([]byte{2, 0, 0, 0, 0, 1}, 16))

func TestOnlyBroadcastMagicPacketsAreRelayed(t *testing.T) {
	for to, want := range map[string]bool{"255.255.255.255": true, "192.168.1.255": true, "10.1.0.255": false, "192.168.1.10": false, "172.17.255.255": false} {
		if testView().wakes(netip.MustParseAddr(to), magic) != want {
			t.Errorf("to %s: want %v", to, want)
		}
	}
	for more := range 8 {
		if got := testView().wakes(limitedBroadcast, slices.Concat(magic, make([]byte, more))); got != (more == 0 || more == 4 || more == 6) {
			t.Errorf("with a password of %d bytes: %v", more, got)
		}
	}
	for i := range magic {
		bad := slices.Clone(magic)
		bad[i]++
		if testView().wakes(limitedBroadcast, bad) {
			t.Errorf("accepted with byte %d changed", i)
		}
	}
}

func FuzzWakes(f *testing.F) {
	f.Add(magic)
	v := testView()
	f.Fuzz(func(t *testing.T, data []byte) {
		if v.wakes(limitedBroadcast, data) && (len(data) > 108 || !bytes.Equal(data[6:96], data[12:102])) {
			t.Errorf("accepted %x", data)
		}
	})
}
