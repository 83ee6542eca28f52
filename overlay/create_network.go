package overlay

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// Admit completes a new network with its underlay, port, VNI, encryption, MTU and policy. It returns an error if the
// network conflicts with that of another host.
func (c *Cluster) Admit(ctx context.Context, n *record.Network) error {
	if c.transportUsesKey() {
		// A swarm creates its networks again at each boot, and its leader has checked them.
		if err := c.awaitKey(ctx); err != nil && !swarm.IsNetwork(n.ID) {
			return fmt.Errorf("mode overlay: %w", err)
		}
	}
	if n.Options.Join != "" {
		if err := c.mergeJoinOption(ctx, n.Options.Join); err != nil {
			return err
		}
	}
	up, all, _, err := c.underlays(ctx)
	if err != nil {
		return fmt.Errorf("mode overlay: find the underlay: %w", err)
	}
	u := up[0]
	if err := c.learnVPNPaths(ctx, u, all); err != nil {
		return fmt.Errorf("mode overlay: %w", err)
	}
	n.Underlay, n.Port, n.VNI = c.plainTunnelAddr(u.Addr), cmp.Or(n.Options.Port, uint16(Port)), n.Options.VNI
	if err := c.checkPort(*n); err != nil {
		return err
	}
	byDefault := c.c.Encrypt
	if swarm.IsNetwork(n.ID) { // the swarm leader has already applied its default
		byDefault = ""
	}
	n.Options.Encrypted = n.Options.Encrypted.Or(byDefault)
	if n.Options.Encrypted != "" {
		if err := c.admitEncrypted(ctx, n, u); err != nil {
			return fmt.Errorf("option encrypted: %w", err)
		}
	}
	var others []cluster.Advertisement
	if n.VNI != 0 {
		others = c.queryHosts(ctx, n.VNI)
	} else {
		n.VNI, err = c.chooseVNI(ctx)
		if err != nil {
			return err
		}
		if err := checkSpaceNeedsVNI(*n); err != nil {
			return err
		}
	}
	most := tunnelmon.MaxMTU(*n, u)
	n.MTU = n.Options.MTU
	if n.MTU == 0 {
		n.MTU = most
		if l := c.tunnels.Limit(record.Network{Options: n.Options}, u, time.Now()); len(others) == 0 && n.Bears(l.NetworkMTU) {
			n.MTU = l.NetworkMTU
		}
		for _, p := range others {
			if p.MTU >= cluster.LeastFollowed {
				n.MTU = min(n.MTU, p.MTU)
			}
		}
	}
	if n.MTU > most {
		return fmt.Errorf("mtu %d does not fit: %s carries %d and the tunnel adds %d: at most %d", n.MTU, u.Link, u.MTU, u.MTU-most, most)
	}
	mine, reach := (&network{rec: *n}).advertisement(false), c.reach()
	c.mu.Lock()
	mine.Encryption = c.advertisedKeys(*n)
	c.mu.Unlock()
	for _, p := range others {
		if p.Host == c.c.Host || p.Gone {
			continue
		}
		if err := mine.Fits(p); err != nil {
			return fmt.Errorf("VNI %d: host %s has it with %w: make it alike on both, or give another vni", n.VNI, p.Name, err)
		}
		if n.Options.Encrypted != record.EncryptWireGuard && reach[p.Host].NAT != nil {
			return fmt.Errorf("VNI %d: host %s has it too, and %s: %s, or give another vni", n.VNI, p.Name, tunnelmon.NATReason, tunnelmon.NATRemedy)
		}
		if differs := mine.Apart(p); differs != "" {
			return fmt.Errorf("VNI %d: host %s has it %s; set the same --ipam-driver and --ipam-opt on both, or give another vni", n.VNI, p.Name, differs)
		}
	}
	return c.admitPolicy(n, c.withSavedPolicies(ctx, *n, others))
}

// queryHosts queries the other hosts for their advertisements of a network. It logs errors and returns the responses so
// far.
func (c *Cluster) queryHosts(ctx context.Context, vni uint32) []cluster.Advertisement {
	transport := c.running(ctx)
	if transport == nil {
		c.c.Log.WithField("vni", vni).Warn("no other host can be queried about the network: " +
			"it is on this host alone until another host is reachable; see weft cluster join --help")
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	advertisements, err := transport.Ask(ctx, vni)
	if err != nil {
		// A host that does not respond is no reason to reject the network: any conflict is reported once the host is
		// reachable.
		c.c.Log.WithField("vni", vni).WithError(err).Warn("query other hosts about the network: not all responded")
	}
	return advertisements
}

// running returns the current transport, or nil. It waits briefly if a transport is configured but has not started yet.
func (c *Cluster) running(ctx context.Context) Transport {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for range 25 {
		c.mu.Lock()
		transport, ready := c.transport, c.c.Ready(c.join)
		c.mu.Unlock()
		if transport != nil || !ready {
			return transport
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
	return nil
}
