package kernel

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestRemoveSubInterfaceDeletesOnlyOwnLinkOfParent(t *testing.T) {
	k, _, _ := lanWorld(t)
	_, b := containers(t, k)
	b.Exec("ip", "link", "set", "eth0", "group", "0")
	for _, c := range []struct {
		what, parent, address string
		want                  error
	}{
		{"another parent", "lo", "192.0.2.5", datapath.ErrAbsent},
		{"another program's link", "lan0", "192.0.2.6", datapath.ErrAbsent},
		{"weft's link", "lan0", "2001:db8:1::5", nil},
	} {
		if err := k.RemoveSubInterface(t.Context(), c.parent, netip.MustParseAddr(c.address)); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.what, err, c.want)
		}
	}
	wantSubInterfaces(t, k, "6 192.0.2.6", "7 wfc")
}
