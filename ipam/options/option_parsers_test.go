package options

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/optionspec"
)

func TestEveryDeclaredDHCPOptionHasAParser(t *testing.T) {
	var declared []string
	for _, o := range optionspec.DHCPOptions {
		declared = append(declared, o.Name)
	}
	slices.Sort(declared)
	if diff := cmp.Diff(declared, slices.Sorted(maps.Keys(dhcpParsers))); diff != "" {
		t.Errorf("- only in optionspec.DHCPOptions, + only in dhcpParsers:\n%s", diff)
	}
}

func TestEveryDeclaredOptionOfIPAMIsKnown(t *testing.T) {
	for _, name := range optionspec.IPAMNames() {
		if name == Ranges { // It becomes part of the pool's ID before the others are parsed.
			continue
		}
		_, err := Parse(map[string]string{name: "1"}, netip.Prefix{})
		if err != nil && strings.Contains(err.Error(), "is not known") {
			t.Errorf("%s is declared, but Parse has no case for it: %v", name, err)
		}
	}
}
