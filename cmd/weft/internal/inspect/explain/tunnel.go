package explain

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/progress"
	"github.com/weftnet/weft/internal/terminal"
)

// TunnelProber has the plugin send one probe through a network's tunnel to the host with an ID.
type TunnelProber func(ctx context.Context, vni uint32, host string) cluster.TunnelProbe

// tunnelRetries is how many further probes must be lost after the first, before a tunnel counts as blocked.
const tunnelRetries = 2

// tunnel leads to another host of an overlay.
type tunnel struct {
	vni  uint32
	host string // the host's ID
	send TunnelProber
}

func (t tunnel) probe(ctx context.Context) cluster.TunnelProbe { return t.send(ctx, t.vni, t.host) }

// diagnose repeats a probe if it was lost, and traces the repetitions on this host. If none is answered, it returns
// why, with the rule of this host that drops them.
func (t tunnel) diagnose(ctx context.Context, first cluster.TunnelProbe) (why, do string, blocked bool) {
	if !first.Lost() {
		return "", "", false
	}
	defer progress.Begin(ctx, "probing the tunnel to %s", first.There).End()
	here, err := nettrace.Here()
	if err != nil {
		return first.Reason, first.Remedy, true
	}
	defer here.Close()
	tracers := traceTunnel(here, first)
	for _, tracer := range tracers {
		defer tracer.Close()
	}
	for range tunnelRetries {
		if !t.probe(ctx).Lost() {
			return "", "", false
		}
	}
	for _, tracer := range tracers {
		seen, _ := tracer.Seen() // Without a trace, only the rule is unknown.
		for _, s := range seen {
			if s.Dropped && !s.Back && s.Connection.Proto == "udp" {
				_, list := ownerOf(s)
				return "this host drops its packets, by " + placeOf(s), first.Remedy + "; to see the rules: " + list, true
			}
		}
	}
	return first.Reason, first.Remedy, true
}

// traceTunnel starts to trace a tunnel's packets in both directions, as far as this host can.
func traceTunnel(here *nettrace.Namespace, p cluster.TunnelProbe) (tracers []*nettrace.Tracer) {
	if p.Port == 0 {
		return nil
	}
	for _, flow := range []nettrace.Probe{{From: p.There, To: p.Here}, {From: p.Here, To: p.There}} {
		flow.Any, flow.At = true, p.Port
		if tracer, err := here.Trace(flow); err == nil {
			tracers = append(tracers, tracer)
		}
	}
	return tracers
}

// localAndRemote returns both sides, first the one that is on this host.
func (f *Facts) localAndRemote() (local, remote Side) {
	if f.From.Kind == Address {
		return f.To, f.From
	}
	return f.From, f.To
}

// tunnelBetweenSides returns the tunnel and its host, if one side is a container of an overlay on another host.
func (c *collector) tunnelBetweenSides() (t tunnel, peer cluster.Peer, ok bool) {
	local, remote := c.localAndRemote()
	e, _ := local.endpoint()
	for _, n := range c.Networks {
		m, found := remoteMember(c.policyOf(n), remote.Addr)
		if !found || n.ID != e.Network && local.Kind != ThisHost {
			continue
		}
		peers := slices.DeleteFunc(slices.Clone(c.Peers), func(p cluster.Peer) bool {
			return p.Name != m.Host || !slices.Contains(p.Networks, n.VNI)
		})
		if len(peers) == 1 && c.probeTunnel != nil { // Two hosts may have one name.
			return tunnel{n.VNI, peers[0].ID, c.probeTunnel}, peers[0], true
		}
	}
	return t, peer, false
}

// checkTunnel probes the tunnel between both sides, if there is one. A host that has forgotten this one has no tunnel.
func (c *collector) checkTunnel(ctx context.Context) {
	t, peer, ok := c.tunnelBetweenSides()
	if !ok {
		return
	}
	_, remote := c.localAndRemote()
	if slices.ContainsFunc(c.clusterWarnings, func(w cluster.Warning) bool { return w.Forgotten && w.ID == peer.ID }) {
		why := fmt.Sprintf("host %s, which has %s, has forgotten this host", terminal.Word(peer.Name), remote.Name)
		c.blockedTunnel = &cause{health.HostForgotten, terminal.Word(peer.Name), why, cluster.ForgottenRemedy}
		return
	}
	if why, do, blocked := t.diagnose(ctx, t.probe(ctx)); blocked {
		c.blockedTunnel = new(tunnelCause(peer.Name, remote, why, do))
	}
}

// tunnelCause returns the cause for a blocked tunnel to the host of a side.
func tunnelCause(host string, remote Side, reason, remedy string) cause {
	host = terminal.Word(host)
	why := fmt.Sprintf("the tunnel to host %s, which has %s, is blocked; %s", host, remote.Name, reason)
	return cause{health.HostRefused, host, why, remedy}
}
