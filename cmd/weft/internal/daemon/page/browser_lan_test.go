package page

// useLAN looks at a host with an idle bridge, and a container on the LAN, whose counters the plugin cannot read.
func useLAN(b *browser) {
	s := newSite()
	s.network("bridge", "172.20.0.0/24", 0, "db")
	s.network("macvlan", "192.168.1.0/24", 0, "camera")
	s.rates = map[string]counters{s.Endpoints[0].ID: {}}
	b.Resize(1600, 900)
	b.open(s.config(), "")
	b.showPicture()
	b.has("#summary", "LAN traffic not measured")
	b.tap("camera")
	b.has("#panel", "The traffic of containers on the LAN is not measured.")
}
