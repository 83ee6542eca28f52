package compare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/portreader"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// ufwDockerChanges returns the rules that ufw-docker will delete at its next reload, because Docker no longer shows the
// ports of their containers.
func (sc Scope) ufwDockerChanges(containers []engine.Container, before, after Networks) (list []Change) {
	routedByUFW := func(l hostrules.IptablesListing) bool { return strings.Contains(l.Text, "\n-A ufw-user-forward ") }
	if !slices.ContainsFunc(sc.Rules.Iptables, routedByUFW) {
		return nil
	}
	rules := portreader.ReadUFWDockerRules()
	for _, c := range sc.members(containers) {
		old, now := before[c.service.GatewayNetwork(before)], c.service.GatewayNetwork(after)
		if old.Driver != "bridge" || now == GatewayBridge || after[now].BuiltIn() {
			continue
		}
		for _, r := range rules {
			if r.Container != c.Name {
				continue
			}
			what := fmt.Sprintf("ufw-docker deletes its rule for %s port %s of %s at the next boot, because Docker will not show that port", r.Address, r.Port, c.Name)
			command := steps.Line("ufw route allow proto", r.Protocol, "from", "any", "to", r.Address.String(), "port", r.Port, "comment", "for "+c.Name)
			list = append(list, Change{Subject: what, Text: what + "; to make the rule permanent, type as root:\n    " + command, Effect: Closes})
		}
	}
	return list
}
