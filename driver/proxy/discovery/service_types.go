package discovery

import (
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/optionspec"
)

// listed reports whether a service type, in lower case, may be relayed.
func (v *view) listed(t string) bool {
	if len(v.types) == 0 || slices.Contains(v.types, record.TypesDefault) {
		if slices.Contains(optionspec.DefaultDiscoveryTypes, t) {
			return true
		}
	}
	return slices.Contains(v.types, t) || slices.Contains(v.types, record.TypesAll)
}
