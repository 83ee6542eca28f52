package page

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/weftnet/weft/driver/policy/connections"
)

// openConnections opens the page with its token, and switches to the connections.
func (b *browser) openConnections(c Config) {
	b.T.Helper()
	b.open(c, "#token="+testToken)
	b.Click("#show-connections")
	b.Wait("document.querySelector('#period').textContent")
}

// hasCount fails the test unless a selector matches so many elements.
func (b *browser) hasCount(selector string, want int) {
	b.T.Helper()
	if got := b.Eval("document.querySelectorAll(" + strconv.Quote(selector) + ").length"); got != fmt.Sprint(want) {
		b.T.Errorf("%s matches %s elements, want %d", selector, got, want)
	}
}

// drawsLines fails the test unless the diagram has these lines. It reads them from the screen: the client and the port
// at the two ends of each, and whether it is dashed.
func (b *browser) drawsLines(want ...string) {
	b.T.Helper()
	got := strings.Split(b.Eval(`[...document.querySelectorAll('#diagram path')].map(line => {
		const beside = (length, dx) => {
			const p = line.getPointAtLength(length).matrixTransform(line.getScreenCTM());
			return document.elementFromPoint(p.x + dx, p.y);
		};
		const name = e => e.closest('.party').querySelector('strong').textContent;
		const client = beside(0, -8), port = beside(line.getTotalLength(), 8);
		const stroke = getComputedStyle(line).strokeDasharray === 'none' ? 'solid' : 'dashed';
		return [name(client), stroke, name(port), port.textContent].join(' ');
	}).join('\n')`), "\n")
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		b.T.Errorf("the diagram has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func useConnections(b *browser) {
	s := recordingShop()
	c := s.configWithSocket()
	var pushed atomic.Bool
	c.Connections = func(context.Context) ([]connections.Network, error) {
		list := recordingShop().recorded
		if pushed.Load() {
			list[1].Connections[4].Count = 99
		}
		return list, nil
	}
	b.Resize(1500, 790)
	b.openConnections(c)
	b.Shot("connections")
	b.has("#recordings", "shop ✕ 2 refused", "backups", "lan")
	b.has("#period", "Recording since", "2026")
	b.has("#notes", "Not recorded", "connections in which no container of this host takes part")
	b.has("#diagram", "group db · on beta", "93.184.216.7")
	b.has("#flows tbody tr", "✕ refused", "no rule allows it", "web", "10.44.2.11", "tcp 5432")
	b.has("#flows tbody tr:last-child", "allowed", "allow worker -> db tcp 5432", "already open")
	all := []string{
		"web dashed db ✕ tcp 5432 refused", "web solid api ▸ tcp 8080", "internet solid web ▸ tcp 80",
		"api solid db ▸ tcp 5432", "worker solid db ▸ tcp 5432", "worker dashed internet ✕ tcp 25 refused",
	}
	b.drawsLines(all...)

	pushed.Store(true)
	b.Wait("document.querySelector('#flows td.Attempts').textContent === '99'")
	b.Click(".clients button[title=worker]")
	b.drawsLines("worker solid db ▸ tcp 5432", "worker dashed internet ✕ tcp 25 refused")
	b.Keys("Enter") // The button has kept the focus.
	b.hasCount("#flows tbody tr", len(all))
	b.Keys("/", "r", "e", "f", "u", "s", "e", "d")
	b.hasCount("#flows tbody tr", 2)
	b.Keys("Escape")

	b.Resize(390, 844)
	b.Shot("connections-390")
	b.drawsLines(all...)
	if b.Eval("[...document.querySelectorAll('html, #recorded, #flows td')].some(e => e.scrollWidth > e.clientWidth + 1)") != "false" {
		b.T.Error("the connections are cut off on a phone")
	}
	b.Resize(1500, 760)

	b.Click("#recordings button:nth-child(2)")
	b.has("#period", "The recording has ended.", "lasted until")
	b.has("#omitted", "No connection has been recorded.")
	b.has("#notes", "weft connections a1b2c3d40001 --record 1h")
	b.Click("#recordings button:last-child")
	b.has("#period", "This network does not record connections.")
	b.has("#notes", "Networks in mode macvlan cannot record.")
	b.hasCount("#flows tr, #diagram .party", 0)
	b.Click("#show-connections")
	b.Wait("document.querySelector('#panel').checkVisibility()")
}

// useScan looks at a network with a port scanner, and hundreds of clients on the internet.
func useScan(b *browser) {
	s := scannedShop()
	s.recorded[1].Until, s.recorded[1].FastPathOff = created.AddDate(0, 0, 1), true
	b.Resize(1500, 1000)
	b.openConnections(s.configWithSocket())
	b.Shot("connections-scan")
	b.hasCount("#flows tbody tr", 9)
	b.has("#period", "Recording since", ", until")
	b.has("#diagram", "internet\n301 addresses", "✕ tcp, 400 ports refused", "unknown\n200 addresses")
	b.has("#flows", "tcp 1, tcp 2, tcp 3 and 397 more", "93.184.216.7, 2a00:1::1 and 299 more")
	b.has("#notes", "The fast path is off", "cache tried more ports", "web had more clients")
	b.Keys(strings.Split("/2a00:1::12c", "")...) // The search finds an address within its group.
	b.drawsLines("internet solid web ▸ tcp 80")
}

// useSweep looks at a client that has tried more containers than the table has rows. It must hide no other client.
func useSweep(b *browser) {
	s := recordingShop()
	n := &s.recorded[1]
	for i := range 250 {
		server := end(fmt.Sprint("app-", i), fmt.Sprint("10.44.1.", i))
		n.Connections = slices.Insert(n.Connections, 0, refused(end("a-scanner", "10.44.0.9"), server, 22, 1))
	}
	b.Resize(1500, 1000)
	b.openConnections(s.configWithSocket())
	b.Shot("connections-sweep")
	b.hasCount("#flows tbody tr", 200)
	b.hasCount("#flows tr.allowed", 4)
	b.has("#omitted", "56 more entries")
	b.hasCount("#diagram path", 7)
	b.Click(".servers button[title='250 containers']")
	b.Shot("connections-sweep-selected")
	b.hasCount("#diagram path", 200)
}

// useConnectionsToken opens the page on the host itself, where only the connections need the token.
func useConnectionsToken(b *browser) {
	b.open(hostileRecording().config(), "")
	b.Click("#show-connections")
	b.Wait("document.querySelector('#login').checkVisibility()")
	b.Shot("connections-token")
	b.Click("#show-connections")
	b.Wait("document.querySelector('#panel').checkVisibility()")
	b.Click("#show-connections")
	b.Wait("document.querySelector('#login').checkVisibility()")
	b.Click("#token")
	b.Keys(strings.Split(testToken, "")...)
	b.Keys("Enter")
	b.Wait("document.querySelector('#flows td')?.checkVisibility()")
	b.has("#recordings", "overlay 10.44.0.0/16") // Without Docker's socket, the name is that of the topology.
	b.ignoreConsole("401")
}

// useConnectionsMarkup checks that untrusted names are shown as text.
func useConnectionsMarkup(b *browser) {
	b.Resize(1500, 760)
	b.openConnections(hostileRecording().configWithSocket())
	b.Shot("connections-markup")
	for _, place := range []string{"#recordings", ".clients strong", ".servers small", "#flows td.Verdict", "#flows td.To", "#notes li", "#notes .why"} {
		b.has(place, "<img src=x onerror=alert(1)>")
	}
	b.hasCount("img, iframe, [onerror]", 0)
}
