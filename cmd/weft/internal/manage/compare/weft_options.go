package compare

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/overlay"
)

// WeftOptions returns the options with which weft behaves like a bridge, macvlan or ipvlan network of Docker.
func (n Network) WeftOptions() map[string]string {
	options := map[string]string{}
	for option, value := range n.Options {
		if n.hasEffect(option) {
			options[option] = value
		}
	}
	if n.Driver != "bridge" {
		options["mode"] = n.Driver
		options[plugin.OptionAdvertiseCount] = cmp.Or(n.Options[plugin.OptionAdvertiseCount], plugin.NoAnnouncements)
	}
	if n.Driver == "bridge" && !n.Internal {
		options[record.OptionMasqueradeBridges] = "true"
	}
	return options
}

// SetEngineEgress changes the result of WeftOptions so that Docker publishes the ports.
func SetEngineEgress(options map[string]string) {
	options["egress"] = "engine"
	delete(options, record.OptionMasqueradeBridges)
	if options[plugin.OptionMasquerade] != "" { // The plugin refuses false. An override file can only replace an option.
		options[plugin.OptionMasquerade] = "true"
	}
}

// hasEffect reports whether an option changes a network of Docker's drivers, which accept any option.
func (n Network) hasEffect(option string) bool {
	value := n.Options[option]
	switch {
	case value == optionDefaults[option] && option != plugin.OptionMTU: // weft has another default MTU.
		return false
	case n.Driver == "ipvlan":
		return slices.Contains([]string{"parent", "ipvlan_mode", "ipvlan_flag", plugin.OptionEnableIPv4, plugin.OptionEnableIPv6}, option)
	case n.Driver == "macvlan":
		return slices.Contains([]string{"parent", "macvlan_mode", plugin.OptionEnableIPv4, plugin.OptionEnableIPv6}, option)
	}
	others := []string{
		plugin.OptionEnableIPv6, plugin.OptionMTU, plugin.OptionIfacePrefix, record.OptionBridgeName,
		plugin.OptionAdvertiseInterval, plugin.OptionAdvertiseCount,
	}
	return strings.HasPrefix(option, plugin.OptionPrefix) && slices.Contains(slices.Concat(comparedOptions, others), option)
}

// CheckOptions returns the error with which weft would refuse the options of a network.
func CheckOptions(options map[string]string, internal bool, subnets ...record.Subnet) error {
	generic := map[string]any{}
	for key, value := range options {
		generic[key] = value
	}
	raw := record.RespellOptions(map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: internal})
	n, err := record.ParseNetworkOptions(raw, []string{"bridge", "macvlan", "ipvlan", "overlay", "routed"}, "bridge")
	if err != nil {
		return err
	}
	n.MTU = cmp.Or(n.Options.MTU, 1500) // The plugin chooses the real default.
	n.Subnets = subnets
	switch n.Mode {
	case record.ModeMacvlan, record.ModeIPvlan:
		return mode.Parent{Kind: n.Mode}.Validate(&n)
	case record.ModeRouted:
		return mode.Routed{}.Validate(&n)
	case record.ModeOverlay:
		return overlay.Backend{}.Validate(&n)
	}
	return mode.Bridge{}.Validate(&n)
}

// ExplicitDefaults returns the options that repeat a default of Docker's driver, and mean the same to weft.
func (n Network) ExplicitDefaults() map[string]string {
	options := map[string]string{}
	for option, value := range n.Options {
		accepted := CheckOptions(map[string]string{"mode": n.Driver, option: value}, n.Internal) == nil
		if accepted && value != "" && value == optionDefaults[option] && option != plugin.OptionMTU {
			options[option] = value
		}
	}
	return options
}

// CheckEndpointOptions returns the error with which weft would refuse to start a container with these driver options.
func (n Network) CheckEndpointOptions(options map[string]string) error {
	raw := map[string]any{}
	for key, value := range options {
		raw[key] = value
	}
	_, err := record.ParseEndpointOptions(n.Mode(), raw)
	return err
}
