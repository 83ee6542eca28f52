package dhcp

import (
	"net/netip"
	"testing"
)

func TestOtherSubnetNeedsAllServersToAgree(t *testing.T) {
	server := func(address, offered string) Server {
		return Server{Address: netip.MustParseAddr(address), Offered: netip.MustParsePrefix(offered)}
	}
	own, other := server("10.7.0.1", "10.7.0.9/24"), server("10.8.0.1", "10.8.0.9/24")
	for name, c := range map[string]struct {
		servers []Server
		want    string
	}{
		"none":             {nil, ""},
		"new router":       {[]Server{other}, "10.8.0.0/24"},
		"wider mask":       {[]Server{server("10.7.0.1", "10.7.2.9/22")}, "10.7.0.0/22"},
		"rogue first":      {[]Server{other, own}, ""},
		"rogue last":       {[]Server{own, other}, ""},
		"two strangers":    {[]Server{other, server("10.9.0.1", "10.9.0.9/24")}, ""},
		"a second subnet":  {[]Server{server("10.7.0.1", "10.8.0.9/24")}, ""},
		"no mask":          {[]Server{server("10.8.0.1", "10.8.0.9/32")}, ""},
		"unusable address": {[]Server{server("10.8.0.1", "127.0.0.9/8")}, ""},
	} {
		got, ok := OtherSubnet(own.Offered.Masked(), c.servers)
		if ok != (c.want != "") || ok && got.String() != c.want {
			t.Errorf("%s: %s, %v, want %q", name, got, ok, c.want)
		}
	}
}
