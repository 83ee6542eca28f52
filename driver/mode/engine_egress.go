package mode

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// With egress=engine, a container has a second interface, on docker_gwbridge. Its published ports and its traffic with
// the host and the outside use that one, where weft filters nothing.

// NoMasquerade is the entry of [BypassedLimits] for a network that turns masquerading off.
const NoMasquerade = "enable_ip_masquerade=false"

// BypassedLimits returns the options and rules of a network that egress=engine bypasses.
func BypassedLimits(n record.Network) []string {
	if n.Options.Egress != record.EgressEngine {
		return nil
	}
	limits := n.Options.Policy.OutsideLimits()
	masqueradesByDefault := n.Switched() && n.Options.Bridge == ""
	if masqueradesByDefault && !n.Options.Masquerade {
		limits = append(limits, NoMasquerade)
	}
	return limits
}

// CheckEngineEgress refuses a new network that has a limit which egress=engine bypasses.
func CheckEngineEgress(n record.Network) error {
	limits := BypassedLimits(n)
	switch {
	case len(limits) == 0:
		return nil
	case n.Tenant != "":
		return BypassError(limits, "create the network with --internal and without the option egress")
	}
	return BypassError(limits, "use -o egress=driver")
}

// BypassError returns the error for limits that egress=engine bypasses. remedy says how to give them their effect.
func BypassError(limits []string, remedy string) error {
	return fmt.Errorf("%s: published ports and traffic to the outside would bypass it, because Docker handles them (egress=engine); "+
		"to leave them open, %s; to close them, %s", record.Clip(limits[0]), howToDrop(limits), remedy)
}

// howToDrop says how a network gives up limits on traffic with the outside.
func howToDrop(limits []string) string {
	addRule := "add the allow rule `" + policy.OpenToOutside + "`"
	switch {
	case slices.Equal(limits, []string{policy.ClosedLimit}):
		return addRule
	case slices.Equal(limits, []string{NoMasquerade}):
		return "remove that option"
	case slices.Contains(limits, policy.ClosedLimit):
		return "remove egress_policy and the rules about the outside, and " + addRule
	}
	return "remove egress_policy and the rules about the outside"
}
