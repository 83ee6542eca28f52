package lanlink

import (
	"net/netip"
	"strings"
	"testing"
)

func TestChooseSkipsLinksThatLeadToNoLAN(t *testing.T) {
	link := func(name, kind, addr string) Link {
		return Link{Name: name, Kind: kind, Ethernet: name != "tun0", Carrier: name != "unplugged", Port: name == "port", Ours: name == "wfb1",
			Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}
	}
	links := []Link{
		link("tun0", "tun", "10.0.0.2/8"), link("tap0", "tun", "10.8.0.2/24"), link("docker0", "bridge", "172.17.0.1/16"),
		link("wfb1", "bridge", "10.1.0.1/24"), link("port", "", "10.1.0.3/24"), link("unplugged", "", "10.1.0.4/24"),
		link("vhost0", "macvtap", "10.1.0.2/24"), link("eth0", "", "10.1.0.2/24"), link("cloud", "", "192.0.2.9/32"),
		link("wlan0", "", "10.2.0.3/24"), link("eth1", "", "10.2.0.2/24"),
	}
	for _, c := range []struct{ defaults, subnet, want string }{
		{"tun0 tap0 docker0 wfb1 port unplugged cloud eth0 eth1", "", "eth0"},
		{"vhost0 eth0", "", "vhost0"},
		{"unplugged", "", "unplugged"},
		{"cloud", "", "cloud"},
		{"tun0 tap0", "", ErrNoRoute.Error() + "; name an interface, as in parent=eth0"},
		{"tun0", "10.1.0.0/24", "eth0"},
		{"tun0 eth0 wlan0 eth1", "10.2.0.0/24", "wlan0"},
		{"eth0", "10.8.0.0/24", "tap0"},
		{"eth0", "10.2.0.0/24", "eth1 and wlan0 have addresses in subnet 10.2.0.0/24; name one, as in parent=eth1"},
		{"cloud", "192.0.2.0/24", ErrNoAddress.Error() + " 192.0.2.0/24; name one, as in parent=eth0"},
	} {
		var subnets []netip.Prefix
		if c.subnet != "" {
			subnets = append(subnets, netip.MustParsePrefix(c.subnet))
		}
		got, err := Host{Links: links, Defaults: strings.Fields(c.defaults)}.Choose(subnets...)
		if err != nil {
			got = Advise(err, "parent").Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestPrimaryStaysOnUnpluggedLink(t *testing.T) {
	h := Host{Defaults: []string{"tap0", "eth0", "wlan0"}, Links: []Link{
		{Name: "tap0", Kind: "tun", Ethernet: true, Carrier: true},
		{Name: "eth0", Ethernet: true},
		{Name: "wlan0", Ethernet: true, Carrier: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.2.0.3/24")}},
	}}
	if got, err := h.Primary(); got != "eth0" || err != nil {
		t.Errorf("got %q, %v; want eth0", got, err)
	}
}
