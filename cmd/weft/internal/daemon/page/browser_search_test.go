package page

import (
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
)

// search replaces the text of the search field, and leaves the focus there.
func (b *browser) search(text string) {
	b.T.Helper()
	b.Eval("document.querySelector('#search').focus(); document.querySelector('#search').select()")
	b.Call("Input.insertText", map[string]any{"text": text}, nil)
}

// useBestMatch searches for what Docker prints. Containers with a longer name, address or port come first in the status.
func useBestMatch(b *browser) {
	const containerID = "4f66ad9a0b2e589c7d31e0a5b8f2c6d94e17a3b05c8d2f6e9a41b7c30d5e8f12"
	s := newSite()
	s.network("bridge", "172.20.0.0/24", 0, "adminer-db", "db", "web")
	s.Endpoints[0].Addrs = []netip.Prefix{netip.MustParsePrefix("172.20.0.30/24")}
	s.Endpoints[0].Ports = []status.Port{{Proto: "tcp", Host: "0.0.0.0:18080", Container: netip.MustParseAddrPort("172.20.0.30:8080")}}
	s.Endpoints[2].Ports = []status.Port{{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("172.20.0.4:80")}}
	s.docker.Containers = []listing.Summary{
		{Name: "adminer-db", Networks: []listing.Attachment{{Endpoint: s.Endpoints[0].ID}}},
		{ID: containerID, Name: "web", Networks: []listing.Attachment{{Endpoint: s.Endpoints[2].ID}}},
	}
	b.Resize(1600, 900)
	b.open(s.configWithSocket(), "")
	b.showPicture()
	b.Click("#view")
	for text, want := range map[string]string{
		"db": "db", "DB": "db", "adminer": "adminer-db", "172.20.0.3": "db", containerID: "web", containerID[:12]: "web",
		"8080:80": "web", "8080→80": "web", "0.0.0.0:8080->80/tcp": "web", "0.0.0.0:8080:80": "web",
	} {
		b.Keys("Escape")
		b.search(text)
		b.Keys("Enter")
		if first, selected := b.text("#endpoints td"), b.text("#panel h2"); first != want || selected != want {
			b.T.Errorf("%s: the first row is %q, and Enter selects %q; want %s", text, first, selected, want)
		}
	}
	for _, view := range []string{"table", "picture"} {
		b.search("postgres")
		b.has("#topology", "Nothing matches")
		b.Shot("no-match-" + view)
		b.Keys("Escape")
		if got := b.text("#topology"); strings.Contains(got, "Nothing matches") {
			b.T.Errorf("without a search, the page says %q", got)
		}
		b.Click("#view")
	}
}

// useSearch looks for "db" on a host that also has it in an ID, an interface, a MAC address and an IPv6 address.
func useSearch(b *browser) {
	s := homeServer(6)
	s.Endpoints[1].ID = "12db5678" + s.Endpoints[1].ID[8:]
	s.Endpoints[2].Link = "wfv0000db000"
	s.Endpoints[3].MAC[4] = 0xdb
	b.open(s.config(), "")
	for _, word := range []string{"db", "12db", "2001:db8", s.Endpoints[3].MAC.String()} {
		b.search(word)
		if got := b.text("#matches"); got != "1" {
			b.T.Errorf("%s has %s matches, want 1", word, got)
		}
	}
}
