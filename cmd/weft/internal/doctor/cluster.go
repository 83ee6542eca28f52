package doctor

import (
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/cluster"
)

// checkGossipPorts reports why a host is unreachable.
func checkGossipPorts(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, o := range p.Cluster.Peers {
			for at, err := range p.GossipPorts {
				if at.Addr() != o.VTEP {
					continue
				}
				x := health.PortClosed.Of("host "+o.Name, "%v", err)
				forget := "if it will not return: " + steps.Line("weft", "cluster", "forget", o.Name)
				route := p.peerRoutes[o.VTEP]
				switch {
				case err == nil && slices.ContainsFunc(p.Cluster.Warnings, func(t cluster.Warning) bool { return t.ID == o.ID }):
					continue // the peer runs, and the plugin already reports the cause: a different password
				case err == nil:
					x = health.PortClosed.Of("host "+o.Name, "%s accepts TCP, so UDP is blocked", at).Doing("open UDP %d on both hosts", at.Port())
				case errors.Is(err, syscall.ECONNREFUSED):
					x = x.Doing("start the plugin there: docker plugin enable %s; %s", f.pluginName(p), forget)
				case route.hop.Silent && route.hop.Addr == o.VTEP:
					x = health.PortClosed.Of("host "+o.Name, "%s does not even answer ARP on %s", o.VTEP, route.hop.Link)
					x = x.Doing("check that the host is running and has that address, then the cables, the VLAN and port isolation on the switch; %s", forget)
				default:
					x = x.Doing("check that the host is running, and open TCP and UDP %d on both hosts; %s", at.Port(), forget)
				}
				list = append(list, route.blame(x).About(o.ID))
			}
		}
	}
	return list
}

// checkPathMTU finds peers whose path MTU is too small for full-sized tunnel packets.
func checkPathMTU(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, peer := range p.Cluster.Peers {
			want, over := tunnelPacketSize(p.Host, peer)
			if size := p.Paths[peer.VTEP]; 0 < size && size < want {
				finding := health.PathNarrow.Of("host "+peer.Name, "tunnels send packets of %d bytes, and at most %d arrive at %s", want, size, peer.VTEP)
				list = append(list, finding.Doing("raise the MTU on the path, or create the network again on all hosts with -o mtu=%d", size-over))
			}
		}
	}
	return list
}

// checkClock reports an unsynchronized clock, which matters only in a cluster.
func checkClock(f Facts) []health.Finding {
	for _, p := range f.Plugins {
		if f.Host.ClockFree && len(p.Cluster.Peers) > 0 {
			return []health.Finding{health.ClockFree.Of("", "according to the kernel")}
		}
	}
	return nil
}

// checkSpareKeys reports a password change that is not finished.
func checkSpareKeys(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		if p.Cluster.SpareKeys > 0 {
			list = append(list, health.SpareKeys.Of("", "%d besides the one that it sends with", p.Cluster.SpareKeys))
		}
	}
	return list
}

// tunnelPacketSize returns the size of the largest tunnel packet that this host sends to a peer, or 0 if they share
// no network. over is the encapsulation overhead within that size.
func tunnelPacketSize(h hoststatus.Host, to cluster.Peer) (most, over int) {
	for _, n := range h.Networks {
		if n.VNI == 0 || !slices.Contains(to.Networks, n.VNI) {
			continue
		}
		adds := 50 // VXLAN over IPv4 adds 50 bytes
		switch {
		case n.Options["encrypted"] != "":
			adds = 70 + 80 // the overhead of VXLAN over IPv6, inside WireGuard over IPv6
		case n.Underlay.Is6():
			adds = 70
		}
		if n.MTU+adds > most {
			most, over = n.MTU+adds, adds
		}
	}
	return most, over
}

// peerAddrs returns the tunnel addresses of all reachable hosts with a common network.
func peerAddrs(h hoststatus.Host) (list []netip.Addr) {
	for _, p := range h.Cluster.Peers {
		if p.VTEP.IsValid() && p.Unreachable.IsZero() {
			list = append(list, p.VTEP)
		}
	}
	return list
}

// unreachableGossipAddrs returns the gossip addresses of unreachable hosts, or nil if this host does not gossip.
func (p Plugin) unreachableGossipAddrs() (list []netip.AddrPort) {
	_, noUnderlay := cluster.MissingUnderlay(p.Cluster.Warnings)
	if p.Settings == nil || p.Settings["STORE"] != "" || !p.Cluster.Alone.IsZero() || noUnderlay {
		return nil
	}
	port := uint64(7947)
	if p.ForSwarm() {
		port = 7948
	}
	if n, err := strconv.ParseUint(p.Settings["GOSSIP_PORT"], 10, 16); err == nil {
		port = n
	}
	for _, o := range p.Cluster.Peers {
		if o.VTEP.IsValid() && !o.Unreachable.IsZero() {
			list = append(list, netip.AddrPortFrom(o.VTEP, uint16(port)))
		}
	}
	return list
}
