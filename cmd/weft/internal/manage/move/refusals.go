package move

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

const byHand = "see \"Moving a network by hand\" in docs/moving.md"

const (
	projectLabel = "com.docker.compose.project"
	shortID      = 12 // the length of an ID in docker network ls
)

var movableDrivers = []string{record.ModeBridge, record.ModeMacvlan, record.ModeIPvlan}

// checkNetwork refuses a network that cannot be created again with the other driver.
func (p *NetworkPlan) checkNetwork(ctx context.Context) error {
	n := p.From
	project := n.Labels[projectLabel]
	switch {
	case slices.Contains([]string{"host", "none", compare.GatewayBridge}, n.Name):
		return fmt.Errorf("network %s is Docker's own, and stays as it is; name a network that you have created", n.Name)
	case n.Name == "bridge":
		return fmt.Errorf("network %s is Docker's own, and cannot be replaced; %s", n.Name, byHand)
	case n.ConfigOnly:
		return fmt.Errorf("network %s only holds settings; name the network that was created with --config-from %[1]s", n.Name)
	case n.Scope != "local":
		return fmt.Errorf("network %s belongs to a swarm; %s", n.Name, byHand)
	case project != "":
		return fmt.Errorf("network %s belongs to the Compose project %s; in its directory, type this command without --network", n.Name, project)
	case p.options.Undo && !samePlugin(n.Driver, p.request.Driver):
		return fmt.Errorf("network %s has the driver %s; if that is weft, add --plugin %[2]s", n.Name, n.Driver)
	case !p.options.Undo && !slices.Contains(movableDrivers, n.Driver):
		return fmt.Errorf("network %s has the driver %s, and only bridge, macvlan and ipvlan can move; %s", n.Name, n.Driver, byHand)
	}
	if setting := n.settingOnlyForWeft(); p.options.Undo && setting != "" {
		return fmt.Errorf("network %s has %s, which Docker's drivers lack; create another network, and recreate the containers there", n.Name, setting)
	}
	_, err := p.presentID(ctx, p.name())
	return err
}

// CanUndo reports whether --undo --network accepts a network of the plugin.
func CanUndo(n engine.Network, plugin string) bool {
	definition := network{Name: n.Name, Driver: n.Driver, Settings: n.Settings}
	return samePlugin(n.Driver, plugin) && n.Scope == "local" && n.Labels.ComposeProject == "" && definition.settingOnlyForWeft() == ""
}

// checkSameOptions refuses options that a network on weft does not have, because that takes an update.
func (p *NetworkPlan) checkSameOptions() error {
	from := p.From
	n := from.compared()
	wanted := Changes{Options: maps.Collect(maps.All(p.move.Changes.Options))}
	applies := p.request.Egress != "" && !p.options.Undo && n.Mode() == record.ModeBridge && !n.Internal
	if applies && p.request.Egress != n.Egress() {
		wanted.Options["egress"] = p.request.Egress
	}
	if maps.EqualFunc(wanted.apply(from).Options, from.Options, sameValue) {
		return nil
	}
	same := replacement{From: from, To: from}
	return fmt.Errorf("network %s uses weft already; to change it, type: %s", n.Name, p.options.Sudo+same.updateCommand(wanted))
}

// settingOnlyForWeft returns a setting without which the containers would be somewhere else, or "".
func (n network) settingOnlyForWeft() string {
	parent := n.Options["parent"]
	isPlaceholder := func(s engine.Subnet) bool { return hostrules.ParsePrefix(s.Subnet).Bits() <= 0 }
	switch {
	case !slices.Contains(movableDrivers, n.compared().Mode()):
		return "mode=" + n.compared().Mode()
	case n.Options["bridge"] != "":
		return "bridge=" + n.Options["bridge"]
	case parent == "auto" || strings.Contains(parent, ":"):
		return "parent=" + parent
	case samePlugin(n.IPAM.Driver, n.Driver) && len(n.IPAM.Options) > 0:
		return "the IPAM option " + slices.Sorted(maps.Keys(n.IPAM.Options))[0]
	case slices.ContainsFunc(n.IPAM.Config, isPlaceholder):
		return "a subnet inside a route of the host"
	}
	return ""
}

// checkDivertedPorts refuses to open ignored ports through another network. On Docker 29, a macvlan or ipvlan without
// a gateway keeps a container's other networks from publishing them. weft's does not.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/macvlan/macvlan_joinleave.go, Join.
func (p *NetworkPlan) checkDivertedPorts() error {
	if !onLAN(p.From.compared()) {
		return nil
	}
	for i, c := range p.containers {
		service := p.options.Services[i]
		hasPorts := len(c.HostConfig.PortBindings) > 0 || c.HostConfig.PublishAllPorts
		ignored := hasPorts && service.GatewayNetwork(p.move.Baseline.Networks) == p.name()
		next := service.GatewayNetwork(p.move.networksAfter())
		if ignored && next != p.name() && next != "" {
			return fmt.Errorf("container %s has ports that would open through %s, because %s has no gateway; "+
				"remove them, or give %[2]s a higher gw_priority first", c.Name, next, p.name())
		}
	}
	return nil
}

// checkEndpointOptions refuses a container that weft would not start. Docker's drivers ignore unknown options.
func (p *NetworkPlan) checkEndpointOptions() error {
	for _, c := range p.containers {
		if err := p.To.compared().CheckEndpointOptions(c.Endpoint(p.name()).DriverOpts); err != nil {
			return fmt.Errorf("container %s: %w", c.Name, err)
		}
	}
	return nil
}
