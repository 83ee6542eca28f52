package overlay

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// underlayInterval is the time between two checks of the underlay while nothing changes.
	underlayInterval = 30 * time.Second
	// settleTime is the delay between a link change and the underlay check, because a replaced address is absent for a
	// moment.
	settleTime = time.Second
	// retryTime is the wait after a failed underlay check or name lookup.
	retryTime = 5 * time.Second
	// steadyTime is how long a recovered underlay must be up before it replaces the underlay in use. A switch port may
	// not forward for 30 s (IEEE 802.1D), and a bad cable flaps.
	steadyTime = 30 * time.Second
	// lookupAge is how long the resolved addresses of a peer's name are cached.
	lookupAge = time.Minute
)

// currentUnderlay returns the underlay on which other hosts reach this one.
func (c *Cluster) currentUnderlay(ctx context.Context) (datapath.Underlay, error) {
	list, _, _, err := c.underlays(ctx)
	if err != nil {
		return datapath.Underlay{}, err
	}
	return list[0], nil
}

// namedUnderlay returns the setting UNDERLAY, else the swarm's data address, else "".
func (c *Cluster) namedUnderlay() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.c.Underlay == "" && c.self.IsValid() {
		return c.self.String()
	}
	return c.c.Underlay
}

// addrsOf returns this host's addresses on some underlays.
func addrsOf(list []datapath.Underlay) (addrs []netip.Addr) {
	for _, u := range list {
		addrs = append(addrs, u.Addr)
	}
	return addrs
}

// underlays returns the configured underlays that are up, in order of preference; all that exist; and an error for each
// underlay that is down or missing. If no underlay is named, it uses the route to the peers.
func (c *Cluster) underlays(ctx context.Context) (list, there []datapath.Underlay, downUnderlays []error, err error) {
	want := c.namedUnderlay()
	names := strings.Split(want, ",")
	if len(names) == 1 {
		var peers []netip.Addr
		if want == "" {
			peers = c.peerAddrs(ctx)
		}
		u, err := c.c.Network.Underlay(ctx, want, peers...)
		return []datapath.Underlay{u}, []datapath.Underlay{u}, nil, err
	}
	var dead []datapath.Underlay
	up := map[string]datapath.Underlay{}
	for _, name := range names {
		u, err := c.c.Network.Underlay(ctx, name)
		switch {
		case err != nil:
			downUnderlays = append(downUnderlays, err)
		case u.Dead:
			dead, downUnderlays = append(dead, u), append(downUnderlays, fmt.Errorf("setting UNDERLAY: interface %s has no carrier; "+
				"check its cable, or start its VPN", u.Link))
		default:
			up[name] = u
		}
		if err == nil {
			there = append(there, u)
		}
	}
	steady := c.steady(up, time.Now())
	for _, name := range names {
		if u, ok := up[name]; ok && steady[name] {
			list = append(list, u)
		}
	}
	switch {
	case len(list) > 0:
	case len(dead) > 0: // keep the address of an underlay without carrier until another underlay is up
		list = dead[:1]
	default:
		return nil, nil, nil, downUnderlays[0]
	}
	// The networks' MTU must fit into every underlay, including those that are down now.
	for _, u := range there {
		if u.MTU < list[0].MTU {
			list[0].MTU, list[0].Link = u.MTU, u.Link
		}
	}
	return list, there, downUnderlays, nil
}

// steady returns the names of the underlays that have been up for steadyTime, or since the start. If there is no such
// underlay, it returns all that are up and counts them as steady from now on.
func (c *Cluster) steady(up map[string]datapath.Underlay, now time.Time) map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	since, all, list := map[string]time.Time{}, map[string]bool{}, map[string]bool{}
	for name := range up {
		t, ok := c.up[name]
		if !ok && c.up != nil {
			t = now
		}
		since[name], all[name] = t, true
		if now.Sub(t) >= steadyTime {
			list[name] = true
		}
	}
	c.up = since
	if len(list) == 0 {
		for name := range all {
			since[name] = time.Time{}
		}
		return all
	}
	return list
}

// peerAddrs returns the addresses of the configured peers, in their order. If the lookup of a name fails, it keeps the
// name's previous addresses.
func (c *Cluster) peerAddrs(ctx context.Context) (list []netip.Addr) {
	c.resolving.Lock()
	defer c.resolving.Unlock()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for _, text := range c.c.Join.Peers {
		host := text
		if h, _, err := net.SplitHostPort(text); err == nil {
			host = h
		}
		if a, err := netip.ParseAddr(host); err == nil {
			list = append(list, a.Unmap())
			continue
		}
		if found := c.resolved[host]; time.Since(found.at) > lookupAge {
			if addrs, err := c.lookupIP(ctx, "ip", host); err == nil {
				c.resolved[host] = lookup{addrs: addrs, at: time.Now()}
			} else { // retry a failed lookup after retryTime, not on the next call
				c.resolved[host] = lookup{addrs: found.addrs, at: time.Now().Add(retryTime - lookupAge)}
			}
		}
		for _, a := range c.resolved[host].addrs {
			list = append(list, a.Unmap())
		}
	}
	return list
}

// lookup is the result of looking up a peer's name.
type lookup struct {
	addrs []netip.Addr
	at    time.Time
}

// watchUnderlay moves all tunnels when the host's address changes, as it may with DHCP. It checks when links or
// addresses change, and then again with a backoff: routes appear after their addresses, and Config.Moved does not
// report them.
func (c *Cluster) watchUnderlay(ctx context.Context, f follower) error {
	for pause := c.underlayInterval; ; {
		if !c.checkUnderlay(ctx, f) {
			pause = min(pause, retryTime)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.underlayWanted:
		case <-time.After(pause):
			pause = min(2*pause, c.underlayInterval)
		case <-c.c.Moved:
			pause = settleTime
			if !supervise.Sleep(ctx, settleTime) {
				return nil
			}
		}
	}
}

// checkUnderlay moves all tunnels to the current address of the host. It reports whether
// nothing is left to do.
func (c *Cluster) checkUnderlay(ctx context.Context, f follower) bool {
	c.mu.Lock()
	before, plainBefore := c.underlay, c.plainAddr
	underlayWanted := len(c.networks) > 0 || c.c.Ready(c.join)
	c.mu.Unlock()
	if !underlayWanted { // most hosts are in no cluster, and some have no default route
		c.setUnderlayWarning("")
		c.setVPNWarning("")
		return true
	}
	list, all, downUnderlays, err := c.underlays(ctx)
	if err != nil {
		if ctx.Err() == nil && c.setUnderlayWarning(err.Error()) {
			c.c.Log.WithError(err).Warn("overlay networks: find the underlay")
		}
		return false
	}
	u := list[0]
	c.setUnderlayWarning("")
	c.setDownUnderlays(downUnderlays)
	c.fitUnderlay(ctx, f, u, time.Now())
	c.table.SetAddrs(addrsOf(all))
	c.mu.Lock()
	others := !slices.Equal(list, c.upUnderlays)
	c.activeUnderlay, c.upUnderlays = u, list
	if others {
		for _, n := range c.networks { // encrypted tunnels keep their addresses, but their endpoints change
			c.advertise(n)
		}
		for _, n := range c.routed {
			c.advertiseRouted(n.advertisement)
		}
		c.table.SetUnderlays(c.subnets())
	}
	c.mu.Unlock()
	c.syncEncryption(ctx)
	if others {
		supervise.Wake(c.pathsChanged) // the paths depend on the underlays
	}
	vpnErr := c.learnVPNPaths(ctx, u, all)
	if vpnErr != nil && ctx.Err() == nil && c.logLimit.Allows(c.c.Log) {
		c.c.Log.WithError(vpnErr).Warn("overlay networks: keep unencrypted networks inside their VPN")
	}
	blocked := c.describeBlockedRoute(u)
	c.setVPNWarning(blocked)
	settled := vpnErr == nil && blocked == "" // Nothing reports that a route has returned.
	plain := c.plainTunnelAddr(u.Addr)
	if u.Addr == before && plain == plainBefore {
		return settled
	}
	if before.IsValid() && u.Addr != before {
		c.c.Log.Warnf("overlay networks: the underlay moved from %s to %s", before, u.Addr)
	}
	if err := f.MoveUnderlay(ctx, func(n record.Network) netip.Addr { return c.tunnelAddr(n, u.Addr) }); err != nil {
		c.c.Log.WithError(err).Warn("overlay networks: move to another underlay")
		return false
	}
	c.mu.Lock()
	c.underlay, c.plainAddr = u.Addr, plain
	c.mu.Unlock()
	supervise.Wake(c.wake)
	return settled
}

// setDownUnderlays records which configured underlays are down or missing while another underlay is in use.
func (c *Cluster) setDownUnderlays(downUnderlays []error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.downUnderlays
	c.downUnderlays = nil
	for _, err := range downUnderlays {
		t := warningOfUnderlay(err.Error())
		if i := slices.IndexFunc(before, func(o cluster.Warning) bool { return o.Reason == t.Reason }); i >= 0 {
			t.Since = before[i].Since
		} else {
			c.c.Log.WithError(err).Warn("overlay networks: an underlay is down or missing")
		}
		c.downUnderlays = append(c.downUnderlays, t)
	}
}

// setUnderlayWarning records why this host has no underlay, or "" if it has one, and reports whether that changed.
func (c *Cluster) setUnderlayWarning(message string) bool {
	t := warningOfUnderlay(message)
	t.NoUnderlay = true
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := c.underlayWarning.Reason != t.Reason
	if !changed {
		t.Since = c.underlayWarning.Since
	}
	c.underlayWarning = t
	return changed
}

// warningOfUnderlay turns the message of an underlay's error, which ends with its remedy, into a warning.
func warningOfUnderlay(message string) cluster.Warning {
	reason, remedy, _ := strings.Cut(message, "; ")
	return cluster.Warning{Peer: "this host", Reason: reason, Remedy: remedy, Since: time.Now().UTC()}
}
