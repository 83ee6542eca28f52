package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// ErrReachable is why Forget refuses to remove a member.
var ErrReachable = errors.New("it is reachable from this host")

// knownHost is the name and the addresses of a host that is or was a member.
type knownHost struct {
	name  string
	addrs []netip.Addr
}

// knownHosts returns the hosts of the Table and the saved peers, by ID; mu is held.
func (g *Gossip) knownHosts() map[string]knownHost {
	hosts := map[string]knownHost{}
	for id, k := range g.former {
		hosts[id] = knownHost{k.Name, append([]netip.Addr{k.Addr.Addr()}, k.Also...)}
	}
	for _, p := range g.table.Peers() {
		h := hosts[p.ID]
		h.name = p.Name
		if p.VTEP.IsValid() {
			h.addrs = append(h.addrs, p.VTEP)
		}
		hosts[p.ID] = h
	}
	return hosts
}

// Forget removes a host that will not return, given its name, ID or address, or a seed. This host then no longer reports
// it as missing, and outside a swarm keeps it out until it calls [Gossip.Rejoin]. Forget returns the host's name, or its
// ID if another host has that name too. It returns "" for a seed at which no host is known.
func (g *Gossip) Forget(ctx context.Context, host string) (name string, err error) {
	gone, err := g.forgettable(host)
	if err != nil {
		return "", err
	}
	if err := g.keepOut(ctx, gone); err != nil {
		return "", fmt.Errorf("forget %s: %w", host, err)
	}
	g.mu.Lock()
	g.retireSeeds(func(s *seed) bool { return s.isCalled(host) })
	for id, h := range gone {
		name = h.name
		if g.nameRemains(name, gone) {
			name = id
		}
	}
	g.mu.Unlock()
	return name, g.remove(ctx, slices.Collect(maps.Keys(gone))...)
}

// ForgetSaved is [Gossip.Forget] for a host on which no transport runs. It needs c.Store, and ignores c.Bind.
func ForgetSaved(ctx context.Context, c Config, host string) (name string, err error) {
	c.Bind = netip.IPv6Loopback()
	g, err := New(c)
	if err != nil {
		return "", err
	}
	if err := g.loadPeers(ctx); err != nil {
		return "", fmt.Errorf("read former peers: %w", err)
	}
	if err := g.loadForgotten(ctx); err != nil {
		return "", err
	}
	return g.Forget(ctx, host)
}

// keepOut records hosts as forgotten, unless one of them has become a member meanwhile.
func (g *Gossip) keepOut(ctx context.Context, gone map[string]knownHost) error {
	if g.swarm {
		return nil
	}
	g.saving.Lock()
	defer g.saving.Unlock()
	g.mu.Lock()
	ids := slices.Collect(maps.Keys(gone))
	if slices.ContainsFunc(ids, g.isMember) {
		g.mu.Unlock()
		return ErrReachable
	}
	for _, id := range ids {
		g.keepOutLocked(id)
	}
	g.mu.Unlock()
	return g.saveForgottenLocked(ctx)
}

// nameRemains reports whether a host that is not among the gone ones has a name; mu is held.
func (g *Gossip) nameRemains(name string, gone map[string]knownHost) bool {
	for id, h := range g.knownHosts() {
		if _, isGone := gone[id]; !isGone && h.name == name {
			return true
		}
	}
	return name == g.name
}

// forgettable returns the absent hosts that match, by ID. A member may match too, if it has replaced the absent host.
// It is an error if only members match, or neither a host nor a seed.
func (g *Gossip) forgettable(host string) (map[string]knownHost, error) {
	_, missing, _ := g.Hosts()
	addr, _ := netip.ParseAddr(host) // a name yields the zero Addr, which no host has
	g.mu.Lock()
	defer g.mu.Unlock()
	var atSeeds []string
	for _, s := range g.seeds {
		if s.isCalled(host) {
			atSeeds = append(atSeeds, g.hostOf(s))
		}
	}
	gone, reachable := map[string]knownHost{}, false
	for id, h := range g.knownHosts() {
		switch {
		case host != id && host != h.name && !slices.Contains(h.addrs, addr) && !slices.Contains(atSeeds, id):
		case g.isMember(id):
			reachable = true
		default:
			gone[id] = h
		}
	}
	switch {
	case len(gone) > 0:
	case reachable:
		return nil, fmt.Errorf("forget %s: %w", host, ErrReachable)
	case len(atSeeds) == 0 && (host == g.name || host == g.id || addr == g.bind.Addr()):
		return nil, fmt.Errorf("forget %s: that is this host; run the command on the others once this host is off", host)
	case len(atSeeds) == 0:
		return nil, fmt.Errorf("forget %s: no such host, or it is forgotten already; those that are missing: %s", host, cmp.Or(strings.Join(missing, ", "), "none"))
	}
	return gone, nil
}

// remove retires the seeds of hosts, deletes their records, and drops those that are not members.
func (g *Gossip) remove(ctx context.Context, ids ...string) error {
	g.saving.Lock()
	defer g.saving.Unlock()
	g.mu.Lock()
	known := g.knownHosts()
	for _, id := range ids {
		isHost := func(a netip.AddrPort) bool { return slices.Contains(known[id].addrs, a.Addr()) }
		g.retireSeeds(func(s *seed) bool { return s.host == known[id].name || slices.ContainsFunc(s.addrs, isHost) })
	}
	g.mu.Unlock()
	if err := g.saveSeeds(ctx); err != nil {
		return err
	}
	for _, id := range ids {
		g.forget(ctx, id)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, id := range ids {
		delete(g.former, id) // if the host has rejoined meanwhile, saveMembers saves it again
		if !g.isMember(id) {
			g.drop(id)
		}
	}
	for _, s := range g.seeds {
		if g.isVacant(s) {
			g.dropSeedWarning(s)
		}
	}
	return nil
}

// drop removes a host that is not a member from memory, with its advertisements; mu is held.
func (g *Gossip) drop(id string) {
	delete(g.peers, id)
	g.table.Unreachable(id)
	g.table.Forget(id)
}
