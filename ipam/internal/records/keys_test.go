package records

import (
	"testing"

	"github.com/weftnet/weft/ipam/space"
)

func FuzzAddressKey(f *testing.F) {
	f.Add("weft-local,10.0.0.0/24")
	f.Add("weft-global,fd00::/64")
	f.Fuzz(func(t *testing.T, s string) {
		id, err := space.Parse(s)
		if err != nil {
			return
		}
		_, last := id.Auto()
		if k, a, err := parseAddressKey(AddressKey(id.Pool, last)); err != nil || k != id.Pool || a != last {
			t.Fatalf("key of %s in %q is read as %v %s, %v", last, s, k, a, err)
		}
	})
}
