package ledger

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/ipamapi"
)

// Ledger is a [server.Backend].
type Ledger struct {
	system     System
	containers []netip.Prefix

	// The locks are acquired in this order.
	plan  lock  // plan is held while a network is created or deleted, or its users change
	hosts locks // a host's calls in one network run one at a time, so that a repeated call sees the result of the first
	// A network's allocation lock is held while an address is created in it, or while it is deleted. A system might
	// give the same free address to concurrent requests.
	allocation locks

	joins     queues[join]     // these calls wait for the plan's lock
	creations queues[creation] // these calls wait for an allocation lock
}

// New returns a backend that creates networks only in the given container prefixes, trying them in order.
func New(s System, containers []netip.Prefix) *Ledger {
	return &Ledger{system: s, containers: containers, plan: make(lock, 1)}
}

// forHost is like withNetwork for a request's network, and holds the lock of the request's host there.
func (l *Ledger) forHost(ctx context.Context, q ipamapi.Request, missing error, f func(Network) error) error {
	return l.hosts.do(ctx, q.Host+"/"+q.Network, func() error { return l.withNetwork(ctx, q.Network, missing, f) })
}

// exclusively runs f with a network's allocation lock, unless the network was deleted meanwhile.
func (l *Ledger) exclusively(ctx context.Context, n Network, f func(Network) error) error {
	missing := noNetwork(ipamapi.Request{Network: n.id()})
	return l.allocation.do(ctx, n.id(), func() error { return l.withNetwork(ctx, n.id(), missing, f) })
}

// withNetwork runs f with a network's current record. If the network does not exist, it returns the argument missing as
// its error.
func (l *Ledger) withNetwork(ctx context.Context, id string, missing error, f func(Network) error) error {
	text, space, _ := strings.Cut(id, "@")
	subnet, _ := netip.ParsePrefix(text)
	if !subnet.IsValid() || subnet != subnet.Masked() {
		return missing
	}
	found, err := l.system.Networks(ctx, space, subnet, "")
	if err != nil {
		return err
	}
	i := slices.IndexFunc(found, func(n Network) bool { return n.id() == id })
	if i < 0 {
		return missing
	}
	return f(found[i])
}

func noNetwork(q ipamapi.Request) error {
	return server.Refuse("the plan has no network %s", q.Network)
}

// Unknown refuses the first option that is not known. hint lists the known options for the error message.
func Unknown(options map[string]string, known func(key string) bool, hint string) error {
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !known(key) {
			return server.Refuse("option server.%s is not known here; %s", key, hint)
		}
	}
	return nil
}
