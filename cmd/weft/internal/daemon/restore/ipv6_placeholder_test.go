package restore

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/engine"
)

func TestPlaceholderPoolIsRestoredInItsFamily(t *testing.T) {
	const placeholder = `{"Subnet":"0.0.0.0/0"}`
	for _, c := range []struct {
		flags, config string
		ipv6          []bool
	}{
		{`"EnableIPv6":false`, placeholder, []bool{false}},
		{`"EnableIPv6":true,"EnableIPv4":false`, placeholder, []bool{true}},
		{`"EnableIPv6":true`, placeholder + "," + placeholder, []bool{false, true}},
		{`"EnableIPv6":true`, `{"Subnet":"10.0.0.0/24"},` + placeholder, []bool{false, true}},
		{`"EnableIPv6":true`, `{"Subnet":"fd00::/64"},` + placeholder, []bool{true, false}},
	} {
		var n Network
		err := json.Unmarshal([]byte(`{"Id":"n1","Driver":"weft",`+c.flags+`,"IPAM":{"Driver":"weft","Config":[`+c.config+`]}}`), &n)
		if err != nil {
			t.Fatal(err)
		}
		n.Plugin = n.Driver
		f := &fake{}
		var ipv6 []bool
		r := &Restorer{Driver: func(string) (Driver, error) { return f, nil }}
		r.Call = func(ctx context.Context, path string, req, resp any) error {
			if pool, ok := req.(ipam.RequestPoolRequest); ok {
				ipv6 = append(ipv6, pool.V6)
			}
			return f.call(ctx, path, req, resp)
		}
		if _, err := r.Network(t.Context(), n); err != nil || !slices.Equal(ipv6, c.ipv6) {
			t.Errorf("%+v: the requests for IPv6 are %v, error %v", c, ipv6, err)
		}
	}
}

func TestContainerWithoutIPv6LeaseDoesNotShowSubnet(t *testing.T) {
	var n Network
	for _, a := range []string{"fec0:7766:1::9", "fd00::9"} {
		n.Containers = append(n.Containers, Container{IPv6: netip.MustParseAddr(a), Bits6: 64})
	}
	if got := n.subnet("::/0"); got != "fd00::/64" {
		t.Errorf("subnet %s", got)
	}
}

func TestDHCPv6PoolIsNotRestoredAsSLAAC(t *testing.T) {
	r := &Restorer{Call: func(_ context.Context, _ string, _, resp any) error {
		return json.Unmarshal([]byte(`{"Pool":"fec0:7766:1::/64"}`), resp)
	}}
	var undo []func(context.Context) error
	if _, _, err := r.requestPool(t.Context(), Network{}, engine.Subnet{}, true, true, &undo); err == nil || len(undo) != 1 {
		t.Errorf("error %v, and %d pools to release", err, len(undo))
	}
}
