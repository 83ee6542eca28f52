package overlay

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay/internal/paths"
)

// checkInterval is the time between two checks of the encrypted paths, and of the IPsec keys, while all is well.
const checkInterval = 5 * time.Second

// checkPaths selects the paths of encrypted packets, and advertises the result.
func (c *Cluster) checkPaths(ctx context.Context) {
	hosts := c.table.WireGuardPeers()
	self, now := c.key.Public(), time.Now()
	states, err := c.c.Sealer.WireGuardPeers()
	if err != nil {
		c.c.Log.WithError(err).Debug("read the state of encrypted tunnels")
		return
	}
	c.mu.Lock()
	underlays := c.subnets()
	c.mu.Unlock()
	reach := c.reach()
	roundTrip := func(host string) time.Duration { return reach[host].RoundTrip }
	c.probePaths(c.ways.Look(self.Short(), hosts, states, underlays, now))
	sourceAddr := func(a netip.Addr) netip.Addr {
		u, err := c.c.Network.Underlay(ctx, "", a)
		if err != nil || u.Addr.Is4() != a.Is4() {
			return a // without a source address, return the destination, so that the firewall rule never matches
		}
		return u.Addr
	}
	host := paths.Host{Facing: sourceAddr, Forwards: c.forwards, RoundTrip: roundTrip}
	advertisementChanged, firewallChanged := c.ways.Relay(self, hosts, paths.FirstPort(c.c.WireGuardPort), host, now)
	if !advertisementChanged && !firewallChanged {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for vni, n := range c.networks {
		if n.rec.Options.Encrypted != record.EncryptWireGuard {
			continue
		}
		if firewallChanged {
			c.table.MarkDirty(vni)
		}
		if advertisementChanged {
			c.advertise(n)
		}
	}
}

const (
	// probeBurst is how many empty packets probe a path each time, and probeSpacing the time between them.
	probeBurst   = 10
	probeSpacing = 10 * time.Millisecond
)

// probePaths sends a burst of empty packets to the given hosts. One packet is not enough: under steady traffic, the
// next packet on the old path makes the other host roam back. During a burst, the other host sends enough on the new
// path for this host to roam too.
func (c *Cluster) probePaths(hosts []datapath.WireGuardPeer) {
	for n := 0; n < probeBurst && len(hosts) > 0; n++ {
		if n > 0 {
			time.Sleep(probeSpacing) //nolint:forbidigo // the whole burst takes a tenth of a second
		}
		if err := c.c.Sealer.SendKeepalives(hosts); err != nil {
			c.c.Log.WithError(err).Debug("probe the paths to other hosts")
			return
		}
	}
}

// forwards reports whether the kernel forwards packets of a family, which relaying needs. Docker enables that for
// IPv4, possibly after weft has started, but not for IPv6.
func (c *Cluster) forwards(v6 bool) bool {
	on := c.c.Network.Forwards(v6)
	if v6 && !on {
		c.noRelayWarning.Do(func() {
			c.c.Log.Warn("this host relays no encrypted packets for others, which would need it: net.ipv6.conf.all.forwarding is 0")
		})
	}
	return on
}

// watchWireGuardPaths checks the paths every second while a path may change. Otherwise it checks every checkInterval,
// and when an advertisement changes.
func (c *Cluster) watchWireGuardPaths(ctx context.Context) error {
	for {
		pause := checkInterval
		if c.has(record.EncryptWireGuard) {
			c.checkPaths(ctx)
			if c.ways.Busy(time.Now()) {
				pause = time.Second
			}
		} else {
			c.ways.Forget()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.pathsChanged:
		case <-time.After(pause):
		}
	}
}

// addRelayState adds the firewall elements for relaying to a network's state. All WireGuard networks share them.
func (c *Cluster) addRelayState(n record.Network, s *datapath.State) {
	if n.Options.Encrypted != record.EncryptWireGuard {
		return
	}
	if !c.ways.Known() { // the previous process's relays are still needed
		c.checkPaths(context.Background()) //nolint:forbidigo // the driver calls Remote without a context, before any loop runs
	}
	s.Add(c.ways.Last().State)
}
