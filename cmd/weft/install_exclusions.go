package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netmanager"
	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
)

// exclusions reads the host's network managers, and the links that they may have taken.
func (p program) exclusions(ctx context.Context, t installTarget, warn func(string)) install.Exclusions {
	x := install.Exclusions{FirstPlugin: len(t.allPlugins()) == 0, Warn: warn}
	if t.engine.Rootless() { // The managers do not see its links.
		return x
	}
	managers, managersErr := netmanager.ReadHost(p.root).Managers()
	topology, linksErr := hostinfo.ReadTopology(ctx, p.hostPath("/sys"))
	if err := errors.Join(managersErr, linksErr); err != nil {
		warn("check the host's network manager: " + err.Error())
	}
	x.Managers = managers
	for _, l := range topology.Links {
		link := netmanager.Link{Name: l.Name, Kind: l.Kind}
		switch {
		case link.NamedByWeft():
			x.Links = append(x.Links, link)
			if len(l.Foreign) > 0 {
				x.Configured = append(x.Configured, l.Name)
			}
		case l.Ethernet && slices.ContainsFunc(topology.Gateways, func(g hostinfo.Gateway) bool { return g.Link == l.Name }):
			x.Uplinks = append(x.Uplinks, l.Name)
		}
	}
	return x
}

// printPendingRestarts names the managers that read their exclusion only when the user restarts them.
func (p program) printPendingRestarts(managers []netmanager.Manager) {
	for _, m := range managers {
		if m.Stale {
			p.printNote(fmt.Sprintf("\nFirst restart %s, or a container can take the host's default route. The host's links go\n"+
				"down for a moment: %s%s", m.Name, p.sudo(), m.Restart))
		}
	}
}
