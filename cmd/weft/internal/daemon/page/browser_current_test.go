package page

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/internal/datapath"
)

// useCopy checks that the details go on changing after a click on Copy, and keep the choice and the focus.
func useCopy(b *browser) {
	s := shop()
	c := s.config()
	var drops atomic.Uint64
	c.Watch = hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) { return s.Host, nil }, func(each func(string, datapath.Traffic)) error {
		each(s.Endpoints[0].Link, datapath.Traffic{Out: datapath.Count{Drops: drops.Load()}})
		return nil
	})
	b.Resize(1600, 900)
	b.open(c, "")
	b.search("10.44.0.2")
	b.Keys("Enter")
	b.Eval("document.querySelector('#to').focus()")
	b.Keys("ArrowDown")
	b.Click("#copy")
	b.Wait("document.querySelector('#copy').textContent === 'Copied'")
	focused := b.Eval("document.activeElement.tagName")
	drops.Store(77)
	b.Wait("/77 (packets )?in all/.test(document.querySelector('#panel').innerText)")
	got := b.Eval("document.activeElement.tagName + ' ' + document.querySelector('#panel textarea').value")
	if want := focused + " weft explain 10.44.0.2 10.44.0.4"; got != want {
		b.T.Errorf("the focus and the command are %q, want %q", got, want)
	}
	b.Eval("document.querySelector('#to').focus()")
	b.Keys("ArrowDown")
	if got := b.text("#copy"); got != "Copy" {
		b.T.Errorf("beside another command, the button says %q", got)
	}
}

// changingHost returns the page of a healthy host with two containers. The second one goes while removed is set, and the
// status fails while lost is set.
func changingHost(removed, lost *atomic.Bool) Config {
	s := newSite()
	s.network("bridge", "172.20.0.0/24", 0, "web", "db")
	c := s.config()
	c.Watch = hoststatus.NewWatch(func(context.Context) (hoststatus.Host, error) {
		h := s.Host
		if lost.Load() {
			return h, errors.New("the plugin stops")
		}
		if removed.Load() {
			h.Endpoints = h.Endpoints[:1]
		}
		return h, nil
	}, func(func(string, datapath.Traffic)) error { return nil })
	return c
}

// usePast moves the time slider back, and then opens the connections, which have no slider.
func usePast(b *browser) {
	var removed, lost atomic.Bool
	b.open(changingHost(&removed, &lost), "#token="+testToken)
	removed.Store(true)
	b.Wait("document.querySelector('#summary').innerText.endsWith('1 endpoint')")
	b.Eval("Object.assign(document.querySelector('#time'), {value: 0}).dispatchEvent(new Event('input'))")
	b.has("#summary", "As of ", "2 endpoints")
	b.has("#panel", "As of ")
	b.Click("#show-connections")
	if got, want := b.text("#summary"), "1 host · 1 network · 1 endpoint"; got != want {
		b.T.Errorf("above the connections, the header says %q, want %q", got, want)
	}
}

// useLostPlugin keeps the page open while the plugin fails, and returns.
func useLostPlugin(b *browser) {
	var removed, lost atomic.Bool
	b.open(changingHost(&removed, &lost), "#token="+testToken)
	b.Click("#show-connections")
	b.Wait("document.querySelector('#period').innerText")
	b.Click("#show-connections")
	lost.Store(true)
	b.Wait("document.querySelector('#trouble').innerText.includes('weft does not answer')")
	b.Shot("lost")
	b.has("#summary", "As of ")
	if got := b.text("body"); strings.Contains(got, "Live") || strings.Contains(got, "no problems") {
		b.T.Errorf("without the plugin, the page says %q", got)
	}
	b.Click("#show-connections")
	if b.Eval("document.querySelector('#period').checkVisibility()") != "false" {
		b.T.Error("the page shows the connections of an earlier visit")
	}
	b.Click("#show-connections")
	lost.Store(false)
	b.Wait("document.querySelector('#trouble').hidden")
	b.has("body", "Live", "The plugin reports no problems")
	b.ignoreConsole("503")
}

// useClockSetBack makes the host's answers a year older, as if somebody had corrected its clock.
func useClockSetBack(b *browser) {
	var removed, lost atomic.Bool
	b.open(changingHost(&removed, &lost), "")
	b.Eval(`{
		const json = Response.prototype.json;
		Response.prototype.json = async function () {
			const data = await json.call(this);
			return {...data, at: new Date(data.at) - 365 * 86400e3};
		};
	}`)
	removed.Store(true)
	b.Wait("document.querySelector('#summary').innerText.endsWith('1 endpoint')")
}
