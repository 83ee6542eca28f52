package install

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
)

// oldestLiveUpgrade is the oldest version whose links, routes and rules this one takes over under running containers.
const oldestLiveUpgrade = "1.2.0"

// CheckLiveUpgrade refuses to replace a plugin below [oldestLiveUpgrade] while containers run on its networks.
func (in Installation) CheckLiveUpgrade(ctx context.Context, plugin *engine.Managed) error {
	if !isNewer(oldestLiveUpgrade, versionNumber(plugin.Config)) {
		return nil
	}
	running, err := runningContainers(ctx, in.Host.Docker.Client, plugin)
	if err != nil {
		return fmt.Errorf("plugin %s: list its running containers: %w", in.Name, err)
	}
	if len(running) == 0 {
		return nil
	}
	stop := steps.Line("docker", append([]string{"stop"}, running...)...)
	return fmt.Errorf("plugin %s: a version below %s cannot be upgraded while its containers run; type `%s`, repeat this command, "+
		"and start them again (for a swarm's tasks, and containers that --rm would delete, see docs/upgrade.md)", in.Name, oldestLiveUpgrade, stop)
}

// runningContainers returns the names of the running containers on the networks whose driver or IPAM driver is the plugin.
func runningContainers(ctx context.Context, client engine.Client, plugin *engine.Managed) (names []string, err error) {
	containers, err := client.ListContainers(ctx)
	if err != nil {
		return nil, err
	}
	var networks []engine.Network
	if err := client.ListNetworks(ctx, &networks); err != nil {
		return nil, err
	}
	isOwn := map[string]bool{}
	for _, n := range NetworksOf(plugin, networks) {
		isOwn[n.ID] = true
	}
	onOwnNetwork := func(e engine.Endpoint) bool { return isOwn[e.Network] }
	for _, c := range containers {
		if c.State.Running && slices.ContainsFunc(c.Endpoints, onOwnNetwork) {
			names = append(names, c.Name)
		}
	}
	return names, nil
}
