package input_test

import (
	"testing"

	"github.com/weftnet/weft/internal/input"
)

func TestNearestSuggestsOnlyPlausibleNames(t *testing.T) {
	valid := []string{
		"mode", "mtu", "vni", "parent", "bridge", "host_access", "rate_in", "rate_out", "com.docker.network.bridge.enable_icc",
		"com.docker.network.bridge.name",
	}
	for name, want := range map[string]string{
		"mod": "mode", "MTU": "mtu", "mtuu": "mtu", "parnet": "parent", "brigde": "bridge", "vin": "vni",
		"mut": "mtu", "hostaccess": "host_access", "host": "host_access", "rate": "rate_in",
		"enable_icc": "com.docker.network.bridge.enable_icc", "enable-icc": "com.docker.network.bridge.enable_icc",
		"dhcp": "", "encrypted": "", "x": "", "": "", "vlan": "", "subnet": "", "hairpin": "",
	} {
		if got := input.Nearest(name, valid); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
	if got := input.Nearest("x", nil); got != "" {
		t.Errorf("of nothing: %q", got)
	}
}

// TestWithinMatchesOnlyMisspelledNames checks that a valid name, or one that is far from all, is not a misspelling.
func TestWithinMatchesOnlyMisspelledNames(t *testing.T) {
	valid := []string{"ifname", "name"}
	for name, want := range map[string]string{
		"ifname": "", "name": "", "ifnmae": "ifname", "IFNAME": "ifname", "fname": "ifname", "nam": "name", "bandwidth": "", "": "",
	} {
		if got := input.Within(2, name, valid); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}
