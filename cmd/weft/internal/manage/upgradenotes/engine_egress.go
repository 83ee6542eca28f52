package upgradenotes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/options"
)

// findBypassedPolicies names the networks whose policy limits traffic with the outside, which egress=engine bypasses.
func findBypassedPolicies(f Facts) (notes []string) {
	for _, own := range f.Status.Networks {
		n, found := f.network(own.ID)
		limits := f.bypassedLimits(own)
		if !found || len(limits) == 0 {
			continue
		}
		own.SubnetOverlaps = f.overlapsOtherNetwork(own)
		if reason := f.whyEngineEgressStays(own); reason != "" {
			notes = append(notes, fmt.Sprintf("error: %s: published ports and traffic to the outside bypass %s, also after the upgrade, because %s; %s",
				subject(n), record.Clip(limits[0]), reason, netchange.DriverEgressAdvice(f.Engine, own)))
			continue
		}
		notes = append(notes, fmt.Sprintf("%s: from each container's next start, its policy also limits published ports and traffic to the outside, "+
			"and docker ps shows no ports; allow what must pass, as with `lan -> web tcp 80`; to leave all of it open, %s",
			subject(n), mode.HowToDrop(limits)))
	}
	return notes
}

// bypassedLimits returns the limits of a network's present policy that egress=engine bypasses.
func (f Facts) bypassedLimits(own status.Network) []string {
	for _, n := range f.Policies {
		if n.ID == own.ID && own.Egress == record.EgressEngine {
			p, _ := policy.Parse(n.Policy) // The plugin has parsed it.
			return p.OutsideLimits()
		}
	}
	return nil
}

// whyEngineEgressStays returns the reason why the plugin will not give a network egress=driver, or "".
func (f Facts) whyEngineEgressStays(own status.Network) string {
	lacksGateway := func(s status.Subnet) bool { return s.Pool.Addr().Is4() && s.Gateway == "" }
	switch {
	case own.Tenant() != "":
		return "the network belongs to a tenant"
	case own.Mode != record.ModeOverlay:
		return "the network has egress=engine"
	case own.SubnetOverlaps:
		return "its subnet overlaps with another network's"
	case slices.ContainsFunc(own.Subnets, lacksGateway):
		return "the network has no gateway address"
	}
	return f.lossWithDriverEgress(own)
}

// lossWithDriverEgress returns what an overlay would lose with egress=driver, or "".
func (f Facts) lossWithDriverEgress(own status.Network) string {
	if own.Options["host_address"] != "" {
		return "egress=driver would end the host's address of weft expose"
	}
	if reader := f.PortReaders[own.ID]; reader != "" {
		return "egress=driver would hide ports from " + reader
	}
	return ""
}

func (f Facts) overlapsOtherNetwork(own status.Network) bool {
	overlaps := func(theirs status.Subnet) bool {
		return slices.ContainsFunc(own.Subnets, func(s status.Subnet) bool { return s.Pool.Overlaps(theirs.Pool) })
	}
	return slices.ContainsFunc(f.Status.Networks, func(other status.Network) bool {
		return other.ID != own.ID && slices.ContainsFunc(other.Subnets, overlaps)
	})
}

// findEngineEgressInFiles names the networks of Compose and of swarms that their options would not give back as they
// are.
func findEngineEgressInFiles(f Facts) (notes []string) {
	for _, own := range f.Status.Networks {
		n, found := f.network(own.ID)
		if !found || own.Egress != record.EgressEngine || n.Labels.ComposeProject == "" && n.Scope != "swarm" {
			continue
		}
		if note := f.nextCreation(n, own); note != "" {
			notes = append(notes, subject(n)+": "+note)
		}
	}
	return notes
}

// nextCreation says what changes for a network with egress=engine when it is created again, and what to edit.
func (f Facts) nextCreation(n engine.Network, own status.Network) string {
	typed, err := parseOptions(n, own.Mode)
	if err != nil {
		return ""
	}
	isDefault := own.Mode == record.ModeOverlay && typed.Tenant == "" && typed.Options.Egress == ""
	typed.Options.Egress = record.EgressEngine
	limits := mode.BypassedLimits(typed)
	if isDefault && !typed.Options.Policy.Zero() {
		return f.nextCreationWithDriverEgress(n, own, limits)
	}
	if len(limits) == 0 {
		return ""
	}
	edit := "write `egress: driver` in its driver_opts"
	if typed.Tenant != "" {
		edit = "write `internal: true`, and remove the option egress"
	}
	return fmt.Sprintf("once it is removed, it cannot be created again with %s, which egress=engine bypasses; to leave the outside open, %s; to close it, %s",
		record.Clip(strings.Join(limits, ", ")), mode.HowToDrop(limits), edit)
}

// nextCreationWithDriverEgress is nextCreation for an overlay whose default becomes egress=driver.
func (f Facts) nextCreationWithDriverEgress(n engine.Network, own status.Network, limits []string) string {
	keep := "write `egress: engine` in its driver_opts"
	if len(limits) > 0 {
		keep += ", and " + mode.HowToDrop(limits) + ", which leaves the outside open"
	}
	switch loss := f.lossWithDriverEgress(own); {
	case n.Scope == "swarm":
		return ""
	case len(limits) > 0 && f.overlapsOtherNetwork(own):
		return "once it is removed, it cannot be created again with a subnet that another network has; choose another subnet, or " + keep
	case loss != "":
		return "once it is removed, it returns with the default of an overlay with a policy, and " + loss + "; to avoid that, " + keep
	}
	return ""
}

// parseOptions returns the network that Docker's options describe.
func parseOptions(n engine.Network, inMode string) (record.Network, error) {
	generic := map[string]any{}
	for key, value := range n.Options {
		generic[key] = value
	}
	raw := record.RespellOptions(map[string]any{plugin.OptionGeneric: generic, plugin.OptionInternal: n.Internal})
	parsed, err := record.ParseNetworkOptions(raw, []string{inMode}, inMode)
	parsed.Tenant = n.IPAM.Options[options.Tenant]
	return parsed, err
}
