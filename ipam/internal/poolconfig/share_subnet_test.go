package poolconfig

import (
	"testing"

	"github.com/weftnet/weft/ipam/space"
)

func FuzzSibling(f *testing.F) {
	f.Add("weft-global,fd00::/64,fd00::8000:0:0:0/80")
	f.Add("weft-local,10.0.0.0/24,10.0.0.128/25")
	f.Fuzz(func(t *testing.T, s string) {
		id, err := space.Parse(s)
		if err != nil {
			return
		}
		if b := sibling(id.Sub); id.Sub.IsValid() && (b.Overlaps(id.Sub) || !id.Prefix.Overlaps(b) || b.Bits() != id.Sub.Bits() || b != b.Masked()) {
			t.Fatalf("%q: beside its range is %s", s, b)
		}
	})
}
