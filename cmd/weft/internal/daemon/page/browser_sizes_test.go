package page

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/leases"
)

// leaseFirstNetwork gives the endpoints of the first network DHCP leases.
func (s *site) leaseFirstNetwork(expires time.Time) {
	dhcp := &leases.Status{Link: s.Networks[0].Link}
	for _, e := range s.Endpoints[:s.Networks[0].Endpoints] {
		dhcp.Leases = append(dhcp.Leases, leases.LeaseStatus{Address: e.Addrs[0].Addr(), MAC: e.MAC.String(), Expires: expires})
		delete(s.rates, e.ID) // macvlan has no counters
	}
	s.Pools[0].DHCP = dhcp
}

// homeServer returns a host with six networks, without Docker's socket. The container caddy is on two of them.
func homeServer(containers int) *site {
	apps := strings.Fields("adguard caddy grafana immich-machine-learning jellyfin nextcloud-db paperless-webserver")
	var names [6][]string
	for i := range containers {
		name := apps[i%len(apps)]
		if i >= len(apps) {
			name += fmt.Sprint("-", i/len(apps))
		}
		names[i%6] = append(names[i%6], name)
	}
	names[2] = append(names[2], "caddy")
	s := newSite()
	s.network("macvlan", "192.168.178.0/24", 0, names[0]...)
	for i, list := range names[1:] {
		s.network("bridge", fmt.Sprintf("172.16.%d.0/24", 176+i), 0, list...)
	}
	s.leaseFirstNetwork(time.Now().Add(10 * 24 * time.Hour))
	s.Endpoints[0].Addrs = append(s.Endpoints[0].Addrs, netip.MustParsePrefix("2001:db8:4a2c:9100:8c3e:51ff:fe7a:d204/64"))
	publish := func(i int, proto string, host int, container uint16) {
		e := &s.Endpoints[i]
		to := netip.AddrPortFrom(e.Addrs[0].Addr(), container)
		e.Ports = append(e.Ports, status.Port{Proto: proto, Host: fmt.Sprint("0.0.0.0:", host), Container: to})
	}
	caddy := len(names[0])
	publish(caddy, "udp", 443, 443)
	for i := caddy; i < len(s.Endpoints); i += 3 {
		publish(i, "tcp", 8000+i, 80)
	}
	return s
}

// useSizes checks that the page opens in a view that one can read, on a desktop and on a phone.
func useSizes(b *browser) {
	for _, c := range []struct {
		containers, width, height int
		table                     bool
	}{
		{6, 1366, 768, false}, {25, 1366, 768, true}, {100, 1366, 768, true}, {100, 390, 844, true},
	} {
		name := fmt.Sprintf("%d-containers-%d", c.containers, c.width)
		b.Resize(c.width, c.height)
		b.open(homeServer(c.containers).config(), "")
		b.Shot(name)
		b.has("#panel", "The plugin reports no problems", "does not check", "weft doctor")
		if table := b.text("#view") == "Picture"; table != c.table {
			b.T.Errorf("%s: opens as a table: %t", name, table)
		} else if table {
			checkContainerTable(b, c.containers)
		}
	}
	b.Click("#endpoints td.Address")
	b.has("#panel", "adguard", "192.168.178.2, 10 days left")
	b.Shot("details-390")
	got := b.Eval(`import('/text.js').then(({leaseTime}) => [-1, 90, 43200, 2 ** 32 - 1].map(s => ({expires: 1000 * s}))
		.concat({expires: 1000, refused: true}).map(l => leaseTime(l, 0)).join())`)
	if want := "expired,2 min left,12 h left,infinite,refused"; got != want {
		b.T.Errorf("leases are %q, want %q", got, want)
	}
}

func checkContainerTable(b *browser, containers int) {
	b.T.Helper()
	b.has("#endpoints tbody tr", "adguard", "192.168.178.2", "fe7a:d204", "10 days left", "macvlan 192.168.178.0/24")
	b.has("#endpoints", "443→443/udp")
	if rows := b.Eval("document.querySelectorAll('#endpoints tbody tr:not(.continued)').length"); rows != fmt.Sprint(containers) {
		b.T.Errorf("%d containers have %s rows", containers, rows)
	}
	if b.Eval("[...document.querySelectorAll('html, #list, td')].some(e => e.scrollWidth > e.clientWidth + 1)") != "false" {
		b.T.Errorf("the table of %d containers is cut off", containers)
	}
}

// fitsWindow fails the test if a part of the header, the prompt or the footer is outside of the window.
func (b *browser) fitsWindow() {
	b.T.Helper()
	got := b.Eval(`[...document.querySelectorAll(':is(header, #login, footer) *')]
		.filter(e => e.getBoundingClientRect().right > innerWidth).map(e => e.id || e.tagName).join()`)
	if got != "" {
		b.T.Errorf("these are outside of the window: %s", got)
	}
}

// usePhone looks at each view in a window of 360 pixels, also on a host with a long name.
func usePhone(b *browser) {
	b.Resize(360, 740)
	for _, name := range []string{"alpha", strings.Repeat("dockerhost", 6)} {
		c := recordingShop().configWithSocket()
		c.Name = name
		b.open(c, "#token="+testToken)
		b.showPicture()
		for _, button := range []string{"view", "show-connections", "theme"} {
			b.Shot(fmt.Sprintf("360-%.5s-before-%s", name, button))
			b.fitsWindow()
			b.Click("#" + button)
		}
	}
}
