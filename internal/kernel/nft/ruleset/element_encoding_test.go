package ruleset

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// TestElementKey: an element's key equals the key in its set, for every set.
func TestElementKey(t *testing.T) {
	for _, d := range append(setDefs(), frameSets()...) {
		e := datapath.Element{Set: d.Set, To: netip.MustParseAddr("192.0.2.7"), ToPort: 80}
		if want := !slices.Contains(d.data, fieldTo); want != e.Key().To.IsValid() {
			t.Errorf("%s: the address that it leads to is part of the key: %t, in the kernel %t", d.Name(), !want, want)
		}
		if e.Key().ToPort == 80 && slices.Contains(d.data, fieldToPort) {
			t.Errorf("%s: the port that it leads to is part of the key", d.Name())
		}
	}
}
