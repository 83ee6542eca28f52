package netmove

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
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
func (p *Plan) checkNetwork(ctx context.Context) error {
	n := p.move.From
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
	case p.options.Undo && !samePlugin(n.Driver, p.options.Driver):
		return fmt.Errorf("network %s has the driver %s; if that is weft, add --plugin %[2]s", n.Name, n.Driver)
	case !p.options.Undo && !slices.Contains(movableDrivers, n.Driver):
		return fmt.Errorf("network %s has the driver %s, and only bridge, macvlan and ipvlan can move; %s", n.Name, n.Driver, byHand)
	}
	if setting := n.settingOnlyForWeft(); p.options.Undo && setting != "" {
		return fmt.Errorf("network %s has %s, which Docker's drivers lack; create another network, and recreate the containers there", n.Name, setting)
	}
	_, err := p.presentID(ctx)
	return err
}

// CanUndo reports whether --undo --network accepts a network of the plugin.
func CanUndo(n engine.Network, plugin string) bool {
	definition := network{Name: n.Name, Driver: n.Driver, Settings: n.Settings}
	return samePlugin(n.Driver, plugin) && n.Scope == "local" && n.Labels.ComposeProject == "" && definition.settingOnlyForWeft() == ""
}

// checkSameOptions refuses options that a network on weft does not have, because that takes an update.
func (p *Plan) checkSameOptions() error {
	from := p.move.From
	n := from.compared()
	wanted := Changes{Options: maps.Collect(maps.All(p.move.Changes.Options))}
	applies := p.options.Egress != "" && !p.options.Undo && n.Mode() == record.ModeBridge && !n.Internal
	if applies && p.options.Egress != n.Egress() {
		wanted.Options["egress"] = p.options.Egress
	}
	if maps.EqualFunc(wanted.apply(from).Options, from.Options, sameValue) {
		return nil
	}
	move := journal{From: from, To: from}
	return fmt.Errorf("network %s uses weft already; to change it, type: %s", n.Name, p.options.Sudo+move.updateCommand(wanted))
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

// checkContainer refuses a container that would not come back as it is.
func (n network) checkContainer(c engine.Container) error {
	switch {
	case c.State.Running && c.HostConfig.AutoRemove:
		return fmt.Errorf("container %s has --rm, so stopping would remove it; stop it yourself, and run it again afterwards", c.Name)
	case c.State.Running && c.IsSwarmTask():
		return fmt.Errorf("container %s is a swarm's task; first type: %s", c.Name, steps.Line("docker", "network", "disconnect", n.Name, c.Name))
	case c.State.Paused:
		return fmt.Errorf("container %s is paused; type: docker unpause %[1]s", c.Name)
	case n.namedByID(c) && c.Project.Name != "": // Compose 2.26 does this for every external network.
		return fmt.Errorf("container %s names the network by its ID, which will change; "+
			"in the project %s, type docker compose down (anonymous volumes start empty afterwards), this command, and docker compose up -d; "+
			"or recreate it with Compose 2.40 or later; before a move, see docs/older-engines.md for ports that would open", c.Name, c.Project.Name)
	case n.namedByID(c):
		return fmt.Errorf("container %s names the network by its ID, which will change; create it again with %s", c.Name, steps.Line("--network", n.Name))
	}
	return nil
}

// namedByID reports whether a container was created with the network's ID, or its beginning. Docker 26 to 29 look
// that up at each start.
//
// Upstream: Docker 29.6.0: daemon/container_operations.go, normalizeNetMode.
// Upstream: Compose 2.26.1: pkg/compose/create.go, resolveExternalNetwork.
func (n network) namedByID(c engine.Container) bool {
	mode := c.HostConfig.NetworkMode
	if mode == "" || mode == n.Name || !strings.HasPrefix(n.ID, mode) {
		return false
	}
	isOtherName := c.AttachedTo(mode) && len(mode) < shortID // A name such as db can be the beginning of an ID.
	return !isOtherName
}

// checkFixedMACs refuses to lose a fixed MAC address, which not even a rollback could restore. An endpoint
// that has never started is not replaced, and keeps its address.
func (p *Plan) checkFixedMACs(ctx context.Context) error {
	i := slices.IndexFunc(p.move.Members, func(m member) bool {
		return m.Endpoint != nil && m.Endpoint.FixedMAC != "" && hasStarted(*m.Endpoint)
	})
	if i < 0 {
		return nil
	}
	keeps, err := p.options.Docker.ConnectKeepsMAC(ctx)
	if err != nil || keeps {
		return err
	}
	return fmt.Errorf("container %s has a fixed MAC address, which Docker %s drops at a connect; "+
		"upgrade to the latest Docker, or remove the container and create it again after the move", p.move.Members[i].Name, p.info.ServerVersion)
}

// checkDivertedPorts refuses to open ignored ports through another network. On Docker 29, a macvlan or ipvlan without
// a gateway keeps a container's other networks from publishing them. weft's does not.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/macvlan/macvlan_joinleave.go, Join.
func (p *Plan) checkDivertedPorts() error {
	if !onLAN(p.move.From.compared()) {
		return nil
	}
	for i, c := range p.containers {
		service := p.options.Services[i]
		hasPorts := len(c.HostConfig.PortBindings) > 0 || c.HostConfig.PublishAllPorts
		ignored := hasPorts && service.GatewayNetwork(p.move.Baseline.Networks) == p.name()
		next := service.GatewayNetwork(p.move.networksWith(p.move.To))
		if ignored && next != p.name() && next != "" {
			return fmt.Errorf("container %s has ports that would open through %s, because %s has no gateway; "+
				"remove them, or give %[2]s a higher gw_priority first", c.Name, next, p.name())
		}
	}
	return nil
}
