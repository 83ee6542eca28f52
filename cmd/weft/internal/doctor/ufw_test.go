package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/kernel/nft"
)

func TestPublishedPortsThatBypassUFWAreReported(t *testing.T) {
	const deny, ports = "-p tcp -m tcp --dport 8080 -j DROP", "8080/tcp; printf "
	publish := func(f *Facts, host, container string, more uint16) {
		e := &f.Plugins[0].Endpoints[0]
		e.Ports = append(e.Ports, status.Port{Proto: "tcp", Host: host, Container: netip.MustParseAddrPort(container), More: more})
	}
	for _, c := range []struct {
		rules, want string // want is "" if no finding is expected
		change      func(*Facts)
	}{
		{deny, ports, nil},
		{"-p tcp -m tcp --dport 8080 -j REJECT --reject-with tcp-reset", ports, nil},
		{"-p tcp -m multiport --dports 22,8000:8100 -j DROP", ports, nil},
		{"-i wfb+ -p tcp -m tcp --dport 8080 -j ACCEPT", "", nil},
		{"-i wfb0123456789ab -p tcp -m tcp --dport 8080 -j ACCEPT", "", nil},
		{"-i wfb+ -p tcp -m tcp --dport 8080 -j ACCEPT;" + deny, ports, nil},
		{"-i lan0 -p tcp -m tcp --dport 8080 -j ACCEPT", ports, nil},
		{"-p tcp -m tcp --dport 8080 -j ACCEPT;" + deny, "", nil},
		{"-p tcp -m tcp --dport 8080 -j ufw-user-limit;-p tcp -m tcp --dport 8080 -j ufw-user-limit-accept", "", nil},
		{"-p udp -m udp --dport 8080 -j DROP;-p tcp -m tcp --dport 80 -j DROP;-s 192.0.2.9/32 -j DROP", "", nil},
		{"-p tcp -m tcp --dport 81 -j DROP", "", func(f *Facts) { publish(f, "127.0.0.1:81", "10.7.0.2:81", 0) }},
		{"-d 192.0.2.2/32 -p tcp -m tcp --dport 81 -j DROP", "", func(f *Facts) { publish(f, "192.0.2.1:81", "10.7.0.2:81", 0) }},
		{"-p tcp -m tcp --dport 9005 -j DROP", "tcp 1-104,106-65535 ", func(f *Facts) { publish(f, "0.0.0.0:9000", "10.7.0.2:100", 9) }},
		{deny, "also closes 80/tcp", func(f *Facts) { publish(f, "0.0.0.0:80", "10.7.0.3:80", 0) }},
		{deny, "can have no policy", func(f *Facts) { f.Plugins[0].Networks[0].Mode = "macvlan" }},
		{deny, "can have no policy", func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"egress": "group:vpn"} }},
		{deny, "update aaaaaaaaaaaa -o host_firewall=true", func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"fastpath": "true"} }},
		{deny, "on all hosts", func(f *Facts) { f.Plugins[0].Networks[0].Mode = "overlay" }},
		{deny, "", func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"policy": "open"} }}, // the policy's text is unknown
	} {
		f := Facts{Plugins: []Plugin{{Socket: "/run/a"}}}
		f.Host.Forward = []nft.Forward{{Program: "iptables-nft", UFW: strings.Split(c.rules, ";")}}
		f.Plugins[0].Networks = []status.Network{{ID: netA, Mode: "bridge"}}
		f.Plugins[0].Endpoints = []status.Endpoint{{Network: netA}}
		publish(&f, "0.0.0.0:8080", "10.7.0.2:80", 0)
		if c.change != nil {
			c.change(&f)
		}
		if list := checkUFW(f); (len(list) > 0) != (c.want != "") || !strings.Contains(fmt.Sprint(list), c.want) {
			t.Errorf("%s: found %v, want %q", c.rules, list, c.want)
		}
		for _, x := range checkUFW(f) {
			if strings.Contains(x.Do, "weft policy") != strings.Contains(x.Compose, "driver_opts:") {
				t.Errorf("%s: the command is %q, and the lines for the Compose file are %q", c.rules, x.Do, x.Compose)
			}
		}
	}
}

func TestLANSubnetsExcludePublicAndVirtualLinks(t *testing.T) {
	card := func(name, kind string, addrs ...string) link {
		l := link{Name: name, Kind: kind, Up: true}
		for _, a := range addrs {
			l.Addrs = append(l.Addrs, netip.MustParsePrefix(a))
		}
		return l
	}
	public := card("eth0", "device", "11.0.0.5/22", "2a00:2::5/64")
	for want, links := range map[string][]link{
		"[192.168.1.0/24 2a00:1::/64]": {card("eth0", "device", "192.168.1.5/24", "2a00:1::5/128", "fe80::1/64"), card("virbr0", "bridge", "192.168.122.1/24")},
		"[192.168.2.0/24]":             {public, card("br-lan", "bridge", "192.168.2.1/24")},
		"[]": {
			public, card("lo", "device", "127.0.0.1/8"), card("tun0", "tuntap", "10.8.0.2/24"),
			card("docker0", "bridge", "172.17.0.1/16"), card("br-0123456789ab", "bridge", "172.18.0.1/16"),
		},
	} {
		f := Facts{Host: hostinfo.Host{Links: links, Defaults: []hostinfo.Route{{Link: "eth0"}, {Link: "tun0"}}}}
		f.Host.Routes = []hostinfo.Route{{To: netip.MustParsePrefix("2a00:1::/56"), Link: "eth0"}, {To: netip.MustParsePrefix("2a00:1::/64"), Link: "eth0"}}
		if have := fmt.Sprint(f.lanSubnets()); have != want {
			t.Errorf("%s, want %s", have, want)
		}
	}
}
