package page

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// open serves a page and waits until it has two snapshots to compare.
func (b *browser) open(c Config, fragment string) {
	b.t.Helper()
	srv := httptest.NewServer(New(c))
	b.t.Cleanup(func() {
		// Leave the page first; otherwise it would log that its server is gone.
		b.call("Page.navigate", map[string]any{"url": "about:blank"}, nil)
		srv.Close()
	})
	b.call("Page.navigate", map[string]any{"url": srv.URL + "/" + fragment}, nil)
	if c.OpenTopology || fragment != "" {
		b.wait("document.querySelector('#time')?.max >= 1")
	}
}

// showPicture switches to the picture if the page has opened as a table.
func (b *browser) showPicture() {
	b.t.Helper()
	if b.text("#view") == "Picture" {
		b.click("#view")
	}
	b.eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
}

// tap clicks on a node of the topology graph.
func (b *browser) tap(name string) {
	b.t.Helper()
	var at struct{ X, Y float64 }
	text := b.eval(`(() => { const cy = document.querySelector('#graph')._cyreg.cy, r = cy.container().getBoundingClientRect();
		const n = cy.nodes().filter(n => n.data('label').includes(` + quote(name) + `)).first(), p = {...n.renderedPosition()};
		if (n.isParent()) p.x = n.renderedBoundingBox({includeLabels: false}).x1 + 6;
		return JSON.stringify({x: p.x + r.x, y: p.y + r.y}) })()`)
	if err := json.Unmarshal([]byte(text), &at); err != nil {
		b.t.Fatal(err)
	}
	b.press(at.X, at.Y)
}

// fills checks that the whole graph is in view, and uses more than half of the width and of the height.
func (b *browser) fills() {
	b.t.Helper()
	if got := b.eval(`(() => { const cy = document.querySelector('#graph')._cyreg.cy, p = cy.elements().renderedBoundingBox(), w = cy.width(), h = cy.height();
		return p.x1 >= 0 && p.y1 >= 0 && p.x2 <= w && p.y2 <= h && p.w > w / 2 && p.h > h / 2 ? 'yes' : JSON.stringify([p, w, h]) })()`); got != "yes" {
		b.t.Errorf("the picture is outside of the window, or small: %s", got)
	}
}

func (b *browser) text(selector string) string {
	b.t.Helper()
	return b.eval(`document.querySelector(` + quote(selector) + `)?.innerText ?? 'none'`)
}

// has fails the test if an element lacks one of the wanted texts.
func (b *browser) has(selector string, want ...string) {
	b.t.Helper()
	text := b.text(selector)
	for _, w := range want {
		if !strings.Contains(text, w) {
			b.t.Errorf("%s has no %q: %q", selector, w, text)
		}
	}
}

// The test operates the page in one browser as a user would. It saves screenshots, which go test -artifacts keeps.
func TestPageWorksInChromium(t *testing.T) {
	b := browse(t)
	for name, use := range map[string]func(*browser){
		"use": use, "markup": useMarkup, "token": useToken, "big": useBig, "sizes": useSizes, "search": useSearch, "lan": useLAN,
		"connections": useConnections, "connections scan": useScan, "connections sweep": useSweep,
		"connections token": useConnectionsToken, "connections markup": useConnectionsMarkup,
	} {
		t.Run(name, func(t *testing.T) {
			b.t, b.consoleErrors = t, nil
			b.resize(800, 600)
			use(b)
			if len(b.consoleErrors) > 0 {
				t.Errorf("the console has %q", b.consoleErrors)
			}
		})
	}
	b.t = t
}

func use(b *browser) {
	b.resize(1600, 900)
	b.open(shop().config(), "")
	b.showPicture()
	b.shot("wide")
	b.fills()
	b.has("#summary", "3 hosts", "17 endpoints", "Mbit/s")
	b.has("#panel", "4 problems", "metrics: drops packets", "host gamma")
	b.has("#panel", "weft install --docker-socket")
	b.tap("macvlan\n192.168.1.0/24\nout through 192.168.1.1")
	b.has("#panel", "macvlan network")
	b.tap("web\n10.44.0.2\n8080→80")
	b.has("#panel", "endpoint\n\nweb\nok", "10.44.0.2/16", "0.0.0.0:8080->80/tcp", "kbit/s")
	b.click("#copy")
	b.wait("document.querySelector('#copy').textContent === 'Copied'")
	if got := b.eval("document.querySelector('#panel textarea').value"); got != "weft explain 10.44.0.2 10.44.0.3" {
		b.t.Errorf("command %q", got)
	}
	b.tap("gamma")
	b.has("#panel", "host\n\ngamma", "unreachable", "since 2026-12-01")
	b.click("#theme")
	b.resize(1024, 768)
	b.eval("document.querySelector('#live').click()") // the click triggers a redraw
	b.eval("document.querySelector('#fit').click()")
	b.shot("medium")
	if b.eval("document.documentElement.dataset.theme") != "dark" {
		b.t.Error("the page is not dark")
	}
	b.resize(390, 844)
	b.wait("document.querySelector('#graph')._cyreg.cy.width() === 390")
	b.eval("document.querySelector('#in').click()")
	b.eval("document.querySelector('#fit').click()")
	b.shot("narrow")
	b.fills()
	b.resize(1600, 900)
	b.click("#view")
	b.click("th:last-child button")
	b.has("tbody tr", "metrics", "alpha", "drops/s")
	b.shot("table")
	b.click("#view")
	b.resize(800, 600)
	useKeyboard(b)
}

func useKeyboard(b *browser) {
	b.t.Helper()
	b.keys("/", "p", "r", "i", "n", "t")
	b.wait("document.querySelector('#matches').value === '1'")
	b.keys("Enter")
	b.has("#panel", "printer")
	b.keys("Escape")
	b.has("#panel", "problems")
	b.eval("document.querySelector('#graph').focus()")
	b.keys("ArrowDown")
	b.has("#panel", "this host\n\nalpha")
	b.wait("document.querySelector('#time').max >= 2")
	b.eval("document.querySelector('#time').focus()")
	b.keys("ArrowLeft")
	b.has("#clock", "s ago")
}

// useMarkup checks that untrusted names are shown as text in the graph, the table and the panel.
func useMarkup(b *browser) {
	b.open(hostile().config(), "")
	const seen = "<img src=x onerror=alert(1)>"
	b.has("#panel", seen)
	b.showPicture()
	b.tap("<img src=x")
	b.has("#panel", seen)
	b.click("#view")
	b.has("tbody", seen)
	b.click("tr:nth-child(2) button")
	b.shot("markup")
	if n := b.eval("document.querySelectorAll('img, iframe, [onerror]').length"); n != "0" {
		b.t.Errorf("%s elements came from names", n)
	}
	// If a script ever turns text into markup, the content security policy refuses it.
	if got := b.eval("(() => { try { document.body.innerHTML = '<b>x</b>'; return 'made' } catch (e) { return e.name } })()"); got != "TypeError" {
		b.t.Errorf("markup from text: %s", got)
	}
	b.consoleErrors = slices.DeleteFunc(b.consoleErrors, func(c string) bool { return strings.Contains(c, "TrustedHTML") })
}

func useToken(b *browser) {
	c := shop().config()
	c.OpenTopology = false
	b.open(c, "")
	b.wait("document.querySelector('#login')?.hidden === false")
	b.shot("token")
	b.click("#token")
	b.keys(strings.Split("wrong", "")...)
	b.keys("Enter")
	b.wait("document.querySelector('#trouble').textContent.includes('wrong')")
	b.eval("document.querySelector('#token').value = ''")
	b.keys(strings.Split(c.Token, "")...)
	b.keys("Enter")
	b.wait("document.querySelector('#summary').textContent.includes('17 endpoints')")
	if got := b.eval("document.querySelector('#trouble').textContent"); strings.Contains(got, "weft does not answer") {
		b.t.Errorf("after the login: %s", got)
	}
	b.consoleErrors = slices.DeleteFunc(b.consoleErrors, func(c string) bool { return strings.Contains(c, "401") })

	b.open(c, "#token="+c.Token)
	if got := b.eval("location.hash + document.cookie"); got != "" {
		b.t.Errorf("the token stays in %q", got)
	}
}

// cost returns the processor time that the page itself took for an action, in milliseconds.
func (b *browser) cost(do func()) float64 {
	b.t.Helper()
	now := func() float64 {
		var r struct {
			Metrics []struct {
				Name  string
				Value float64
			}
		}
		b.call("Performance.getMetrics", nil, &r)
		for _, m := range r.Metrics {
			if m.Name == "TaskDuration" {
				return 1000 * m.Value
			}
		}
		return 0
	}
	before := now()
	do()
	b.eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
	return now() - before
}

// useBig shows 500 endpoints on ten hosts: first in the default layout, then each one individually.
func useBig(b *browser) {
	b.call("Performance.enable", map[string]any{"timeDomain": "threadTicks"}, nil)
	b.resize(1600, 900)
	b.open(big().config(), "")
	// Endpoints with a problem are drawn individually. If all endpoints of a large network have one, no endpoint is
	// left for the node that groups the healthy ones.
	if n := b.eval(`import('/layout.js').then(({layout}) => {
		const endpoints = [...Array(13).keys()].map(i => ({id: 'e' + i, network: 'n', state: 'ok'}));
const drawing = layout({hosts: [{id: 'h'}], networks: [{id: 'n', host: 'h'}], endpoints},
			new Set(), new Set(endpoints.map(e => e.id)), {room: 4, across: 4});
		return drawing.nodes.length })`); n != "15" {
		b.t.Errorf("13 endpoints, their network and host are %s nodes", n)
	}
	b.has("#summary", "10 hosts", "500 endpoints")
	b.showPicture()
	b.shot("big")
	b.fills()
	const frames = 30
	drag := func() {
		b.call("Input.dispatchMouseEvent", map[string]any{"type": "mousePressed", "x": 40, "y": 100, "button": "left", "clickCount": 1}, nil)
		for i := range frames {
			b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 40 + 5*i, "y": 100 + 2*i, "button": "left", "buttons": 1}, nil)
		}
		b.call("Input.dispatchMouseEvent", map[string]any{"type": "mouseReleased", "x": 340, "y": 220, "button": "left", "clickCount": 1}, nil)
	}
	few := b.cost(drag) / frames
	open := b.cost(func() { b.click("#all") })
	b.shot("big-all")
	all := b.cost(drag) / frames
	table := b.cost(func() { b.click("#view") })
	b.t.Logf("processor time: %.1f ms a frame while moving, %.1f ms with all endpoints; %.0f ms to draw all, %.0f ms for the table", few, all, open, table)
}
