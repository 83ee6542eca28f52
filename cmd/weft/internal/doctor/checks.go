package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/terminal"
)

// checks lists all checks. Each covers one subject.
var checks = []func(Facts) []health.Finding{
	checkUnread, checkPlugins, checkDriverRegistration, checkVersions, checkResources, checkStateFiles,
	checkDamagedPlugins, checkDamagedForwardRules, checkSavedRulesets, checkUnfinishedMoves,
	checkForwardChains, checkFirewalls, checkUFW, checkHostFirewall, checkRuleEffects, checkUnreachedDrops,
	checkDropsThatNameParent,
	checkPoliciesByCommand, checkPoliciesOfOtherHosts, checkPolicyRules, checkPolicyPaths,
	checkLoopbackPorts, checkForwarding, checkForwardingGuard, checkDefaultRoute, checkFilteredSubnets, checkARPIgnore, checkKernelFeatures,
	checkFailedStarts, checkCrashes, checkDetachedContainers, checkProjects, checkLostAddresses, checkGratuitousARP,
	checkMissingIPv6Leases, checkCutOffContainers, checkSidecars, checkResolvers, checkOutdatedResolvers,
	checkKernelVersion, checkUnknownPorts,
	checkAccidentalAnycast, checkEngine, checkMounts, checkNetworks, checkUnknownContainers,
	checkEgressGateways, checkDNSForwarding, checkTenantEgress, checkBypassedPolicies, checkIngressBypass, checkServices,
	checkSubnetOverlaps, checkTenantSubnets, checkLANSubnets, checkParents, checkDHCPServers, checkGossipPorts, checkPathMTU, checkClock,
	checkPassword, checkSpareKeys, checkEngineSettings, checkUnpinnedAddresses, checkRenamedContainers, checkDisplacedContainers,
	checkIPAMMisreads, checkLostIPAMOptions, checkDHCPSubnets, checkEndpointMisreads, checkMACFilters, checkNewRouters,
	checkNetworkManagers, checkForeignAddresses, checkRemovedNetworks,
	checkDisabledSwarmPlugin, checkSwarmSocket, checkNameSocket, checkUnallocatedNetworks, checkUnallocatedTasks, checkRefusedTasks,
}

// Findings runs all checks and returns their findings, the most severe first.
func (f Facts) Findings() []health.Finding {
	list := []health.Finding{}
	for _, check := range checks {
		list = append(list, f.run(check)...)
	}
	names := f.names()
	for i := range list {
		list[i].Subject = names.Replace(list[i].Subject)
	}
	if f.Engine != nil {
		f.adviseForCompose(list)
		known := f.Engine.DisplayNames()
		for i := range list {
			list[i].Detail = known.Replace(list[i].Detail)
		}
	}
	health.Sort(list)
	return list
}

// names returns a replacer from network and endpoint IDs to the names that the engine reports.
func (f Facts) names() *strings.Replacer {
	var pairs []string
	if f.Engine != nil {
		for _, n := range f.Engine.Networks {
			pairs = append(pairs, "network "+terminal.Short(n.ID), "network "+n.Name)
		}
		for _, c := range f.Engine.Containers {
			for _, e := range c.Endpoints {
				if e.ID != "" {
					pairs = append(pairs, "endpoint "+terminal.Short(e.ID), "container "+c.Name+" on network "+e.NetworkName)
				}
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// container returns the name of the container that has an endpoint, or "" if it is unknown.
func (f Facts) container(endpoint string) string {
	if f.Engine == nil {
		return ""
	}
	for _, c := range f.Engine.Containers {
		if slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.ID != "" && e.ID == endpoint }) {
			return c.Name
		}
	}
	return ""
}

// containerAt returns the name of the only container that has an address, or "".
func (f Facts) containerAt(address string) string {
	if f.Engine == nil {
		return ""
	}
	var names []string
	for _, c := range f.Engine.Containers {
		if slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return e.IPv4.String() == address || e.IPv6.String() == address }) {
			names = append(names, c.Name)
		}
	}
	if len(names) != 1 {
		return ""
	}
	return names[0]
}

func checkUnread(f Facts) (list []health.Finding) {
	for _, why := range f.Unread {
		finding := health.Unchecked.Of("", "%s", why)
		switch {
		case strings.Contains(why, "not permitted"), strings.Contains(strings.ToLower(why), "permission denied"):
			finding.Do = "run this as root on the host, not in a container"
		case strings.Contains(why, errtext.NoCarrier):
			finding.Do = "connect that interface, and run `weft doctor` again"
		}
		list = append(list, finding)
	}
	return list
}
