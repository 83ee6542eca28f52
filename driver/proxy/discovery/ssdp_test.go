package discovery

import (
	"net/netip"
	"strings"
	"testing"
)

const alive = "NOTIFY * HTTP/1.1\r\nHost:239.255.255.250:1900\r\nNT: urn:schemas-upnp-org:device:MediaServer:1\r\nNTS: ssdp:alive\r\n" +
	"USN: uuid:1::x\r\nLocation: http://10.1.0.2:80/d.xml\r\n\r\n"

// relayed returns what the LAN receives when container web sends a message.
func relayed(v *view, text string) string {
	if m, ok := parseSSDP([]byte(text)); ok && v.relays(m) {
		if m, ok = v.ssdpOut(m, web); ok {
			return string(m.pack())
		}
	}
	return ""
}

func TestSSDPToLANPointsOnlyToPublishedPorts(t *testing.T) {
	const want = "NOTIFY * HTTP/1.1\r\nHost: 239.255.255.250:1900\r\nNT: urn:schemas-upnp-org:device:MediaServer:1\r\nNTS: ssdp:alive\r\nUSN: uuid:1::x\r\n" +
		"Location: http://192.168.1.10:8080/d.xml\r\nX-WEFT-RELAYED: 1\r\n\r\n"
	for _, c := range []struct {
		old, new string
		crosses  bool
	}{
		{"", "", true},
		{":80/", "/", true},
		{"10.1.0.2:80", "192.168.1.10:8080", true},
		{"NTS:", "AL: <http://192.168.1.7>\r\nX-Own: 10.1.0.2\r\nSECURELOCATION.UPNP.ORG: https://192.168.1.7\r\nNTS:", true},
		{":80/", ":81/", false},
		{"10.1.0.2:80", "192.168.1.10:22", false},
		{"10.1.0.2:80", "192.168.1.7:8080", false},
		{"10.1.0.2:80", "10.1.0.3:80", false},
		{"10.1.0.2:80", "printer.local:80", false},
		{"d.xml", "10.1.0.2", false},
		{"MediaServer", "InternetGatewayDevice", false},
		{"urn:schemas-upnp-org:device:MediaServer:1", "uuid:2", false},
		{"uuid:1::", "uuid:1:2::", false},
		{"NTS:", "LOCATION: http://192.168.1.7\r\nNTS:", false},
		{"NTS:", "X: a\rLOCATION: http://192.168.1.7\r\nNTS:", false},
		{"NTS:", "x-weft-relayed: 1\r\nNTS:", false},
	} {
		if got := relayed(testView(), strings.Replace(alive, c.old, c.new, 1)); c.crosses && got != want || !c.crosses && got != "" {
			t.Errorf("with %q: %q", c.new, got)
		}
	}
	if got := relayed(testView(), "M-SEARCH * HTTP/1.1\nST: ssdp:all\nMX: 120\n"); !strings.Contains(got, "MX: 5\r\n") {
		t.Errorf("search: %q", got)
	}
}

func TestLANDeviceWinsSSDPNameConflict(t *testing.T) {
	n := &network{}
	n.view.Store(testView())
	x, device := &side{session: &session{network: n}}, netip.MustParseAddr("192.168.1.7")
	m, _ := parseSSDP([]byte(alive))
	marked, _ := parseSSDP(m.pack())
	bye, _ := parseSSDP([]byte(strings.Replace(alive, "alive", "byebye", 1)))
	check := func(when string, from netip.Addr, m ssdp, want bool) {
		t.Helper()
		if _, ok := x.claim(t.Context(), from, m); ok != want {
			t.Errorf("%s: the container's message crosses: %v", when, ok)
		}
	}
	check("withdrawing an unknown name", web, bye, false)
	n.devices.claimed.put(web, "uuid:1", claim{container: web})
	check("withdrawing its own", web, bye, true)
	check("withdrawing another container's", other, bye, false)
	n.noteDevice(netip.MustParseAddr("192.168.1.10"), marked)
	check("after its own echo", web, m, true)
	n.noteDevice(device, m)
	check("after a device has used the name", web, m, false)
	n.noteDevice(device, bye)
	check("withdrawing the name that it has lost", web, bye, false)
}

// Whatever a container sends, the LAN may be pointed only to its published ports, and no relay may repeat the message.
func FuzzSSDP(f *testing.F) {
	f.Add(alive)
	f.Add(string(searchFor("uuid:1").pack()))
	v := testView()
	f.Fuzz(func(t *testing.T, text string) {
		out := relayed(v, text)
		m, ok := parseSSDP([]byte(out))
		if ok && v.relays(m) {
			t.Fatalf("relayed twice: %q", out)
		}
		if at := m.get("LOCATION"); at != "" && !strings.HasPrefix(at, "http://192.168.1.1") && !strings.HasPrefix(at, "https://192.168.1.1") {
			t.Fatalf("leads to %q", at)
		}
	})
}
