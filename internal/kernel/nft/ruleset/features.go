package ruleset

import (
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/weftnet/weft/internal/datapath"
)

// Features is a set of features, one bit for each. A feature is in use while one of its nftables sets has an element,
// and its rules are in the kernel only then.
type Features uint64

const (
	featureBridge Features = 1 << iota
	featureInternal
	featureSwitched
	featureLAN
	featurePortsOnly
	featureGatewayModes
	featureHostFirewall
	featureSNAT
	featureMultihomed
	featureRouted
	featureOverlay
	featureOverlayVPN
	featureEncryption
	featureRelay
	featurePublishAll
	featurePolicy
	featureNoDefaultRoute
	featureDNS
	featureEgressAllow
	featureEgressGateway
	featurePrivateOnly
	featureHostVPN
	featurePriority
	featureGuard
	featureOverlap
	featureSharedSubnets
	featureMasqueradeBridges
	featureRecording
	featurePortRules
	featureForeignPorts
	featureSourceNets
	featureExistingBridge
	featureListedZones
	featureLeavingZones
	featurePortRanges

	featureCount = iota
	// AllFeatures selects every rule.
	AllFeatures Features = 1<<featureCount - 1
)

// featureTable gives each feature its name and its sets. Where it can, a feature has a set that a network fills, so
// that its rules do not come and go with containers. The rules for sets that are not listed are always there.
var featureTable = [featureCount]struct {
	feature Features
	name    string
	sets    []datapath.Set
}{
	{featureBridge, "bridge", []datapath.Set{
		datapath.SetBridges, datapath.SetPorts, datapath.SetSenders, datapath.SetSources, datapath.SetBindings,
	}},
	{featureInternal, "internal", []datapath.Set{datapath.SetInternal, datapath.SetResolver}},
	{featureSwitched, "switched", []datapath.Set{datapath.SetSwitched}},
	{featureLAN, "lan", []datapath.Set{
		datapath.SetAttached, datapath.SetOwn, datapath.SetNear, datapath.SetLANSource, datapath.SetLANEndpoints, datapath.SetLANParents, datapath.SetHome,
	}},
	{featurePortsOnly, "ports_only", []datapath.Set{datapath.SetPortsOnly, datapath.SetPortsOnlyEndpoints}},
	{featureGatewayModes, "gateway_modes", []datapath.Set{datapath.SetOpen, datapath.SetRouted, datapath.SetExposed, datapath.SetTrusted}},
	{featureHostFirewall, "host_firewall", []datapath.Set{datapath.SetHostFirewall}},
	{featureSNAT, "snat", []datapath.Set{datapath.SetSNAT, datapath.SetReply}},
	{featureMultihomed, "multihomed", []datapath.Set{datapath.SetOtherSubnets}},
	{featureRouted, "routed", []datapath.Set{datapath.SetRoutedNets, datapath.SetRoutedSubnets, datapath.SetRoutedMember}},
	{featureOverlay, "overlay", []datapath.Set{datapath.SetTunnels, datapath.SetMembers}},
	{featureOverlayVPN, "overlay_vpn", []datapath.Set{datapath.SetVPNMembers, datapath.SetVPNLinks}},
	{featureEncryption, "encryption", []datapath.Set{datapath.SetEncrypted, SetEncrypting}},
	{featureRelay, "relay", []datapath.Set{datapath.SetRelay, datapath.SetRelayed, datapath.SetRelayAs, datapath.SetDirect, datapath.SetDirectPort}},
	{featurePublishAll, "publish_all", []datapath.Set{datapath.SetRemotePorts, datapath.SetHairpinAs}},
	{featurePolicy, "policy", []datapath.Set{
		datapath.SetPoliced, datapath.SetMember, datapath.SetMemberAlias, datapath.SetOutsideLAN, datapath.SetOutsideDefault,
		datapath.SetInto, datapath.SetOutOf, datapath.SetShutIn, datapath.SetShutOut, datapath.SetNoGatewayDNS,
		datapath.SetFramePort, datapath.SetFrameRemote,
		datapath.SetFrameInto, datapath.SetFrameOutOf, datapath.SetFrameShutIn, datapath.SetFrameShutOut,
	}},
	{featureNoDefaultRoute, "no_default_route", []datapath.Set{datapath.SetNoDefaultRoute, datapath.SetHasRoute}},
	{featureDNS, "dns", []datapath.Set{datapath.SetDNS}},
	{featureEgressAllow, "egress_allow", []datapath.Set{
		datapath.SetConfined, datapath.SetConfinedAt, datapath.SetConfinedNet, datapath.SetReach, datapath.SetReachHost,
	}},
	{featureEgressGateway, "egress_gateway", []datapath.Set{datapath.SetDiverted, datapath.SetDivertedNet, datapath.SetDivertedPorts}},
	{featurePrivateOnly, "private_only", []datapath.Set{datapath.SetPrivateOnly, datapath.SetPrivateOnlyAt}},
	{featureHostVPN, "host_vpn", []datapath.Set{SetExempt}},
	{featurePriority, "priority", []datapath.Set{datapath.SetPriority}},
	{featureGuard, "guard", []datapath.Set{SetGuard, SetLifted, SetYielding}},
	// For overlapping networks. The name is hashed with the rules, so another one would rebuild the tables of every host.
	{featureOverlap, "twins", []datapath.Set{datapath.SetFrameTwins}},
	{featureSharedSubnets, "shared_subnets", []datapath.Set{datapath.SetSharedSubnets}},
	{featureMasqueradeBridges, "masquerade_bridges", []datapath.Set{datapath.SetMasqueradeBridges}},
	{featureRecording, "recording", []datapath.Set{datapath.SetRecorded, datapath.SetFrameRecorded}},
	{featurePortRules, "port_rules", []datapath.Set{datapath.SetPortRuleClients, datapath.SetPortRuleDefault, datapath.SetPortRuleHost}},
	{featureForeignPorts, "foreign_ports", []datapath.Set{datapath.SetForeignPorts}},
	{featureSourceNets, "allowed_subnets", []datapath.Set{datapath.SetSourceNets}},
	{featureExistingBridge, "policy_on_lan", []datapath.Set{datapath.SetFrameZoneLAN, datapath.SetFrameZoneDefault}},
	{featureListedZones, "policy_subnets", []datapath.Set{datapath.SetOutside, datapath.SetFrameZone}},
	{featureLeavingZones, "policy_change", []datapath.Set{datapath.SetOutsideLeaving, datapath.SetFrameZoneLeaving}},
	{featurePortRanges, "policy_ranges", nil}, // see Lookup.feature
}

// featureOfSet is featureTable by set.
var featureOfSet = func() map[datapath.Set]Features {
	bySet := map[datapath.Set]Features{}
	for _, row := range featureTable {
		for _, set := range row.sets {
			bySet[set] = row.feature
		}
	}
	return bySet
}()

// feature returns the feature to which a set belongs, or 0.
func (l Lookup) feature() Features {
	if l.block != 0 && l.block != wholeProtocol {
		return featurePortRanges
	}
	return featureOfSet[l.set]
}

// Has reports whether f includes all of the other features.
func (f Features) Has(others Features) bool { return f&others == others }

func (f Features) String() string {
	var names []string
	for _, row := range featureTable {
		if f.Has(row.feature) {
			names = append(names, row.name)
		}
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ",")
}

// Usage counts the elements of each feature, in the order of featureTable.
type Usage [featureCount]int

// Count adds n to the number of elements of an element's feature, if it has one.
func (u *Usage) Count(e datapath.Element, n int) {
	feature := LookupOf(e).feature()
	for i, row := range featureTable {
		if row.feature == feature {
			u[i] += n
		}
	}
}

// MayHave reports whether the set's feature has elements. The set must belong to one.
func (u *Usage) MayHave(set datapath.Set) bool { return u.Features().Has(featureOfSet[set]) }

// Features returns the features that have elements.
func (u *Usage) Features() (inUse Features) {
	for i, row := range featureTable {
		if u[i] > 0 {
			inUse |= row.feature
		}
	}
	return inUse
}

// onlyWith makes rules depend on a feature. A rule that matches on one of the feature's sets depends on it anyway.
func onlyWith(feature Features, rules []Rule) []Rule {
	for i := range rules {
		rules[i].needs |= feature
	}
	return rules
}

// onlyWith makes one rule depend on a feature.
func (r Rule) onlyWith(feature Features) Rule {
	r.needs |= feature
	return r
}

// deriveNeeds makes each rule depend on the features of the sets in which it must find the packet: while such a set is
// empty, the rule matches nothing.
func (rs *Tables) deriveNeeds() {
	byName := map[string]Features{}
	for _, d := range rs.Sets {
		byName[d.Name()] = d.Lookup().feature()
	}
	for i, r := range rs.Rules {
		for _, e := range r.Exprs {
			if lookup, ok := e.(*expr.Lookup); ok && !lookup.Invert {
				rs.Rules[i].needs |= byName[lookup.SetName]
			}
		}
	}
}

// Selection is the part of the rule set that some features need.
type Selection struct {
	Chains []*nftables.Chain // in the order of Tables.Chains
	// Rules has an entry for each of these chains: the numbers of its rules in Tables.Rules.
	Rules map[string][]int
	// Sets has the names of the sets that those rules use.
	Sets map[string]bool
}

// Select returns the rules for the features, and their chains: the base chains that have a rule, and the chains to
// which these lead.
func (rs *Tables) Select(features Features) Selection {
	needed := map[string][]int{}
	for n, r := range rs.Rules {
		if features.Has(r.needs) {
			needed[r.Chain] = append(needed[r.Chain], n)
		}
	}
	s := Selection{Rules: map[string][]int{}, Sets: map[string]bool{}}
	var reach func(chain string)
	reach = func(chain string) {
		if _, reached := s.Rules[chain]; reached {
			return
		}
		s.Rules[chain] = needed[chain]
		for _, n := range needed[chain] {
			rs.Rules[n].noteSets(s.Sets)
			if target := rs.Rules[n].target(); target != "" {
				reach(target)
			}
		}
	}
	for _, c := range rs.Chains {
		if c.Hooknum != nil && len(needed[c.Name]) > 0 {
			reach(c.Name)
		}
	}
	s.Chains = slices.DeleteFunc(slices.Clone(rs.Chains), func(c *nftables.Chain) bool { return !s.Has(c.Name) })
	return s
}

// Has reports whether a chain is selected.
func (s Selection) Has(chain string) bool {
	_, ok := s.Rules[chain]
	return ok
}

// target returns the chain to which the rule jumps or goes, or "".
func (r Rule) target() string {
	if v, ok := r.Exprs[len(r.Exprs)-1].(*expr.Verdict); ok {
		return v.Chain
	}
	return ""
}

func (r Rule) noteSets(names map[string]bool) {
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Lookup:
			names[e.SetName] = true
		case *expr.Dynset:
			names[e.SetName] = true
		}
	}
}
