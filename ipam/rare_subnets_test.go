package ipam

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/options"
)

func TestCommonSubnetsComeLastInTheirRange(t *testing.T) {
	i := &IPAM{preferRareSubnets: func() bool { return true }}
	for _, c := range []struct {
		bits       int
		used, want string
	}{
		{0, "", "172.16.176.0/24"},
		{26, "172.16.176.0/24", "172.16.177.0/26"},
		{16, "172.17.0.0/16", "172.18.0.0/16"},
		{0, "172.16.176.0/20", "172.16.128.0/24"},
		{0, "172.16.128.0/17 172.17.0.0/16", "172.18.0.0/24"},
		{0, "172.16.128.0/17 172.17.0.0/16 172.18.0.0/15 172.20.0.0/14 172.24.0.0/13", "172.16.0.0/24"},
		{0, "172.16.0.0/12", "10.0.0.0/24"},
	} {
		var used []netip.Prefix
		for text := range strings.FieldsSeq(c.used) {
			used = append(used, netip.MustParsePrefix(text))
		}
		got, err := i.firstFreeSubnet(options.DefaultPools4, c.bits, used)
		if err != nil || got.String() != c.want {
			t.Errorf("beside %s: got %s, %v; want %s", c.used, got, err, c.want)
		}
	}
}
