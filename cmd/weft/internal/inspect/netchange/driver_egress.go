package netchange

import (
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// DriverEgressAdvice says how the policy of a network with egress=engine comes to cover traffic with the outside. e is
// nil if Docker does not respond.
func DriverEgressAdvice(e *engine.Engine, own status.Network) string {
	n := engine.Network{Name: terminal.Short(own.ID)}
	if e != nil {
		if i := slices.IndexFunc(e.Networks, func(n engine.Network) bool { return n.ID == own.ID }); i >= 0 {
			n = e.Networks[i]
		}
	}
	if own.Tenant() != "" {
		return Rewritten(n, "create network "+n.Name+" again with --internal and without the option egress")
	}
	const allowFirst = "allow what must pass, as with `lan -> web tcp 80`; "
	if own.SubnetOverlaps {
		return allowFirst + Rewritten(n, "create network "+n.Name+" again with another --subnet")
	}
	advice := Advice(n, own, Option("egress", "driver"))
	if own.Options["host_address"] != "" {
		advice = "give up the host's address with `weft expose " + n.Name + " --remove`; then " + advice
	}
	return allowFirst + "if a program such as Traefik reads the containers' ports from Docker, first give it these by labels; " + advice
}
