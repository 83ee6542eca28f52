package plugin_test

import (
	"testing"

	"github.com/weftnet/weft/internal/plugin"
)

// TestNearest: a suggestion is a name that the user may have meant, or there is none.
func TestNearest(t *testing.T) {
	valid := []string{"mode", "mtu", "vni", "parent", "bridge", "host_access", "rate_in", "rate_out", "com.docker.network.bridge.enable_icc", "com.docker.network.bridge.name"}
	for name, want := range map[string]string{
		"mod": "mode", "MTU": "mtu", "mtuu": "mtu", "parnet": "parent", "brigde": "bridge", "vin": "vni", "mut": "mtu", "hostaccess": "host_access", "host": "host_access", "rate": "rate_in",
		"enable_icc": "com.docker.network.bridge.enable_icc", "enable-icc": "com.docker.network.bridge.enable_icc",
		"dhcp": "", "encrypted": "", "x": "", "": "", "vlan": "", "subnet": "", "hairpin": "",
	} {
		if got := plugin.Nearest(name, valid); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
	if got := plugin.Nearest("x", nil); got != "" {
		t.Errorf("of nothing: %q", got)
	}
}

// TestWithin: a valid name, or one that is far from all, is not a misspelling.
func TestWithin(t *testing.T) {
	valid := []string{"ifname", "name"}
	for name, want := range map[string]string{
		"ifname": "", "name": "", "ifnmae": "ifname", "IFNAME": "ifname", "fname": "ifname", "nam": "name", "bandwidth": "", "": "",
	} {
		if got := plugin.Within(2, name, valid); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}
