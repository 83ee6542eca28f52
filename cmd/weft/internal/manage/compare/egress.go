package compare

import (
	"maps"
	"slices"

	"github.com/weftnet/weft/internal/plugin"
)

// EngineEgressReasons returns why networks need egress=engine, by their names. plain has the networks after the move
// without that option, and choice is the value of --egress.
func (sc Scope) EngineEgressReasons(moving []string, plain Networks, choice string) map[string]string {
	reasons := map[string]string{}
	for _, s := range slices.Backward(sc.Services) {
		candidates := map[string]string{}
		keepsGateway := false // Docker adds its gateway bridge only to a container that has no other gateway.
		for name := range s.Attachments {
			n := plain[name]
			switch {
			case n.Egress() != "driver":
			case slices.Contains(moving, name) && n.Mode() == "bridge":
				candidates[name] = s.PortReader
			default:
				keepsGateway = true
			}
		}
		if choice == "engine" || choice == "" && s.PortReader != "" && !keepsGateway {
			maps.Copy(reasons, candidates)
		}
	}
	return reasons
}

// EngineEgressLosses returns what egress=engine takes from a network. plain has the networks without that option.
func (sc Scope) EngineEgressLosses(name string, before, plain, after Networks) []string {
	losses := plain[name].egressSettings()
	old := before[name]
	if len(sc.lostRules(nil, name, old, after)) > len(sc.lostRules(nil, name, old, plain)) {
		losses = append(losses, "the firewall rules for its subnet or bridge")
	}
	for _, s := range sc.Services {
		if s.GatewayNetwork(plain) != name {
			continue
		}
		next := after[s.GatewayNetwork(after)]
		chosen := s.ManagesRoutes || s.Attachments[name].GatewayPriority != 0
		if chosen || next.Mode() != "bridge" || len(next.egressSettings()) > 0 {
			losses = append(losses, "the default route of "+s.Name)
		}
	}
	return losses
}

// egressSettings returns the settings of a network that Docker's gateway bridge does not share.
func (n Network) egressSettings() (list []string) {
	if n.EnableIPv6 {
		list = append(list, "IPv6 to the outside")
	}
	if !n.Enabled(plugin.OptionMasquerade, true) {
		list = append(list, "enable_ip_masquerade=false")
	}
	if n.Enabled(plugin.OptionInhibitIPv4, false) {
		list = append(list, "inhibit_ipv4=true")
	}
	for _, option := range []string{plugin.OptionMTU, plugin.OptionHostBinding, plugin.OptionGateway4, plugin.OptionTrusted, plugin.OptionHostIPv4} {
		if value := n.Options[option]; value != "" && value != optionDefaults[option] {
			list = append(list, shortOption(option)+"="+value)
		}
	}
	return list
}
