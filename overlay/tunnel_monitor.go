package overlay

import (
	"context"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// newMonitor returns the monitor of the cluster's tunnels, which sends a heartbeat at each interval.
func (c *Cluster) newMonitor(interval time.Duration) *tunnelmon.Monitor {
	return tunnelmon.New(tunnelmon.Config{
		Self:     c.c.Host,
		Interval: interval,
		Network:  c.c.Network,
		Peers:    c.table.Peers,
		Reach:    c.reach,
		Networks: c.networkRecords,
		Device:   func(n record.Network) string { return c.backend.Network(n).VXLANs[0].Name },
		Underlay: c.underlayInUse,
		Log:      c.c.Log,
		LogLimit: &c.logLimit,
	})
}

// ProbeTunnel sends one probe through a network's tunnel to the host with an ID.
func (c *Cluster) ProbeTunnel(ctx context.Context, vni uint32, host string) cluster.TunnelProbe {
	n, ok := c.networkRecords()[vni]
	if !ok {
		return cluster.TunnelProbe{}
	}
	result := c.tunnels.Probe(ctx, host, n.Options.Encrypted)
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.underlayWarning // As in the status, a fault of this host comes first.
	if own.Reason == "" && n.Options.Encrypted == "" {
		own = c.vpnWarning
	}
	if result.Lost() && own.Reason != "" {
		result.Reason, result.Remedy, result.Port = own.Reason, own.Remedy, 0
	}
	return result
}

// networkRecords returns the records of this host's overlay networks, by VNI.
func (c *Cluster) networkRecords() map[uint32]record.Network {
	c.mu.Lock()
	defer c.mu.Unlock()
	records := make(map[uint32]record.Network, len(c.networks))
	for vni, n := range c.networks {
		records[vni] = n.rec
	}
	return records
}

// underlayInUse returns the underlay that carries the tunnels, or the zero value if there is none yet.
func (c *Cluster) underlayInUse() datapath.Underlay {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.activeUnderlay
}
