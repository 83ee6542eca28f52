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
	"github.com/weftnet/weft/internal/resolver"
)

const (
	// lookups is how many names are looked up at once for a container, and mostNames how many a network remembers.
	lookups, mostNames = 50, 4096
	// shortest is the least time for which an answer is used.
	shortest = 5 * time.Second
	// stays is for how long after that an address is the name's: clients connect later than they ask, and again.
	stays = 10 * time.Minute
)

// network is one that has egress_allow.
type network struct {
	Config
	rec     record.Network
	bridge  string
	allowed allowlist.List
	log     logrus.FieldLogger
	asking  singleflight.Group
	refused refusals
	files   int // of connections; see Config.Enter

	mu    sync.Mutex
	names map[string]answer
	slow  map[netip.Addr]time.Time // addresses that another one of the name overtook, and until when they are tried last
	waits map[netip.Addr]int       // names that are looked up, by container
}

// answer has the addresses of a name.
type answer struct {
	list  []netip.Addr
	until time.Time                // list is used
	known map[netip.Addr]time.Time // until when each is the name's, also those that are no longer in list, but none that is only listed with a port
}

func newNetwork(c Config, rec record.Network, bridge string) *network {
	return &network{
		Config: c, rec: rec, bridge: bridge, allowed: rec.Options.EgressAllow, log: c.Log.WithField("network", rec.ID),
		names: map[string]answer{}, slow: map[netip.Addr]time.Time{}, waits: map[netip.Addr]int{},
	}
}

// find answers a DNS question. Names that are not allowed have no address, and none has IPv6 ones to which the host has no
// route. If nobody knows, the container may ask again.
func (n *network) find(ctx context.Context, name string, from netip.Addr) ([]netip.Addr, bool) {
	if !n.allowed.Knows(name) {
		n.refuse(from, name, "name not allowed")
		return nil, true
	}
	a, err := n.lookup(ctx, name, from)
	return slices.DeleteFunc(slices.Clone(a.list), func(a netip.Addr) bool { return a.Is6() && !routed(ctx, a) }), err == nil
}

// lookup returns the addresses of an allowed name that containers may reach, perhaps at some ports only. Others may wait for
// the same name, so ctx is that of the network's service.
func (n *network) lookup(ctx context.Context, name string, from netip.Addr) (answer, error) {
	n.mu.Lock()
	a := n.names[name]
	n.mu.Unlock()
	if time.Now().Before(a.until) {
		return a, nil
	}
	got, err, _ := n.asking.Do(name, func() (any, error) {
		if !n.begin(from) {
			return nil, errors.New("too many names at once")
		}
		defer n.end(from)
		list, ttl, err := resolver.Lookup(ctx, name)
		if err != nil {
			return nil, err
		}
		var all, some []netip.Addr // allowed at all ports of the name, and at some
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
		return n.remember(name, all, some, max(ttl, shortest)), nil
	})
	if err != nil {
		n.log.WithError(err).Debug("egress_allow: name not found")
		return answer{}, err
	}
	return got.(answer), nil
}

// begin reports whether another name may be looked up for a container. Then end has to follow.
func (n *network) begin(from netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.waits[from] >= lookups {
		return false
	}
	n.waits[from]++
	return true
}

func (n *network) end(from netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.waits[from]--; n.waits[from] == 0 {
		delete(n.waits, from)
	}
}

// reachable reports whether an allowed name may lead to an address. Who owns the name also chooses its address, and must not
// choose one of the LAN, unless its subnet is listed, or of this host, unless that address is listed alone.
func (n *network) reachable(ctx context.Context, a netip.Addr) bool {
	if a.Is4In6() {
		return false
	}
	alone := func(a netip.Addr) bool {
		return slices.Contains(n.allowed, allowlist.Entry{Net: netip.PrefixFrom(a, a.BitLen())})
	}
	behind := policy.Behind(a)
	near, own, err := n.Local(ctx, behind)
	switch {
	case err != nil || behind.IsLoopback() || behind.IsUnspecified():
		return false
	case own:
		return alone(a) || alone(behind)
	}
	return !policy.Private(a) && !near || n.listed(a, 0)
}

// listed reports whether an address is listed with a port, or with none (0). One of NAT64 may be listed in either form.
func (n *network) listed(a netip.Addr, port uint16) bool {
	return n.allowed.Addr(a, port) || n.allowed.Addr(policy.Behind(a), port)
}

func (n *network) remember(name string, all, some []netip.Addr, ttl time.Duration) answer {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := time.Now()
	if _, ok := n.names[name]; !ok && len(n.names) >= mostNames {
		for other, a := range n.names { // any: it is looked up again
			if delete(n.names, other); now.After(a.until) {
				break
			}
			if len(n.names) < mostNames*3/4 {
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
		a.known[addr] = a.until.Add(stays)
	}
	n.names[name] = a
	return a
}

// named returns a name that has an address, and whether one is allowed at the port. If several are, it returns none.
func (n *network) named(to netip.AddrPort) (name string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other, a := range n.names {
		if until, known := a.known[to.Addr()]; !known || time.Now().After(until) {
			continue
		}
		switch allowed := n.allowed.Name(other, to.Port()); {
		case allowed && ok:
			return "", true
		case allowed || !ok:
			name, ok = other, allowed
		}
	}
	return name, ok
}
