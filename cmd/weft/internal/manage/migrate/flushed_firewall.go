package migrate

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

const chainsAreMissing = "Docker's chains in iptables are missing, as after a flush by a firewall script"

// checkDockersChains refuses an --undo for which Docker cannot create the bridges. A move to weft needs them only for
// a rollback, and gets a warning.
func (p *Plan) checkDockersChains(ctx context.Context) error {
	if !slices.ContainsFunc(p.moving, p.returnsToBridge) || !p.lacksDockersChain() {
		return nil
	}
	info, err := p.options.Docker.Info(ctx)
	if err != nil {
		return err
	}
	if strings.HasPrefix(info.FirewallBackend.Driver, "nftables") {
		return nil
	}
	if p.options.Undo {
		return fmt.Errorf("%s, so Docker cannot create a network; first restart Docker, which restarts its containers, "+
			"and opens the published ports that you close in INPUT", chainsAreMissing)
	}
	p.notef("Warning: %s. If the move fails, or if you apply a change of ports with up, the containers stay down until you restart Docker. "+
		"So to change a port first, restart Docker, apply the change, and run your script again.", chainsAreMissing)
	return nil
}

// lacksDockersChain reports whether no variant of iptables has the chain DOCKER, although Docker may use iptables.
// Docker creates its chains only when it starts.
func (p *Plan) lacksDockersChain() bool {
	settings := p.options.Engine
	if settings.IPTables.Off || settings.Rootless || p.options.EngineErr != nil || p.rules.Unread != "" || p.rules.Hidden != "" {
		return false
	}
	listed := false
	for _, listing := range p.rules.Iptables {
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
