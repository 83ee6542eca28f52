package optionspec

import "slices"

// EndpointOption is a name that users may write after --driver-opt, and that the driver parses. An endpoint also takes
// those [DHCPOptions] that apply to each container.
type EndpointOption struct {
	Name  string
	Modes Modes
	// InOtherModes is as in [NetworkOption].
	InOtherModes string
}

// EndpointOptions omits Docker's own options.
var EndpointOptions = []EndpointOption{
	{Name: "mac", Modes: allModes},
	{Name: "vlan", Modes: bridgeOnly},
	{Name: "group", Modes: Switched},
	{Name: "antispoof", Modes: Switched},
	{Name: "allowed_addresses", Modes: Switched},

	// Rates.
	{Name: "rate_in", Modes: Switched, InOtherModes: noRates},
	{Name: "rate_out", Modes: Switched, InOtherModes: noRates},
	{Name: "burst", Modes: Switched, InOtherModes: noRates},
	{Name: "dscp", Modes: Switched, InOtherModes: noRates},
	{Name: "priority", Modes: Switched, InOtherModes: noRates},

	// Services.
	{Name: "ip", Modes: overlayOnly},
	{Name: "vip", Modes: overlayOnly},
	{Name: "affinity", Modes: overlayOnly},
}

// FindEndpointOption returns the entry with exactly this name.
func FindEndpointOption(name string) (EndpointOption, bool) {
	i := slices.IndexFunc(EndpointOptions, func(o EndpointOption) bool { return o.Name == name })
	if i < 0 {
		return EndpointOption{}, false
	}
	return EndpointOptions[i], true
}
