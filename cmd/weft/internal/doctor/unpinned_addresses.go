package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// UnpinnedContainers returns the sorted names of the running containers that can get another LAN address at their next
// start. It leaves out those that `weft address pin` cannot help, because one of them would make the advised command
// fail for all. Docker does not tell which subnets the user has given, so the command may still refuse a container.
func UnpinnedContainers(ctx context.Context, e *engine.Engine, networks []status.Network) ([]string, error) {
	if e.MajorVersion() >= 29 {
		return nil, nil
	}
	lans := PinnableLANs(e, networks)
	unpinned := func(ep engine.Endpoint) bool { return lans[ep.Network] && hasAutomaticAddress(ep) }
	var names []string
	for _, c := range e.Containers {
		if c.State.Status != "running" || !slices.ContainsFunc(c.Endpoints, unpinned) || hasReplicas(e, c) {
			continue
		}
		details, err := e.Inspect(ctx, c.ID)
		if errors.Is(err, engine.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("inspect container %s: %w", c.Name, err)
		}
		if !details.HostConfig.AutoRemove {
			names = append(names, c.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// PinnableLANs returns the IDs of weft's networks on an interface or an existing bridge, if their addresses can be pinned.
func PinnableLANs(e *engine.Engine, own []status.Network) map[string]bool {
	ids := map[string]bool{}
	for _, n := range e.Networks {
		onLAN := slices.ContainsFunc(own, func(o status.Network) bool {
			return o.ID == n.ID && (o.Options["parent"] != "" || n.Options["bridge"] != "")
		})
		ids[n.ID] = onLAN && n.Scope == "local" && n.IPAM.Driver != "default"
	}
	return ids
}

// hasAutomaticAddress reports whether an endpoint lacks --ip, or --ip6 if it has no IPv4.
func hasAutomaticAddress(ep engine.Endpoint) bool {
	if ep.IPv4.IsValid() {
		return ep.IPAMConfig.IPv4Address == ""
	}
	return ep.IPv6.IsValid() && ep.IPAMConfig.IPv6Address == ""
}

// hasReplicas reports whether a container's Compose service has other containers.
func hasReplicas(e *engine.Engine, c engine.Container) bool {
	return c.Project.Name != "" && slices.ContainsFunc(e.Containers, func(other engine.Container) bool {
		return other.ID != c.ID && other.Project.Name == c.Project.Name && other.Service == c.Service
	})
}

// ReadUnpinned queries the engine for the containers that can lose their LAN addresses.
func (f *Facts) ReadUnpinned(ctx context.Context) (err error) {
	var networks []status.Network
	for _, p := range f.Plugins {
		networks = append(networks, p.Networks...)
	}
	f.Unpinned, err = UnpinnedContainers(ctx, f.Engine, networks)
	return err
}

// checkUnpinnedAddresses returns one finding for all containers, because one command pins them all.
//
// The finding is only a warning, so that scripts are not affected.
func checkUnpinnedAddresses(f Facts) []health.Finding {
	if !slices.ContainsFunc(f.Plugins, f.hasUnpinned) {
		return nil
	}
	finding := health.AddressUnpinned.Of("", "%s", strings.Join(f.Unpinned, ", "))
	finding = finding.Doing("weft address pin %s", strings.Join(f.Unpinned, " "))
	ofCompose := func(c engine.Container) bool { return c.Project.Name != "" && slices.Contains(f.Unpinned, c.Name) }
	if slices.ContainsFunc(f.Engine.Containers, ofCompose) {
		finding.Do = recreateLead + finding.Do
	}
	return []health.Finding{finding}
}

// hasUnpinned reports whether a container that can lose its address is on a LAN network of a plugin.
func (f Facts) hasUnpinned(p Plugin) bool {
	if len(f.Unpinned) == 0 {
		return false
	}
	lans := PinnableLANs(f.Engine, p.Networks)
	return slices.ContainsFunc(f.Engine.Containers, func(c engine.Container) bool {
		return slices.Contains(f.Unpinned, c.Name) && slices.ContainsFunc(c.Endpoints, func(e engine.Endpoint) bool { return lans[e.Network] })
	})
}
