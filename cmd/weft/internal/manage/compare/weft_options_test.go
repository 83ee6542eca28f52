package compare

import "testing"

func TestOnlyBridgesThatPublishPortsGetMasqueradeBridges(t *testing.T) {
	for _, c := range []struct {
		network Network
		want    string
	}{
		{Network{Driver: "bridge"}, "true"},
		{Network{Driver: "bridge", Internal: true}, ""},
		{Network{Driver: "macvlan"}, ""},
	} {
		if got := c.network.WeftOptions()["masquerade_bridges"]; got != c.want {
			t.Errorf("%+v: got %q, want %q", c.network, got, c.want)
		}
	}
}

func TestMovedBridgeAcceptsOptionsThatMakeMasqueradeBridgesNeedless(t *testing.T) {
	for _, added := range [][2]string{{"egress", "engine"}, {"egress", "none"}, {"egress", "group:vpn"}, {"bridge", "br0"}, {"reply", "same"}} {
		options := Network{Driver: "bridge"}.WeftOptions()
		options[added[0]] = added[1]
		if err := CheckOptions(options, false); err != nil {
			t.Errorf("%v: %v", added, err)
		}
	}
}
