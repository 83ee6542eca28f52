package divided

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/internal/store"
)

// allLedgers returns the ledgers of all pools.
func (m *Manager) allLedgers() []*Ledger {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.ledgers))
}

// unusedLedgers returns the ledgers of all pools, or an error if a network still has one of the pools.
func (m *Manager) unusedLedgers() ([]*Ledger, error) {
	all := m.allLedgers()
	for _, l := range all {
		if m.Has(l.key) {
			return nil, fmt.Errorf("subnet %s of space %s is shared between hosts; remove its network on this host first, with docker network rm",
				l.key.Prefix, l.key.SpaceTitle())
		}
	}
	return all, nil
}

// HandOverAll gives all blocks of this host to other hosts, and returns once these have recorded it.
func (m *Manager) HandOverAll(ctx context.Context) error {
	all, err := m.unusedLedgers()
	if err != nil {
		return err
	}
	for _, l := range all {
		if err := l.handOverForGood(ctx); err != nil {
			return fmt.Errorf("hand over the addresses of space %s: %w", l.key.SpaceTitle(), err)
		}
	}
	return nil
}

// handOverForGood gives all blocks away, if need be to a host that has left the network too: it would request them from
// this host when it creates the network again. If no other host knows the space, the space ends.
func (l *Ledger) handOverForGood(ctx context.Context) error {
	if l.Map().Origin == "" {
		return nil
	}
	if err := l.Leave(ctx); err != nil {
		return err
	}
	c, err := l.consult(ctx)
	switch {
	case err != nil:
		return err
	case c.unreachable != "":
		return fmt.Errorf("host %s does not answer; try again", c.unreachable)
	case c.busy != "":
		return errors.New(c.busy)
	case len(c.members) == 0 && len(c.lost) > 0:
		id := slices.Min(slices.Collect(maps.Keys(c.lost)))
		return fmt.Errorf("host %s %s, and try again", c.hosts[id], refusedLostRecord)
	case len(c.members) == 0:
		return nil
	}
	ids := slices.Sorted(maps.Keys(c.members))
	to := ids[0]
	if i := slices.IndexFunc(ids, func(id string) bool { return c.members[id] }); i >= 0 {
		to = ids[i]
	}
	if err := l.giveAll(ctx, to, c.hosts[to]); err != nil {
		return err
	}
	for _, id := range ids {
		a, err := l.askHost(ctx, id, request{Map: new(l.Map())})
		if err != nil || a.Refused != "" {
			return fmt.Errorf("host %s has not confirmed it; try again", c.hosts[id])
		}
	}
	if len(l.Map().Of(l.host)) > 0 {
		return errors.New("this host has received addresses meanwhile; try again")
	}
	return nil
}

// ForgetAll empties all ledgers of a host that has left its cluster. In the next cluster, their names mean other spaces.
func (m *Manager) ForgetAll(ctx context.Context) error {
	all, err := m.unusedLedgers()
	if err != nil {
		return err
	}
	for _, l := range all {
		if err := l.reset(ctx); err != nil {
			return fmt.Errorf("delete the blocks of pool %s: %w", l.key.Prefix, err)
		}
	}
	return nil
}

// reset deletes the record, and empties the ledger.
func (l *Ledger) reset(ctx context.Context) error {
	if err := hold(ctx, l.writing); err != nil {
		return err
	}
	defer func() { <-l.writing }()
	if _, err := l.in.Store.Write(ctx, store.Batch{Delete: []string{ledgerKeys + l.key.String()}}); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now, l.saved = ledgerRecord{}, ledgerRecord{}
	l.sum, l.confirmed, l.met = "", false, nil
	l.lastHost = false
	clear(l.merged)
	l.settleLocked()
	return nil
}
