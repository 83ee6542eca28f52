package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// A host is contacted at an alternative address only if it advertised that address itself. Another host that falsely
// advertises its main address, or had that address before, does not get the messages.
func TestAddrForUsesOnlyAddressesThatHostAdvertised(t *testing.T) {
	table := NewTable("self", time.Hour)
	p := func(host string, key byte, first, also string) Advertisement {
		c := EncryptionPeer{Key: datapath.Key{key}, Endpoint: netip.MustParseAddrPort(first + ":7957")}
		return Advertisement{
			Host: host, VNI: 1, Version: 1, VTEP: c.Key.Addr(), Port: 4794,
			Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, Encryption: c,
			Ways: Ways{Also: []netip.AddrPort{netip.MustParseAddrPort(also + ":7957")}},
		}
	}
	table.Set(p("self", 1, "192.0.2.1", "198.51.100.1"))
	for _, o := range []Advertisement{p("honest", 2, "192.0.2.2", "198.51.100.2"), p("liar", 3, "192.0.2.9", "198.51.100.3")} {
		if _, err := table.Merge(Report{Advertisement: o}); err != nil {
			t.Fatal(err)
		}
	}
	table.SetUnderlays([]netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")})
	for _, c := range []struct{ host, at, want string }{
		{"honest", "192.0.2.2", "198.51.100.2"},
		{"", "192.0.2.2", "198.51.100.2"},
		{"honest", "192.0.2.9", "192.0.2.9"}, // the host has moved to the other host's previous address
		{"unknown", "192.0.2.2", "192.0.2.2"},
		{"honest", "198.51.100.7", "198.51.100.7"},
	} {
		if got := table.AddrFor(c.host, netip.MustParseAddr(c.at)); got.String() != c.want {
			t.Errorf("%q at %s is reached at %s, want %s", c.host, c.at, got, c.want)
		}
	}
}
