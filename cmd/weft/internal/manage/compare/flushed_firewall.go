package compare

import (
	"errors"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// ChainsAreMissing begins the messages about a host for which [Scope.LacksDockersChains] is true.
const ChainsAreMissing = "Docker's chains in iptables are missing, as after a flush by a firewall script"

// CheckWayBack refuses an --undo to Docker's bridge driver if Docker cannot create the bridge.
func (sc Scope) CheckWayBack(info engine.Info) error {
	if !sc.Undo || !sc.LacksDockersChains(info) {
		return nil
	}
	//nolint:staticcheck // The message begins with a name.
	return errors.New(ChainsAreMissing + ", so Docker cannot create a network; first restart Docker, which restarts its containers, " +
		"and opens the published ports that you close in INPUT")
}

// LacksDockersChains reports whether no variant of iptables has the chain DOCKER, although Docker uses iptables.
// Docker creates its chains only when it starts.
func (sc Scope) LacksDockersChains(info engine.Info) bool {
	if sc.Engine.IPTables.Off || sc.Engine.Rootless || strings.HasPrefix(info.FirewallBackend.Driver, "nftables") {
		return false
	}
	if sc.EngineErr != nil || sc.Rules.Unread != "" || sc.Rules.Hidden != "" {
		return false
	}
	listed := false
	for _, listing := range sc.Rules.Iptables {
		if strings.HasPrefix(listing.Program, "ip6tables") {
			continue
		}
		if strings.Contains(listing.Text, "\n:DOCKER ") {
			return false
		}
		listed = true
	}
	return listed
}
