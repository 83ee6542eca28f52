package divided

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

const (
	// spreadEvery is how often a host compares each of its ledgers with that of one other host, and spreadPause is the
	// pause between two rounds of announcing transfers.
	spreadEvery = time.Minute
	spreadPause = time.Second
	// announceFanout is the number of hosts that a transfer is announced to at once: in a small cluster, all.
	announceFanout = 4
)

// Run announces the block maps to other hosts, and hands them the blocks of networks that this host has left, until ctx
// ends.
func (m *Manager) Run(ctx context.Context) error {
	tick := time.NewTicker(spreadEvery)
	defer tick.Stop()
	compareTick := time.NewTicker(spreadPause)
	defer compareTick.Stop()
	for {
		due, only := false, false
		select {
		case <-m.spread:
		case <-tick.C:
			due = true
		case <-compareTick.C:
			only = true
		case <-ctx.Done():
			return nil
		}
		for _, l := range m.allLedgers() {
			err := l.compareWithNew(ctx)
			if !only {
				err = cmp.Or(err, l.maintain(ctx, due))
			}
			if err != nil && ctx.Err() == nil {
				l.logOnce(err)
			}
		}
		if only {
			continue
		}
		if !supervise.Sleep(ctx, spreadPause) {
			return nil
		}
	}
}

// logOnce logs an error, unless it was the last one.
func (l *Ledger) logOnce(err error) {
	l.mu.Lock()
	again := l.lastLogged == err.Error()
	l.lastLogged = err.Error()
	l.mu.Unlock()
	if !again {
		l.in.Log.WithField("pool", l.key.Prefix.String()).WithError(err).Warnf("space %s", l.key.SpaceName())
	}
}

// maintain does the periodic work for one ledger: it hands blocks over, returns single addresses, tops up this host's
// share and announces the map.
//
// After this host has left the network, it stops once it has handed over its blocks or knows that no host needs them. A
// host that needs them later will request them.
func (l *Ledger) maintain(ctx context.Context, due bool) error {
	if l.Map().Origin == "" {
		return nil
	}
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	knowsAll := l.knowsAll(hosts)
	l.mu.Lock()
	h, news := l.saved, l.news
	postponed := h.Left && l.keepsBlocksLocked()
	l.news = news && postponed
	l.mu.Unlock()
	switch {
	case postponed:
		return nil
	case h.Left && !news && (!due || knowsAll || h.over(l.host)):
		return nil
	case h.Left && len(h.Map.Of(l.host)) > 0:
		err := l.handOver(ctx)
		if err != nil {
			l.mu.Lock()
			l.news = true // retry the handover in the next round
			l.mu.Unlock()
		}
		return err
	case due && len(h.Map.Blocks) > manyBlocks:
		if err := l.returnSingles(ctx); err != nil {
			return err
		}
	}
	most := 0
	if due {
		most = 1
		err = l.topUp(ctx, hosts)
	}
	if news {
		most = announceFanout
	}
	return cmp.Or(l.announce(ctx, most), err)
}

// announce exchanges the block map with up to most other hosts, owners first.
func (l *Ledger) announce(ctx context.Context, most int) error {
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	l.knowsAll(hosts) // forget absent hosts: they may return with a newer map
	owners := l.state().Map.Names
	for _, first := range []bool{true, false} { // contact the owners of blocks first, then hosts that may have the network
		for id, name := range hosts {
			if _, owner := owners[id]; owner != first || most <= 0 {
				continue
			}
			most--
			if a, err := l.askHost(ctx, id, request{}); err == nil && a.Refused != "" {
				return fmt.Errorf("host %s %s", name, a.Refused)
			}
		}
	}
	return nil
}
