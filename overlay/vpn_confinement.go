package overlay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/store"
)

// vpnKey is the store key of the vpnPaths.
const vpnKey = "vpn"

// vpnConfinement keeps the tunnels of plain networks inside the VPNs that carry them.
type vpnConfinement struct {
	paths atomic.Pointer[vpnPaths] // never nil; a change replaces the value

	mu     sync.Mutex                          // mu orders changes of paths and guards the fields below; taken before Cluster.mu
	stored string                              // the record in the store; "" if there is none
	routes map[netip.Addr]datapath.MemberRoute // the last route to each member
}

// loadVPNPaths reads the stored paths.
func (c *Cluster) loadVPNPaths(ctx context.Context) error {
	text, err := c.loadRecord(ctx, vpnKey)
	if err != nil {
		return err
	}
	var paths vpnPaths
	if text != "" {
		if err := json.Unmarshal([]byte(text), &paths); err != nil {
			return fmt.Errorf("record %s: %w", vpnKey, err)
		}
	}
	c.vpn.paths.Store(&paths)
	c.vpn.stored, c.vpn.routes = text, map[netip.Addr]datapath.MemberRoute{}
	return nil
}

// setVPNPathsLocked stores the paths, and has the firewall follow them. They apply even if the store fails; vpn.mu is
// held.
func (c *Cluster) setVPNPathsLocked(ctx context.Context, paths vpnPaths) error {
	text := ""
	if len(paths.Links) > 0 {
		value, err := json.Marshal(paths)
		if err != nil {
			return fmt.Errorf("encode %s: %w", vpnKey, err)
		}
		text = string(value)
	}
	var err error
	switch text {
	case c.vpn.stored:
	case "":
		err = c.c.Kept.Delete(ctx, vpnKey)
	default:
		err = c.c.Kept.Set(ctx, vpnKey, []byte(text))
	}
	before := c.vpn.paths.Swap(&paths)
	if before.Addr != paths.Addr || !slices.Equal(before.Links, paths.Links) || !maps.Equal(before.Members, paths.Members) {
		for _, vni := range c.plainVNIs() {
			c.table.MarkDirty(vni)
		}
	}
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("record the paths through the VPN: %w", err)
	}
	c.vpn.stored = text
	return nil
}

// forgetVPNPaths forgets the paths to the members of a cluster that this host has left.
func (c *Cluster) forgetVPNPaths(ctx context.Context) error {
	c.vpn.mu.Lock()
	defer c.vpn.mu.Unlock()
	clear(c.vpn.routes)
	return c.setVPNPathsLocked(ctx, vpnPaths{})
}

// learnVPNPaths notes the underlay in use, all that exist, and the routes to the members of all plain networks.
func (c *Cluster) learnVPNPaths(ctx context.Context, u datapath.Underlay, all []datapath.Underlay) error {
	if c.c.Routes == nil {
		return nil
	}
	setting := c.namedUnderlay()
	var peers []netip.Addr
	if setting == "" { // The peers show that a VPN connects the hosts, before these share a network.
		peers = c.peerAddrs(ctx)
	}
	c.vpn.mu.Lock()
	defer c.vpn.mu.Unlock()
	members := c.plainMembers()
	routes, vpns, err := c.c.Routes(ctx, u.Addr, slices.Concat(members, peers))
	if err != nil {
		return fmt.Errorf("look for VPNs: %w", err)
	}
	paths := c.vpn.paths.Load().clone()
	if paths.Setting != setting {
		paths = vpnPaths{Setting: setting}.clone()
	}
	for member, route := range routes { // The members come first, because their routes show a VPN that has a new name.
		paths.learnMember(member, route, u, vpns)
	}
	if setting == "" {
		for member, route := range routes {
			choseUnderlay := len(peers) > 0 && member == peers[0] && route.Subnet.Contains(u.Addr)
			if paths.releaseOnLAN(member, route, vpns) && choseUnderlay {
				paths.Addr = netip.Addr{} // That peer may still advertise its address in the VPN, so one host has to return first.
			}
		}
		paths.learnDetectedUnderlay(u, vpns)
	} else {
		paths.learnNamedUnderlays(u.Addr, all, vpns)
	}
	for member, route := range routes {
		paths.learnMember(member, route, u, vpns)
	}
	clear(c.vpn.routes)
	for _, member := range members {
		c.vpn.routes[member] = routes[member]
	}
	if len(paths.Members) > cluster.MostHosts {
		maps.DeleteFunc(paths.Members, func(a netip.Addr, _ bool) bool { return !slices.Contains(members, a) })
	}
	return c.setVPNPathsLocked(ctx, paths)
}

// learnNewMembers notes the routes to the members that a network has gained, before its tunnel leads to them.
func (c *Cluster) learnNewMembers(ctx context.Context, vni uint32) error {
	if c.c.Routes == nil || !slices.Contains(c.plainVNIs(), vni) {
		return nil
	}
	c.vpn.mu.Lock()
	defer c.vpn.mu.Unlock()
	members := slices.DeleteFunc(slices.Clone(c.table.View(vni).VTEPs), func(a netip.Addr) bool {
		_, known := c.vpn.routes[a]
		return known
	})
	c.mu.Lock()
	u := c.activeUnderlay
	c.mu.Unlock()
	if len(members) == 0 || !u.Addr.IsValid() { // Once there is an underlay, learnVPNPaths looks at all members.
		return nil
	}
	routes, vpns, err := c.c.Routes(ctx, u.Addr, members)
	if err != nil {
		return fmt.Errorf("look for VPNs: %w", err)
	}
	paths := c.vpn.paths.Load().clone()
	for member, route := range routes {
		paths.learnMember(member, route, u, vpns)
		c.vpn.routes[member] = route
	}
	return c.setVPNPathsLocked(ctx, paths)
}

// plainVNIs returns the VNIs of this host's unencrypted networks.
func (c *Cluster) plainVNIs() (list []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for vni, n := range c.networks {
		if n.rec.Options.Encrypted == "" {
			list = append(list, vni)
		}
	}
	return list
}

// plainMembers returns the tunnel addresses of the other hosts of all unencrypted networks.
func (c *Cluster) plainMembers() (list []netip.Addr) {
	for _, vni := range c.plainVNIs() {
		list = append(list, c.table.View(vni).VTEPs...)
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// plainTunnelAddr returns this host's address of unencrypted tunnels. It stays in their VPN if the underlay leaves that,
// so that the other hosts send nothing past the VPN either.
func (c *Cluster) plainTunnelAddr(underlay netip.Addr) netip.Addr {
	return cmp.Or(c.vpn.paths.Load().Addr, underlay)
}

// vpnElements returns the firewall's elements that keep a network's tunnels to its members inside the VPN.
func (c *Cluster) vpnElements(n record.Network, members []netip.Addr) []datapath.Element {
	if n.Options.Encrypted != "" {
		return nil
	}
	return c.vpn.paths.Load().elements(members, n.Port)
}

// setVPNWarning records why the firewall drops tunnel packets that would bypass the VPN, or "" if it drops none.
func (c *Cluster) setVPNWarning(message string) {
	t := warningOfUnderlay(message)
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.Reason == c.vpnWarning.Reason {
		return
	}
	c.vpnWarning = t
	if message != "" {
		c.c.Log.Warn("overlay networks: " + message)
	}
}

// describeBlockedRoute describes the first route to a member that bypasses the VPN, with a remedy, or returns "".
func (c *Cluster) describeBlockedRoute(u datapath.Underlay) string {
	c.vpn.mu.Lock()
	defer c.vpn.mu.Unlock()
	paths := c.vpn.paths.Load()
	describe := func(fault, setting string) string {
		return fmt.Sprintf("%s instead of %s, so unencrypted networks send nothing there; %s",
			fault, strings.Join(paths.Links, " or "), remedy.StartVPN("run `weft set UNDERLAY="+setting+"`"))
	}
	if len(c.plainVNIs()) > 0 && c.plainTunnelAddr(u.Addr) != u.Addr {
		return describe("the route to the other hosts leads through "+u.Link, u.Link)
	}
	for _, member := range slices.SortedFunc(maps.Keys(c.vpn.routes), netip.Addr.Compare) {
		route := c.vpn.routes[member]
		if !paths.blocks(member, route) {
			continue
		}
		setting := route.Links[0]
		switch {
		case paths.Addr.IsValid(): // The VPN is up, and other members may need it.
			setting = u.Link + "," + setting
		case setting == paths.Setting: // Only another value makes this host forget the paths.
			setting = u.Addr.String()
		}
		return describe(fmt.Sprintf("the route to %s leads through %s", member, route.Links[0]), setting)
	}
	return ""
}
