package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/manage/create"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
	"github.com/weftnet/weft/cmd/weft/internal/manage/move"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// checkNetworksGone refuses to remove a plugin that networks use, and says what frees each of them.
func (p program) checkNetworksGone(e *engine.Engine, plugin *engine.Managed) error {
	var names, undo []string
	var others []engine.Network
	for _, n := range install.NetworksOf(plugin, e.Networks) {
		names = append(names, n.Name)
		if move.CanUndo(n, plugin.Name) {
			undo = append(undo, p.undoNetworkCommand(n.Name, plugin))
		} else {
			others = append(others, n)
		}
	}
	if len(names) == 0 {
		return nil
	}
	clauses := []string{"networks use it: " + strings.Join(names, ", ")}
	if len(undo) > 0 {
		clauses = append(clauses, "to move back to Docker's drivers, type: "+strings.Join(undo, " && "))
	}
	if len(others) > 0 {
		clauses = append(clauses, removalAdvice(others, e.Containers))
	}
	return fmt.Errorf("plugin %s: %s", plugin.Name, strings.Join(clauses, "; "))
}

func (p program) undoNetworkCommand(network string, plugin *engine.Managed) string {
	args := []string{"--undo", "--network", network}
	if plugin.ShortName() != create.DefaultPlugin {
		args = append(args, "--plugin", plugin.ShortName())
	}
	return p.sudo() + steps.Line("weft migrate", args...)
}

// removalAdvice says how to remove networks that cannot move back. Docker would let a stopped container stay on one, and
// it would never start again.
func removalAdvice(networks []engine.Network, containers []engine.Container) string {
	var names, members []string
	for _, n := range networks {
		names = append(names, n.Name)
	}
	for _, c := range containers {
		if slices.ContainsFunc(names, c.AttachedTo) {
			members = append(members, c.Name)
		}
	}
	remove := steps.Line("docker network rm", names...)
	if len(members) == 0 {
		return "to remove what cannot move back, type: " + remove
	}
	slices.Sort(members)
	return "to remove what cannot move back, with its containers and their files outside volumes, type: " +
		steps.Line("docker rm -f", members...) + " && " + remove
}

// gossipPeers returns the names of the hosts that expect this one until it leaves their cluster. etcd and a swarm have
// their own lists of hosts. A plugin that does not serve tells nothing.
func (p program) gossipPeers(ctx context.Context, plugin *engine.Managed) (names []string) {
	if configured := (install.Plugin{Settings: plugin.Settings}); configured.UsesEtcd() || configured.ForSwarm() {
		return nil
	}
	host, _ := p.fetchStatus(ctx, settings.AdminSocket(plugin))
	for _, peer := range host.Cluster.Peers {
		names = append(names, peer.Name)
	}
	return names
}

// withLeaveAdvice adds to a refusal that the host should also leave its cluster, which takes the plugin.
func (p program) withLeaveAdvice(refusal error, plugin *engine.Managed, peers []string) error {
	if len(peers) == 0 {
		return refusal
	}
	args := []string{"cluster", "leave"}
	if plugin.ShortName() != create.DefaultPlugin {
		args = append(args, "--plugin", plugin.ShortName())
	}
	return fmt.Errorf("%w; then, so that the cluster stops expecting this host, type: %s", refusal, p.sudo()+steps.Line("weft", args...))
}

// forgetAdvice says how to end the warnings of the hosts whose cluster this one has not left. It returns "" without any.
func (p program) forgetAdvice(peers []string) string {
	name, err := os.Hostname()
	if len(peers) == 0 || err != nil {
		return ""
	}
	return fmt.Sprintf("The cluster still expects this host, and will warn of it. On %s, type: %s",
		strings.Join(peers, " and "), p.sudo()+steps.Line("weft cluster forget", name))
}
