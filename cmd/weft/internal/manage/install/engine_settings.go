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

// withEngineSettings returns the given settings, and those that a first installation takes from Docker. It keeps what
// an interrupted installation has configured.
func (in Installation) withEngineSettings(ctx context.Context, configured Plugin) (settings.Values, error) {
	values := settings.Values{}
	maps.Copy(values, in.Settings.Values)
	isChosen := func(key string) bool {
		_, given := values[key]
		return given || configured.setting(key) != ""
	}
	forSwarm := configured.ForSwarm() || input.Keyword(values["SCOPE"]) == "global"
	var copied []enginedefaults.Setting
	if !isChosen("POOLS") && !forSwarm { // Docker's pools are for one host's networks.
		var err error
		if copied, err = in.poolSettings(ctx); err != nil {
			return nil, err
		}
	}
	config, _ := in.Host.Docker.ReadConfig(ctx) // The result has all that could be read, and doctor reports the error.
	ports, unusable := enginedefaults.PortSettings(config, forSwarm)
	if unusable != "" && !isChosen("HOST_BINDING") {
		command := remedy.Installation{Plugin: in.Name}.Adapt("weft set HOST_BINDING=127.0.0.1")
		in.Host.Warn(fmt.Sprintf("Docker's host_binding_ipv4=%s: not an IPv4 address, so weft publishes ports on all addresses; "+
			"to keep them on this host, type %s", unusable, command))
	}
	for _, s := range append(copied, ports...) {
		if !isChosen(s.Key) {
			values[s.Key] = s.Value
			in.Host.Warn(fmt.Sprintf("%s: %s=%s", s.Effect, s.Key, s.Value))
		}
	}
	return values, nil
}

// poolSettings returns POOLS, if Docker has default-address-pools that weft can share.
func (in Installation) poolSettings(ctx context.Context) ([]enginedefaults.Setting, error) {
	e, err := in.Host.Docker.Query(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(e.Networks, in.serves) { // The plugin was removed by force, and its networks have stayed.
		return nil, nil
	}
	pools, err := e.Pools(ctx)
	if err != nil {
		return nil, err
	}
	value, unusable := enginedefaults.Pools(pools)
	for _, base := range unusable {
		command := remedy.Installation{Plugin: in.Name}.Adapt("weft set POOLS=CIDR:SIZE")
		in.Host.Warn(fmt.Sprintf("Docker's address pool %s: weft cannot share it; choose ranges with %s", base, command))
	}
	if value == "" {
		return nil, nil
	}
	return []enginedefaults.Setting{{Key: "POOLS", Value: value, Effect: "automatic subnets come from Docker's default-address-pools"}}, nil
}

// withMissedEngineSettings is withEngineSettings for a plugin that exists. If that has never started, its first
// installation was interrupted.
func (in Installation) withMissedEngineSettings(ctx context.Context, plugin *engine.Managed) (settings.Values, error) {
	stateDir := filepath.Dir(settings.AdminSocket(plugin))
	neverStarted := exists(filepath.Join(plugin.Dir, "rootfs")) && !exists(stateDir)
	if !neverStarted {
		return in.Settings.Values, nil
	}
	return in.withEngineSettings(ctx, Plugin{Settings: plugin.Settings})
}

// serves reports whether a network names the plugin as one of its drivers.
func (in Installation) serves(n engine.Network) bool {
	name := strings.TrimSuffix(in.Name, ":latest")
	return strings.TrimSuffix(n.Driver, ":latest") == name || strings.TrimSuffix(n.IPAM.Driver, ":latest") == name
}
