package explain

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/engine"
)

// networkLettingNothingLeave returns the name of the network whose policy is why a container has no default route, or "".
func networkLettingNothingLeave(policies []matrix.Network, endpoints []engine.Endpoint) string {
	hasGateway := func(e engine.Endpoint) bool { return e.Gateway4 != "" || e.Gateway6 != "" }
	if slices.ContainsFunc(endpoints, hasGateway) {
		return ""
	}
	for _, e := range endpoints {
		for _, n := range policies {
			if n.ID != e.Network {
				continue
			}
			rules, err := policy.Parse(n.Policy)
			isClosed := func(m matrix.Member) bool { return m.Endpoint == e.ID && rules.ClosesDNS(m.Groups) }
			if err == nil && (rules.LetsNothingLeave() || slices.ContainsFunc(n.Members, isClosed)) {
				return e.NetworkName
			}
		}
	}
	return ""
}

// nothingLeavesCause returns the cause if the sender has no route because of a network's policy.
func (w *pathCheck) nothingLeavesCause(network string) cause {
	why := fmt.Sprintf("the policy of network %s lets nothing leave, so %s has no route to %s", network, w.From.Name, w.To.Addr)
	return cause{Policy, network, why, w.policyAdvice(network) + "; after a rule leads out: " + w.From.restartAdvice()}
}
