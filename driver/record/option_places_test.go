package record

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/optionplace"
)

func TestOtherPlacesKnowOptionsOfDriver(t *testing.T) {
	for place, names := range map[optionplace.Place][]string{
		optionplace.Network:  slices.DeleteFunc(OptionNames(), func(name string) bool { return strings.Contains(name, ".") }),
		optionplace.Endpoint: slices.Concat(slices.Collect(maps.Keys(endpointOptions)), dhcpOptionNames),
	} {
		slices.Sort(names)
		if diff := cmp.Diff(place.Names(), names); diff != "" {
			t.Errorf("change the names in internal/optionplace (-remove +add):\n%s", diff)
		}
	}
}
