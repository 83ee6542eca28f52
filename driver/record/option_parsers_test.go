package record

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

func TestEveryDeclaredOptionOfDriverHasAParser(t *testing.T) {
	var ofNetworks, ofEndpoints []string
	for _, o := range optionspec.NetworkOptions {
		ofNetworks = append(ofNetworks, o.Name)
	}
	for _, o := range optionspec.EndpointOptions {
		ofEndpoints = append(ofEndpoints, o.Name)
	}
	slices.Sort(ofNetworks)
	slices.Sort(ofEndpoints)
	if diff := cmp.Diff(ofNetworks, slices.Sorted(maps.Keys(networkParsers))); diff != "" {
		t.Errorf("- only in optionspec.NetworkOptions, + only in networkParsers:\n%s", diff)
	}
	if diff := cmp.Diff(ofEndpoints, slices.Sorted(maps.Keys(endpointParsers))); diff != "" {
		t.Errorf("- only in optionspec.EndpointOptions, + only in endpointParsers:\n%s", diff)
	}
}

func TestMisspeltOptionIsSentToAnotherModeOnlyIfItsModeLacksIt(t *testing.T) {
	modes := []string{ModeBridge, ModeMacvlan}
	for mode, want := range map[string]string{ModeBridge: `did you mean "rate_in"?`, ModeMacvlan: "needs mode bridge or overlay"} {
		_, err := ParseNetworkOptions(map[string]any{plugin.OptionGeneric: map[string]any{"rate-in": "10mbit"}}, modes, mode)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("-o rate-in in mode %s: %v; want %q", mode, err, want)
		}
	}
}
