package egress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/singleflight"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/resolver"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// maxLookups limits a container's concurrent lookups, and maxNames a network's cache.
	maxLookups, maxNames = 50, 4096
	// minTTL is the minimum time for which an answer is cached.
	minTTL = 5 * time.Second
	// addrGrace is how long an address stays allowed after its TTL: clients connect late, and reconnect.
	addrGrace = 10 * time.Minute
)

// network is the state of one network with egress_allow.
type network struct {
	Config
	rec      record.Network
	bridge   string
	allowed  allowlist.List // the entries of all groups; see allowedFor
	log      logrus.FieldLogger
	inflight singleflight.Group
	pending  supervise.Tally[netip.Addr] // the number of running lookups, by container address
	refused  refusals
	files    int // the number of file descriptors of the network's connections; see Config.Enter

	mu      sync.Mutex
	clients map[*client]bool         // the open connections
	names   map[string]answer        // the cache, which all groups share
	slow    map[netip.Addr]time.Time // for each slow address, the time until which it is dialed last
}

// answer is the cached DNS answer for a name.
type answer struct {
	list  []netip.Addr
	until time.Time                // the time at which the addresses in list expire
	known map[netip.Addr]time.Time // the expiry times of the name's current and past addresses, except those allowed only on some ports
}

func newNetwork(c Config, rec record.Network, bridge string) *network {
	return &network{
		Config: c, rec: rec, bridge: bridge, allowed: rec.Options.EgressAllow, log: c.Log.WithField("network", rec.ID),
		clients: map[*client]bool{}, names: map[string]answer{}, slow: map[netip.Addr]time.Time{},
	}
}

// find answers a DNS query. The names of containers come first. Another name gets no address unless it is allowed, and
// IPv6 addresses without a route on the host are omitted. find reports false if the lookup failed, so that the container
// may retry.
func (n *network) find(ctx context.Context, name string, from netip.Addr) ([]netip.Addr, bool) {
	if list, ok := n.Containers.Find(n.rec, name, from); ok {
		return list, true
	}
	if !n.allowed.Knows(name) {
		n.refuse(from, name, "name not allowed")
		return nil, true
	}
	if !n.allowedFor(from).Knows(name) {
		n.refuse(from, name, "name allowed only for other groups")
		return nil, true
	}
	a, err := n.lookup(ctx, name, from)
	return slices.DeleteFunc(slices.Clone(a.list), func(a netip.Addr) bool { return a.Is6() && !hasRoute(ctx, a) }), err == nil
}

// serviceLabels matches what precedes a name in a query for its SRV records (RFC 2782, RFC 6335).
var serviceLabels = lazyregexp.New(`^_[a-z0-9-]{1,15}\._(tcp|udp)\.`)

// hasRecords reports whether a container may have the SRV and TXT records of a name.
func (n *network) hasRecords(name string, from netip.Addr) bool {
	return n.allowedFor(from).Knows(serviceLabels().ReplaceAllString(name, ""))
}

// lookup returns the addresses of an allowed name that containers may reach, some only on certain ports. Concurrent
// callers share one lookup, so ctx must be the network's context and not a connection's.
func (n *network) lookup(ctx context.Context, name string, from netip.Addr) (answer, error) {
	n.mu.Lock()
	a := n.names[name]
	n.mu.Unlock()
	if time.Now().Before(a.until) {
		return a, nil
	}
	got, err, _ := n.inflight.Do(name, func() (any, error) {
		if !n.pending.Begin(from, maxLookups) {
			return nil, errors.New("too many names at once")
		}
		defer n.pending.End(from)
		list, ttl, err := resolver.Lookup(ctx, name)
		if err != nil {
			return nil, err
		}
		var all, some []netip.Addr // the addresses allowed on all of the name's ports, and those allowed only on listed ports
		for _, a := range list {
			switch {
			case n.reachable(ctx, a):
				all = append(all, a)
			case slices.ContainsFunc(n.allowed, func(e allowlist.Entry) bool {
				return e.Port != 0 && (e.Net.Contains(a) || e.Net.Contains(policy.Behind(a)))
			}):
				some = append(some, a)
			default:
				n.refuse(from, name, fmt.Sprintf("leads to %s, which is not on the internet; to allow that, add the address", a))
			}
		}
		return n.cacheAnswer(name, all, some, max(ttl, minTTL)), nil
	})
	if err != nil {
		n.log.WithError(err).Debug("egress_allow: name not found")
		return answer{}, err
	}
	return got.(answer), nil
}

func (n *network) cacheAnswer(name string, all, some []netip.Addr, ttl time.Duration) answer {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if _, ok := n.names[name]; !ok && len(n.names) >= maxNames {
		for other, a := range n.names { // evict random cache entries; a cache miss only costs a lookup
			delete(n.names, other)
			if now.After(a.until) {
				break
			}
			if len(n.names) < maxNames*3/4 {
				break
			}
		}
	}
	a := answer{list: slices.Concat(all, some), until: now.Add(ttl), known: map[netip.Addr]time.Time{}}
	for addr, until := range n.names[name].known {
		if now.Before(until) && len(a.known) < 64 {
			a.known[addr] = until
		}
	}
	for _, addr := range all {
		a.known[addr] = a.until.Add(addrGrace)
	}
	n.names[name] = a
	return a
}
