package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Path information that weft never advertises is rejected, whichever host sends it.
func TestCheckRejectsInvalidPathInformation(t *testing.T) {
	key, at := datapath.Key{1}, netip.MustParseAddrPort("192.0.2.1:7957")
	for what, c := range map[string]struct {
		ways  Ways
		plain bool
		ok    bool
	}{
		"all":                       {ways: Ways{Lacks: []uint64{1}, Relays: []Relay{{A: 1, B: 2, Port: 21504}}, Seen: []SeenAt{{Host: 1, At: at}}}, ok: true},
		"other underlays":           {ways: Ways{Also: []netip.AddrPort{at, at, at}, Near: []Distance{{Host: 1, Log: MostDistance}}}, ok: true},
		"those of a plain network":  {ways: Ways{Also: []netip.AddrPort{at}}, plain: true, ok: true},
		"too many underlays":        {ways: Ways{Also: []netip.AddrPort{at, at, at, at}}},
		"an underlay of itself":     {ways: Ways{Also: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53")}}},
		"from the moon and back":    {ways: Ways{Near: []Distance{{Host: 1, Log: MostDistance + 1}}}},
		"a plain network":           {ways: Ways{Lacks: []uint64{1}}, plain: true},
		"too much":                  {ways: Ways{Lacks: make([]uint64, MostWays+1)}},
		"one host twice":            {ways: Ways{Relays: []Relay{{A: 1, B: 1, Port: 21504}}}},
		"a port of a service":       {ways: Ways{Relays: []Relay{{A: 1, B: 2, Port: 52}}}},
		"the second port of a pair": {ways: Ways{Relays: []Relay{{A: 1, B: 2, Port: 21505}}}},
		"from nowhere":              {ways: Ways{Seen: []SeenAt{{Host: 1}}}},
		"from the host itself":      {ways: Ways{Seen: []SeenAt{{Host: 1, At: netip.MustParseAddrPort("127.0.0.1:53")}}}},
		"from everywhere":           {ways: Ways{Seen: []SeenAt{{Host: 1, At: netip.MustParseAddrPort("255.255.255.255:53")}}}},
	} {
		p := Advertisement{Host: "a", VNI: 1, Version: 1, VTEP: key.Addr(), Encryption: EncryptionPeer{Key: key, Endpoint: at}, Ways: c.ways}
		if c.plain {
			p.VTEP, p.Encryption = at.Addr(), EncryptionPeer{}
		}
		if err := p.Check(Latest(time.Now())); (err == nil) != c.ok {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// The two hosts of a relayed pair send to adjacent ports of the relay.
func TestRelayedPairGetsAdjacentPorts(t *testing.T) {
	w := Ways{Relays: []Relay{{A: 1, B: 2, Port: 21504}}}
	for _, c := range []struct {
		from, to uint64
		port     uint16
	}{{1, 2, 21504}, {2, 1, 21505}, {1, 3, 0}} {
		if port, ok := w.Port(c.from, c.to); port != c.port || ok != (c.port != 0) {
			t.Errorf("%d to %d: port %d, %v", c.from, c.to, port, ok)
		}
	}
}
