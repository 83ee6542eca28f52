package upgradenotes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/policypaths"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/engine"
)

// pluginTimeout limits the queries to the installed plugin, so that one that hangs can be replaced.
const pluginTimeout = 15 * time.Second

// Facts is the input of all checks. It describes the host before the upgrade.
type Facts struct {
	// Engine has all networks and containers of Docker.
	Engine *engine.Engine
	// Networks lists those of Docker's networks that have the plugin as their driver.
	Networks []engine.Network
	// Status is what the installed plugin reports. It is empty if the plugin does not run.
	Status hoststatus.Host
	// Policies has the policies in effect, which `weft policy set` may have changed. It is empty like Status.
	Policies []matrix.Network
	// Paths has the running containers with their networks and policies.
	Paths policypaths.Host
}

// Read collects the facts. After an error, the result has all that could be read.
func Read(ctx context.Context, client engine.Client, plugin *engine.Managed) (Facts, error) {
	f := Facts{Engine: &engine.Engine{}, Status: hoststatus.Empty()}
	engineErr := f.readEngine(ctx, client, plugin.Name)
	pluginErr := f.readPlugin(ctx, plugin)
	config, _ := client.ReadConfig(ctx) // Without it, Docker counts as having no setting dns.
	f.Paths = policypaths.New(policypaths.Sources{
		Policies: f.Policies, Networks: f.Status.Networks, Endpoints: f.Status.Endpoints, Engine: f.Engine,
		Inspect: policypaths.Inspector(ctx, f.Engine), EngineDNS: config.DNS, HostDNS: enginedefaults.HostDNS("/etc/resolv.conf"),
	})
	return f, errors.Join(engineErr, pluginErr)
}

func (f *Facts) readEngine(ctx context.Context, client engine.Client, pluginName string) error {
	e, err := client.Query(ctx)
	if err != nil {
		return err
	}
	f.Engine = e
	for _, n := range e.Networks {
		if strings.TrimSuffix(n.Driver, ":latest") == strings.TrimSuffix(pluginName, ":latest") {
			f.Networks = append(f.Networks, n)
		}
	}
	return nil
}

func (f *Facts) readPlugin(ctx context.Context, plugin *engine.Managed) error {
	if !plugin.Enabled && len(f.Networks) > 0 {
		return errors.New("the plugin is disabled")
	}
	if !plugin.Enabled {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pluginTimeout)
	defer cancel()
	socket := settings.AdminSocket(plugin)
	if err := admin.Get(ctx, socket, admin.PathStatus, &f.Status); err != nil {
		return err
	}
	if len(f.Status.Networks) == 0 {
		return nil
	}
	return admin.Post(ctx, socket, admin.PathPolicy, daemon.PolicyRequest{}, &f.Policies)
}

// subject names a network in a note. For one of Compose, it says where the user finds the definition.
func subject(n engine.Network) string {
	if n.Labels.ComposeProject == "" {
		return "network " + n.Name
	}
	return fmt.Sprintf("network %s (%s in the Compose project %s)", n.Name, n.Labels.ComposeNetwork, n.Labels.ComposeProject)
}

// network returns Docker's network with an ID.
func (f Facts) network(id string) (n engine.Network, found bool) {
	i := slices.IndexFunc(f.Networks, func(n engine.Network) bool { return n.ID == id })
	if i < 0 {
		return engine.Network{}, false
	}
	return f.Networks[i], true
}
