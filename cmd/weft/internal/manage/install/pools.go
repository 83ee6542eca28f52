package install

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/remedy"
)

// withEnginePools returns the settings of a new plugin. In a first installation, POOLS follows Docker's
// default-address-pools. Those are for one host's networks, so a swarm's plugin keeps its defaults.
func (in Installation) withEnginePools(ctx context.Context) (settings.Values, error) {
	given := in.Settings.Values
	if _, chosen := given["POOLS"]; chosen || input.Keyword(given["SCOPE"]) == "global" {
		return given, nil
	}
	e, err := in.Host.Docker.Query(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(e.Networks, in.serves) { // The plugin was removed by force, and its networks have stayed.
		return given, nil
	}
	pools, err := e.Pools(ctx)
	if err != nil {
		return nil, err
	}
	setting, unusable := enginedefaults.Pools(pools)
	for _, base := range unusable {
		command := remedy.Installation{Plugin: in.Name}.Adapt("weft set POOLS=CIDR:SIZE")
		in.Host.Warn(fmt.Sprintf("Docker's address pool %s: weft cannot share it; choose ranges with %s", base, command))
	}
	if setting == "" {
		return given, nil
	}
	in.Host.Warn("automatic subnets come from Docker's default-address-pools: POOLS=" + setting)
	values := settings.Values{"POOLS": setting}
	maps.Copy(values, given)
	return values, nil
}

// withMissedEnginePools is withEnginePools for a plugin that exists. If that has never started and has no POOLS, its
// first installation was interrupted.
func (in Installation) withMissedEnginePools(ctx context.Context, plugin *engine.Managed) (settings.Values, error) {
	configured := Plugin{Settings: plugin.Settings}
	stateDir := filepath.Dir(settings.AdminSocket(plugin))
	neverStarted := exists(filepath.Join(plugin.Dir, "rootfs")) && !exists(stateDir)
	if !neverStarted || configured.setting("POOLS") != "" || configured.ForSwarm() {
		return in.Settings.Values, nil
	}
	return in.withEnginePools(ctx)
}

// serves reports whether a network names the plugin as one of its drivers.
func (in Installation) serves(n engine.Network) bool {
	name := strings.TrimSuffix(in.Name, ":latest")
	return strings.TrimSuffix(n.Driver, ":latest") == name || strings.TrimSuffix(n.IPAM.Driver, ":latest") == name
}
