package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/progress"
)

// Probes has the results of the probes that mostly wait for the network, in the order of the plugins.
type Probes []pluginProbes

type pluginProbes struct {
	servers     map[string][]dhcp.Server
	serversErr  error
	gossipPorts map[netip.AddrPort]error
	routes      map[netip.Addr]peerRoute
	routesErr   error
	paths       map[netip.Addr]int
	pathsErr    error
}

// StartProbes passes the search for DHCP servers and the probes of other hosts to start, which may run them beside each
// other and beside all other work. Once both have returned, give the result to [Facts.AddProbes].
//
// Plugins take turns, because they may share a LAN.
func StartProbes(ctx context.Context, plugins []Plugin, start func(probe func())) Probes {
	plugins = slices.Clone(plugins) // The caller adds facts meanwhile.
	probes := make(Probes, len(plugins))
	forEachPlugin := func(step *progress.Step, probe func(*pluginProbes, context.Context, Plugin)) {
		start(func() {
			defer step.End()
			for i, p := range plugins {
				if p.Error == "" {
					probe(&probes[i], ctx, p)
				}
			}
		})
	}
	forEachPlugin(progress.Begin(ctx, "listening for DHCP servers"), (*pluginProbes).searchDHCP)
	forEachPlugin(progress.Begin(ctx, "probing the paths to other hosts"), (*pluginProbes).probePeers)
	return probes
}

func (r *pluginProbes) searchDHCP(ctx context.Context, p Plugin) {
	r.servers, r.serversErr = findDHCPServers(ctx, p.Host)
}

func (r *pluginProbes) probePeers(ctx context.Context, p Plugin) {
	r.gossipPorts = hostinfo.ProbeTCP(ctx, p.unreachableGossipAddrs())
	r.routes = map[netip.Addr]peerRoute{}
	for at := range r.gossipPorts {
		route, err := probePeerRoute(ctx, at.Addr())
		if err != nil {
			r.routesErr = fmt.Errorf("the route to %s: %w", at.Addr(), err)
		}
		r.routes[at.Addr()] = route
	}
	want := 0
	for _, o := range p.Cluster.Peers {
		most, _ := tunnelPacketSize(p.Host, o)
		want = max(want, most)
	}
	if want > 0 {
		r.paths, r.pathsErr = hostinfo.Paths(ctx, peerAddrs(p.Host), want)
	}
}

// AddProbes adds the results of finished probes, and the facts that depend on them. Call it after [Facts.Read].
func (f *Facts) AddProbes(ctx context.Context, probes Probes) {
	for i, found := range probes {
		p := &f.Plugins[i]
		if p.Error != "" {
			continue
		}
		p.Servers, p.GossipPorts, p.Paths = found.servers, found.gossipPorts, found.paths
		p.peerRoutes = found.routes
		f.NoteUnread(found.serversErr)
		f.NoteUnread(found.routesErr)
		var err error
		p.outdated, err = f.readOutdatedAttachments(ctx, *p)
		f.NoteUnread(err)
		f.NoteUnread(found.pathsErr)
	}
}
