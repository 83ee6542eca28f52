package compare

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// BridgeNameOnWeft returns the name that the successor of one of Docker's bridges needs for the host's rules to match
// it, or "" if it takes weft's usual name. The note explains the choice to the user, if there was one to make.
func (sc Scope) BridgeNameOnWeft(old Network) (name, note string) {
	if old.Driver != "bridge" || old.Options[record.OptionBridgeName] != "" {
		return "", ""
	}
	name = old.BridgeName()
	if old.ID == "" { // The project is down.
		digest := sha256.Sum256([]byte(old.Name))
		name = fmt.Sprintf("%s%x", name, digest[:6])
	}
	needed := sc.ruleOnlyFor(name, datapath.BridgePrefix, anyMatch)
	if needed == "" {
		return "", ""
	}
	cannot := fmt.Sprintf("The bridge of %s cannot get a name that the rule `%s` matches", old.Name, needed)
	if sc.hasFirewalld() {
		return "", cannot + ": it would be outside firewalld's zone for weft."
	}
	// A rule that only permits something on weft's bridges has not applied to the network so far, and is not missed.
	if escaped := sc.ruleOnlyFor(datapath.BridgePrefix, name, hostrules.Rule.OpensWithout); escaped != "" {
		return "", fmt.Sprintf("%s: it would escape the rule `%s`.", cannot, escaped)
	}
	return name, fmt.Sprintf("The bridge of %s gets the name %s, so that the rule `%s` still matches it.", old.Name, name, needed)
}

// NeedsBridgeName reports whether a rule of the host matches a network's bridge, but not that of its successor.
func (sc Scope) NeedsBridgeName(old, now Network) bool {
	return old.Mode() == "bridge" && sc.ruleOnlyFor(old.BridgeName(), now.BridgeName(), anyMatch) != ""
}

// widenAdvice continues the advice for a rule that misses the new bridge with a command, if there is one.
func (sc Scope) widenAdvice(r hostrules.Rule, old, now Network) string {
	pattern := cmp.Or(now.Options[record.OptionBridgeName], fmt.Sprintf("%.3s+", now.BridgeName()))
	command := sc.Rules.WidenCommand(r.Text, old.BridgeName(), pattern)
	if command == "" || now.ID != "" { // After the plan, the advice is part of an error, which has one line.
		return ""
	}
	return " in the file that it comes from; until the next reboot, type as root:\n    " + command
}

func anyMatch(hostrules.Rule, hostrules.Match) bool { return true }

// ruleOnlyFor returns the first rule that matches one bridge, but neither itself nor through a copy the other, or "".
func (sc Scope) ruleOnlyFor(bridge, other string, counts func(hostrules.Rule, hostrules.Match) bool) string {
	matchesOther := func(m hostrules.Match) bool { return m.HasInterface(other) }
	for _, r := range sc.Rules.List {
		for i, m := range r.Matches {
			if m.HasInterface(bridge) && counts(r, m) && !sc.Rules.AlsoMatches(r, i, matchesOther) {
				return r.Text
			}
		}
	}
	return ""
}

// hasFirewalld reports whether firewalld runs, with either backend. Docker puts each of its bridges into a zone, whereas
// weft's have theirs by the name wfb+.
func (sc Scope) hasFirewalld() bool {
	isItsTable := func(l hostrules.NftablesListing) bool { return l.Table == "inet firewalld" }
	hasItsChain := func(l hostrules.IptablesListing) bool { return strings.Contains(l.Text, "\n:INPUT_ZONES ") }
	return slices.ContainsFunc(sc.Rules.Nftables, isItsTable) || slices.ContainsFunc(sc.Rules.Iptables, hasItsChain)
}

// zoneChanges returns the bridges with a name of the user's that drop out of firewalld's zones.
func (sc Scope) zoneChanges(before, after Networks) (list []Change) {
	for _, name := range sc.Moved(before, after) {
		now := after[name]
		hasZone := now.BuiltIn() || strings.HasPrefix(now.BridgeName(), datapath.BridgePrefix)
		if hasZone || now.Egress() != "driver" || !sc.inDockersZone(before[name].BridgeName()) {
			continue
		}
		what := fmt.Sprintf("the containers of %s would reach neither the outside nor this host, because %s would be in no zone of firewalld",
			name, now.BridgeName())
		remedy := fmt.Sprintf("remove the option %s, or choose a name that begins with %s", record.OptionBridgeName, datapath.BridgePrefix)
		list = append(list, Change{Subject: what, Text: what + "; " + remedy, Effect: Closes})
	}
	return list
}

// inDockersZone reports whether a bridge is in the zone of firewalld from which Docker takes it with its network.
func (sc Scope) inDockersZone(bridge string) bool {
	inNftables := func(l hostrules.NftablesListing) bool {
		return strings.Contains(l.Text, `iifname "`+bridge+`" goto filter_IN_docker `)
	}
	inIptables := func(l hostrules.IptablesListing) bool {
		return strings.Contains(l.Text, "\n-A INPUT_ZONES -i "+bridge+" -g IN_docker\n")
	}
	return slices.ContainsFunc(sc.Rules.Nftables, inNftables) || slices.ContainsFunc(sc.Rules.Iptables, inIptables)
}
