package doctor

import (
	"errors"
	"slices"
	"syscall"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/health"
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
				switch {
				case err == nil && slices.ContainsFunc(p.Cluster.Troubles, func(t cluster.Trouble) bool { return t.ID == o.ID }):
					continue // it runs, and the plugin knows what is wrong: another password
				case err == nil:
					x = health.PortClosed.Of("host "+o.Name, "%s accepts TCP, so UDP is blocked", at).Doing("open UDP %d on both hosts", at.Port())
				case errors.Is(err, syscall.ECONNREFUSED):
					x = x.Doing("start the plugin there: docker plugin enable weft")
				default:
					x = x.Doing("check that the host is running, and open TCP and UDP %d on both hosts", at.Port())
				}
				list = append(list, x.About(o.ID))
			}
		}
	}
	return list
}

// checkPathMTU finds hosts that full packets do not reach.
func checkPathMTU(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, peer := range p.Cluster.Peers {
			want, over := tunnelPacketSize(p.Host, peer)
			if size := p.Paths[peer.VTEP]; 0 < size && size < want {
				list = append(list, health.PathNarrow.Of("host "+peer.Name, "tunnels send packets of %d bytes, and at most %d arrive at %s", want, size, peer.VTEP).
					Doing("raise the MTU on the path, or create the network again on all hosts with -o mtu=%d", size-over))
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
