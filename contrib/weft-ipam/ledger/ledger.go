package ledger

import (
	"context"
	"fmt"
	"hash/crc32"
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

	plan     lock     // held while a network is joined or left, and taken first
	networks [64]lock // one is held while a network's addresses are read or changed
}

// New returns a backend that creates networks in the containers, in their order, and nowhere else.
func New(s System, containers []netip.Prefix) *Ledger {
	l := &Ledger{system: s, containers: containers, plan: make(lock, 1)}
	for i := range l.networks {
		l.networks[i] = make(lock, 1)
	}
	return l
}

// lock is a mutex for which a call waits no longer than its context lasts.
type lock chan struct{}

func (k lock) do(ctx context.Context, f func() error) error {
	select {
	case k <- struct{}{}:
		defer func() { <-k }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("wait for earlier calls: %w", ctx.Err())
	}
}

func (l *Ledger) lockOf(id string) lock {
	return l.networks[crc32.ChecksumIEEE([]byte(id))%uint32(len(l.networks))]
}

// in runs f with a network's lock. If the network does not exist, it returns missing.
func (l *Ledger) in(ctx context.Context, id string, missing error, f func(Network) error) error {
	text, space, _ := strings.Cut(id, "@")
	subnet, _ := netip.ParsePrefix(text)
	if !subnet.IsValid() || subnet != subnet.Masked() {
		return missing
	}
	return l.lockOf(id).do(ctx, func() error {
		found, err := l.system.Networks(ctx, space, subnet, "")
		if err != nil {
			return err
		}
		i := slices.IndexFunc(found, func(n Network) bool { return n.id() == id })
		if i < 0 {
			return missing
		}
		return f(found[i])
	})
}

func noNetwork(q ipamapi.Request) error {
	return server.Refuse("the plan has no network %s", q.Network)
}

// Unknown refuses the first option that is not known. hint says which are.
func Unknown(options map[string]string, known func(key string) bool, hint string) error {
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if !known(key) {
			return server.Refuse("option server.%s is not known here; %s", key, hint)
		}
	}
	return nil
}
