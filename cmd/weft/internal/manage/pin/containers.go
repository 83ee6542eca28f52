package pin

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/slaac"
)

// container is the output of docker container inspect.
type container struct {
	ID, Name, Image string
	State           struct{ Running, Paused bool }
	Config          struct {
		MacAddress string
		Labels     map[string]string `json:",omitempty"`
	}
	HostConfig struct {
		AutoRemove  bool
		NetworkMode string
	}
	NetworkSettings struct{ Networks map[string]endpoint }
}

// endpoint has the settings of a container on one network, and its addresses while it runs.
type endpoint struct {
	IPAMConfig struct {
		IPv4Address, IPv6Address netip.Addr
		LinkLocalIPs             []string
	}
	Aliases, Links []string
	DriverOpts     map[string]string
	GwPriority     int

	NetworkID, EndpointID        string
	IPAddress, GlobalIPv6Address netip.Addr
	MacAddress                   string
}

func (c container) name() string                   { return strings.TrimPrefix(c.Name, "/") }
func (c container) service() string                { return c.Config.Labels["com.docker.compose.service"] }
func (c container) project() engine.ComposeProject { return engine.ComposeProjectOf(c.Config.Labels) }

// sharesNetworkOf reports whether the container runs with --network container:OTHER.
func (c container) sharesNetworkOf(other container) bool {
	mode := c.HostConfig.NetworkMode
	return c.State.Running && (mode == "container:"+other.ID || mode == "container:"+other.name())
}

// fixed returns the addresses that Docker requests for the endpoint. They may be zero.
func (e endpoint) fixed() []netip.Addr {
	return []netip.Addr{e.IPAMConfig.IPv4Address, e.IPAMConfig.IPv6Address}
}

// pinnable returns the endpoint's present addresses, except a placeholder. They may be zero.
func (e endpoint) pinnable() []netip.Addr {
	if slaac.IsPlaceholder(e.GlobalIPv6Address) {
		return []netip.Addr{e.IPAddress, {}}
	}
	return []netip.Addr{e.IPAddress, e.GlobalIPv6Address}
}

// connectFlags returns the flags of docker network connect that give an endpoint its settings.
func (e endpoint) connectFlags() (flags []string) {
	add := func(flag string, values ...string) {
		for _, value := range values {
			flags = append(flags, flag, value)
		}
	}
	if a := e.IPAMConfig.IPv4Address; a.IsValid() {
		add("--ip", a.String())
	}
	if a := e.IPAMConfig.IPv6Address; a.IsValid() {
		add("--ip6", a.String())
	}
	add("--link-local-ip", e.IPAMConfig.LinkLocalIPs...)
	add("--link", e.Links...)
	for _, alias := range e.Aliases {
		add("--alias", csvField(alias))
	}
	for _, key := range slices.Sorted(maps.Keys(e.DriverOpts)) {
		add("--driver-opt", csvField(key+"="+e.DriverOpts[key]))
	}
	if e.GwPriority != 0 {
		add("--gw-priority", strconv.Itoa(e.GwPriority))
	}
	return flags
}

// csvField quotes the value of a flag that Docker's client splits at commas.
func csvField(value string) string {
	if !strings.ContainsAny(value, ",\"\n") {
		return value
	}
	return `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
}

// inspect returns containers by name or ID, and the arguments that name none.
func (p *Plan) inspect(ctx context.Context, names ...string) (list []container, missing []string, err error) {
	missing, err = p.options.Docker.Inspect(ctx, engine.Containers, names, &list)
	slices.SortFunc(list, func(a, b container) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(list, func(a, b container) bool { return a.ID == b.ID }), missing, err
}

// listContainers returns all containers of the engine.
func (p *Plan) listContainers(ctx context.Context) ([]container, error) {
	if err := p.removeTrialContainers(ctx); err != nil {
		return nil, err
	}
	var ids []string
	for _, c := range p.options.Engine.Containers {
		ids = append(ids, c.ID)
	}
	list, _, err := p.inspect(ctx, ids...)
	return list, err
}
