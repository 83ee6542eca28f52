package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// optionDefaults has the values that mean the same as no option in Docker's drivers.
var optionDefaults = map[string]string{
	plugin.OptionEnableIPv4: "true", plugin.OptionEnableIPv6: "false", plugin.OptionMTU: "1500",
	plugin.OptionICC: "true", plugin.OptionMasquerade: "true",
	plugin.OptionInhibitIPv4: "false", plugin.OptionGateway4: "nat", plugin.OptionGateway6: "nat", "macvlan_mode": "bridge",
	"ipvlan_mode": "l2", "ipvlan_flag": "bridge",
}

// comparedOptions are the options that decide which traffic passes, and how.
var comparedOptions = []string{
	plugin.OptionEnableIPv4, plugin.OptionICC, plugin.OptionMasquerade, plugin.OptionHostBinding, plugin.OptionInhibitIPv4,
	plugin.OptionGateway4, plugin.OptionGateway6, plugin.OptionTrusted,
	plugin.OptionHostIPv4, plugin.OptionHostIPv6, "parent", "macvlan_mode", "ipvlan_mode", "ipvlan_flag", "host_access",
}

func shortOption(option string) string { return option[strings.LastIndex(option, ".")+1:] }

func settingChanges(name string, old, now Network) (list []Change) {
	add := func(effect Effect, format string, args ...any) {
		text := name + " " + fmt.Sprintf(format, args...)
		list = append(list, Change{text, text, effect})
	}
	for _, option := range comparedOptions {
		from := cmp.Or(old.Options[option], optionDefaults[option], "none")
		to := cmp.Or(now.Options[option], optionDefaults[option], "none")
		if from == to {
			continue
		}
		text := fmt.Sprintf("%s has %s=%s instead of %s", name, shortOption(option), to, from)
		c := Change{text, text, effectOf(optionOpens(option, old, now), optionOpens(option, now, old))}
		if now.mayInherit(option) {
			c.Text = possibleLoss(name, option, from)
		}
		list = append(list, c)
	}
	for _, o := range optionspec.NetworkOptions {
		if o.Restricts && now.BuiltIn() && old.Options[o.Name] != "" {
			add(Opens, "loses %s=%s", o.Name, old.Options[o.Name])
		}
	}
	if now.BuiltIn() && old.allowLimitsEgress() {
		add(Opens, "loses the egress_policy=none that allow=%s implies", old.Options["allow"])
	}
	if !old.BuiltIn() && old.Options["egress"] == "none" && now.Egress() != "none" {
		add(Opens, "loses egress=none")
	}
	if old.Internal != now.Internal {
		add(effectOf(old.Internal, now.Internal), "has internal: %t", now.Internal)
	}
	if old.EnableIPv6 != now.EnableIPv6 {
		add(effectOf(now.EnableIPv6 && !now.Internal, old.EnableIPv6), "has enable_ipv6: %t", now.EnableIPv6)
	}
	if lost := old.egressSettings(); now.Egress() == "engine" && old.Egress() != "engine" && len(lost) > 0 {
		add(effectOf(!old.reachesOutside(), old.EnableIPv6), "loses %s with egress=engine; --egress driver avoids that", strings.Join(lost, ", "))
	}
	return list
}

// IsOptionNote reports whether a line of a prediction only says that an option of a network has another value.
func IsOptionNote(note, network, option string) bool {
	_, text, _ := strings.Cut(note, ": ")
	return strings.HasPrefix(text, fmt.Sprintf("%s has %s=", network, shortOption(option)))
}

func possibleLoss(network, option, value string) string {
	return fmt.Sprintf("%s may lose %s=%s; that depends on Docker's defaults, which are unknown", network, shortOption(option), value)
}

// allowLimitsEgress reports whether a rule for the outside closes all other ways out.
func (n Network) allowLimitsEgress() bool {
	rules, _ := policy.ParseRules(n.Options["allow"]) // The plugin has accepted them.
	return n.Options["egress_policy"] == "" && policy.Policy{Allow: rules}.LimitsEgress()
}

// gatewayModes has the gateway modes from the most closed to the most open.
var gatewayModes = []string{"isolated", "nat", "routed", "nat-unprotected"}

// optionOpens reports whether the new value of a changed option may let more traffic pass.
func optionOpens(option string, old, now Network) bool {
	from, to := old.Options[option], now.Options[option]
	switch option {
	case plugin.OptionEnableIPv4, plugin.OptionICC, plugin.OptionMasquerade:
		return !old.Enabled(option, true) && now.Enabled(option, true)
	case plugin.OptionInhibitIPv4:
		return old.Enabled(option, false) && !now.Enabled(option, false)
	case plugin.OptionGateway4, plugin.OptionGateway6:
		return slices.Index(gatewayModes, cmp.Or(to, "nat")) > slices.Index(gatewayModes, cmp.Or(from, "nat"))
	case plugin.OptionHostBinding:
		return from != "" && from != "0.0.0.0" && !strings.HasPrefix(to, "127.")
	case plugin.OptionTrusted, "parent":
		return to != ""
	case "host_access":
		return now.Enabled(option, false)
	case "macvlan_mode", "ipvlan_flag":
		return from != "" && from != "bridge"
	}
	return false
}

// MissedDefaults returns those of Docker's defaults for bridges that close something, and that a network does not set.
func (n Network) MissedDefaults(dockerd engine.Config) (missed []string) {
	bridge := Network{Options: dockerd.NetworkOptions["bridge"]}
	for _, option := range sortedKeys(bridge.Options) {
		concernsOutside := option == plugin.OptionHostBinding || option == plugin.OptionMasquerade
		if concernsOutside && n.Egress() != "driver" {
			continue
		}
		if n.Options[option] == "" && optionOpens(option, bridge, n) {
			missed = append(missed, shortOption(option)+"="+bridge.Options[option])
		}
	}
	return missed
}
