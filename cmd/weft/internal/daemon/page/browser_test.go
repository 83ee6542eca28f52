package page

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/browsertest"
)

// browser adds the steps that the tests of the page share.
type browser struct{ *browsertest.Browser }

// open serves a page and waits until it has two snapshots to compare.
func (b *browser) open(c Config, fragment string) {
	b.T.Helper()
	srv := httptest.NewServer(New(c))
	b.T.Cleanup(func() {
		// Leave the page first; otherwise it would log that its server is gone.
		b.Navigate("about:blank")
		srv.Close()
	})
	b.Navigate(srv.URL + "/" + fragment)
	if c.OpenTopology || fragment != "" {
		b.Wait("document.querySelector('#time')?.max >= 1")
	}
}

// showPicture switches to the picture if the page has opened as a table.
func (b *browser) showPicture() {
	b.T.Helper()
	if b.text("#view") == "Picture" {
		b.Click("#view")
	}
	b.Eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
}

// tap clicks on a node of the topology graph.
func (b *browser) tap(name string) {
	b.T.Helper()
	var at struct{ X, Y float64 }
	text := b.Eval(`(() => { const cy = document.querySelector('#graph')._cyreg.cy, r = cy.container().getBoundingClientRect();
		const n = cy.nodes().filter(n => n.data('label').includes(` + strconv.Quote(name) + `)).first(), p = {...n.renderedPosition()};
		if (n.isParent()) p.x = n.renderedBoundingBox({includeLabels: false}).x1 + 6;
		return JSON.stringify({x: p.x + r.x, y: p.y + r.y}) })()`)
	if err := json.Unmarshal([]byte(text), &at); err != nil {
		b.T.Fatal(err)
	}
	b.Press(at.X, at.Y)
}

// fills checks that the whole graph is in view, and uses more than half of the width and of the height.
func (b *browser) fills() {
	b.T.Helper()
	if got := b.Eval(`(() => { const cy = document.querySelector('#graph')._cyreg.cy, p = cy.elements().renderedBoundingBox(), w = cy.width(), h = cy.height();
		return p.x1 >= 0 && p.y1 >= 0 && p.x2 <= w && p.y2 <= h && p.w > w / 2 && p.h > h / 2 ? 'yes' : JSON.stringify([p, w, h]) })()`); got != "yes" {
		b.T.Errorf("the picture is outside of the window, or small: %s", got)
	}
}

func (b *browser) text(selector string) string {
	b.T.Helper()
	return b.Eval(`document.querySelector(` + strconv.Quote(selector) + `)?.innerText ?? 'none'`)
}

// has fails the test if an element lacks one of the wanted texts.
func (b *browser) has(selector string, want ...string) {
	b.T.Helper()
	text := b.text(selector)
	for _, w := range want {
		if !strings.Contains(text, w) {
			b.T.Errorf("%s has no %q: %q", selector, w, text)
		}
	}
}

// The test operates the page in one browser as a user would. It saves screenshots, which go test -artifacts keeps.
func TestPageWorksInChromium(t *testing.T) {
	b := &browser{browsertest.Start(t)}
	for name, use := range map[string]func(*browser){
		"use": use, "markup": useMarkup, "token": useToken, "big": useBig, "sizes": useSizes, "search": useSearch, "lan": useLAN,
		"connections": useConnections, "connections scan": useScan, "connections sweep": useSweep,
		"connections token": useConnectionsToken, "connections markup": useConnectionsMarkup,
		"token in address": useTokenInAddress, "token prompt": useTokenPrompt, "lines": useLines, "overlay": useOverlay,
		"copy": useCopy, "past": usePast, "lost plugin": useLostPlugin, "best match": useBestMatch, "history": useHistory,
		"phone": usePhone, "clock": useClockSetBack,
	} {
		t.Run(name, func(t *testing.T) {
			b.T, b.ConsoleErrors = t, nil
			b.Resize(800, 600)
			use(b)
			if len(b.ConsoleErrors) > 0 {
				t.Errorf("the console has %q", b.ConsoleErrors)
			}
		})
	}
	b.T = t
}

func use(b *browser) {
	b.Resize(1600, 900)
	b.open(shop().config(), "")
	b.showPicture()
	b.Shot("wide")
	b.fills()
	b.has("#summary", "3 hosts", "17 endpoints", "Mbit/s")
	b.has("#panel", "4 problems", "metrics: drops packets", "host gamma")
	b.has("#panel", "weft install --docker-socket")
	b.tap("macvlan\n192.168.1.0/24\nout through 192.168.1.1")
	b.has("#panel", "macvlan network")
	b.tap("web\n10.44.0.2\n8080→80")
	b.has("#panel", "endpoint\n\nweb\nok", "10.44.0.2/16", "0.0.0.0:8080->80/tcp", "kbit/s")
	b.Click("#copy")
	b.Wait("document.querySelector('#copy').textContent === 'Copied'")
	if got := b.Eval("document.querySelector('#panel textarea').value"); got != "weft explain 10.44.0.2 10.44.0.3" {
		b.T.Errorf("command %q", got)
	}
	b.tap("gamma")
	b.has("#panel", "host\n\ngamma", "unreachable", "since 2026-12-01")
	b.Click("#theme")
	b.Resize(1024, 768)
	b.Eval("document.querySelector('#live').click()") // the click triggers a redraw
	b.Eval("document.querySelector('#fit').click()")
	b.Shot("medium")
	if b.Eval("document.documentElement.dataset.theme") != "dark" {
		b.T.Error("the page is not dark")
	}
	b.Resize(390, 844)
	b.Wait("document.querySelector('#graph')._cyreg.cy.width() === 390")
	b.Eval("document.querySelector('#in').click()")
	b.Eval("document.querySelector('#fit').click()")
	b.Shot("narrow")
	b.fills()
	b.Resize(1600, 900)
	b.Click("#view")
	b.Click("th:last-child button")
	b.has("tbody tr", "metrics", "alpha", "drops/s")
	b.Shot("table")
	b.Click("#view")
	b.Resize(800, 600)
	useKeyboard(b)
}

func useKeyboard(b *browser) {
	b.T.Helper()
	b.Keys("/", "p", "r", "i", "n", "t")
	b.Wait("document.querySelector('#matches').value === '1'")
	b.Keys("Enter")
	b.has("#panel", "printer")
	b.Keys("Escape")
	b.has("#panel", "problems")
	b.Eval("document.querySelector('#graph').focus()")
	b.Keys("ArrowDown")
	b.has("#panel", "this host\n\nalpha")
	b.Wait("document.querySelector('#time').max >= 2")
	b.Eval("document.querySelector('#time').focus()")
	b.Keys("ArrowLeft")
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
	b.Click("#view")
	b.has("tbody", seen)
	b.Click("tr:nth-child(2) button")
	b.Shot("markup")
	if n := b.Eval("document.querySelectorAll('img, iframe, [onerror]').length"); n != "0" {
		b.T.Errorf("%s elements came from names", n)
	}
	// If a script ever turns text into markup, the content security policy refuses it.
	if got := b.Eval("(() => { try { document.body.innerHTML = '<b>x</b>'; return 'made' } catch (e) { return e.name } })()"); got != "TypeError" {
		b.T.Errorf("markup from text: %s", got)
	}
	b.ignoreConsole("TrustedHTML")
}

// cost returns the processor time that the page itself took for an action, in milliseconds.
func (b *browser) cost(do func()) float64 {
	b.T.Helper()
	now := func() float64 {
		var r struct {
			Metrics []struct {
				Name  string
				Value float64
			}
		}
		b.Call("Performance.getMetrics", nil, &r)
		for _, m := range r.Metrics {
			if m.Name == "TaskDuration" {
				return 1000 * m.Value
			}
		}
		return 0
	}
	before := now()
	do()
	b.Eval("new Promise(f => requestAnimationFrame(() => requestAnimationFrame(f)))")
	return now() - before
}

// useBig shows 500 endpoints on ten hosts: first in the default layout, then each one individually.
func useBig(b *browser) {
	b.Call("Performance.enable", map[string]any{"timeDomain": "threadTicks"}, nil)
	b.Resize(1600, 900)
	b.open(big().config(), "")
	// Endpoints with a problem are drawn individually. If all endpoints of a large network have one, no endpoint is
	// left for the node that groups the healthy ones.
	if n := b.Eval(`import('/layout.js').then(({layout}) => {
		const endpoints = [...Array(13).keys()].map(i => ({id: 'e' + i, network: 'n', state: 'ok'}));
const drawing = layout({hosts: [{id: 'h'}], networks: [{id: 'n', host: 'h'}], endpoints},
			new Set(), new Set(endpoints.map(e => e.id)), {room: 4, across: 4});
		return drawing.nodes.length })`); n != "15" {
		b.T.Errorf("13 endpoints, their network and host are %s nodes", n)
	}
	b.has("#summary", "10 hosts", "500 endpoints")
	b.showPicture()
	b.Shot("big")
	b.fills()
	const frames = 30
	drag := func() {
		b.Call("Input.dispatchMouseEvent", map[string]any{"type": "mousePressed", "x": 40, "y": 100, "button": "left", "clickCount": 1}, nil)
		for i := range frames {
			b.Call("Input.dispatchMouseEvent", map[string]any{"type": "mouseMoved", "x": 40 + 5*i, "y": 100 + 2*i, "button": "left", "buttons": 1}, nil)
		}
		b.Call("Input.dispatchMouseEvent", map[string]any{"type": "mouseReleased", "x": 340, "y": 220, "button": "left", "clickCount": 1}, nil)
	}
	few := b.cost(drag) / frames
	open := b.cost(func() { b.Click("#all") })
	b.Shot("big-all")
	all := b.cost(drag) / frames
	table := b.cost(func() { b.Click("#view") })
	b.T.Logf("processor time: %.1f ms a frame while moving, %.1f ms with all endpoints; %.0f ms to draw all, %.0f ms for the table", few, all, open, table)
}

// ignoreConsole drops the console's messages that contain a text.
func (b *browser) ignoreConsole(text string) {
	b.ConsoleErrors = slices.DeleteFunc(b.ConsoleErrors, func(c string) bool { return strings.Contains(c, text) })
}

// reload reloads the page, and waits for the new document.
func (b *browser) reload() {
	b.T.Helper()
	b.Eval("window.old = true")
	b.Call("Page.reload", nil, nil)
	b.Wait("!window.old && document.readyState === 'complete'")
}
