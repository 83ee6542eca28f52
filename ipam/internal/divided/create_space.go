package divided

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/options"
)

// synchronize makes sure that this host knows who has which block of a pool, or creates the space. o holds the options
// of a new network; if it is nil, no space is created.
func (l *Ledger) synchronize(ctx context.Context, o *options.Pool) (c survey, err error) {
	if o != nil {
		l.create(true)
		defer l.create(false)
	}
	for start := time.Now(); ; {
		if c, err = l.consult(ctx); err != nil {
			return c, err
		}
		if o != nil && c.refused != "" {
			return c, errors.New(c.refused)
		}
		// A host without the PEERS setting expects no other host, but other hosts may have its address on record and connect.
		justStarted := (len(c.missing) > 0 || len(c.hosts) == 0) && l.awaitsHosts(start)
		err = l.conclude(ctx, c, o, justStarted)
		transient := c.waits != "" || c.unreachable != "" || errors.Is(err, errYielded)
		retry := justStarted || transient && time.Since(start) <= l.in.Hello
		if err == nil || !retry || c.refused != "" {
			return c, err
		}
		if !supervise.Sleep(ctx, askPause) {
			return c, err
		}
	}
}

// awaitsHosts reports whether a request that began at start still waits for other hosts to connect for the first time.
// With a record that needs no confirmation, it waits at most for Hello, however long the cluster's key takes.
func (l *Ledger) awaitsHosts(start time.Time) bool {
	if l.needsNoConfirmation(l.state()) && time.Since(start) >= l.in.Hello {
		return false
	}
	return time.Since(l.in.started) < l.in.Hello || time.Since(l.in.Peers.ReachableSince()) < l.in.Hello
}

// needsNoConfirmation reports whether this host may use its record while no other host responds.
func (l *Ledger) needsNoConfirmation(h ledgerRecord) bool {
	return h.Map.Origin != "" && (l.isConfirmed() || !h.Shared)
}

// create records whether this host is about to create the space.
func (l *Ledger) create(yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.creating = yes
}

// errYielded means that two hosts were about to create the same space.
var errYielded = errors.New("another host is creating it; try again")

// errJustStarted means that it is too early to tell whether the other hosts are off.
var errJustStarted = errors.New("the plugin has just started, and no other host has connected yet; try again")

// conclude confirms this host's record or creates the space, depending on the responses of the other hosts. It returns
// an error if this host may not assign addresses yet. justStarted means that missing hosts may still join.
func (l *Ledger) conclude(ctx context.Context, c survey, o *options.Pool, justStarted bool) error {
	h := l.state()
	switch {
	case h.Map.Origin != "" && (len(c.members) > 0 || !justStarted && l.needsNoConfirmation(h)):
		return l.confirm(ctx, c)
	case h.Map.Origin != "" && !justStarted && c.isLastHost(h.Map, l.host):
		l.mu.Lock()
		l.lastHost = true
		l.mu.Unlock()
		return l.confirm(ctx, c)
	case h.Map.Origin != "" && justStarted && len(c.hosts) == 0:
		return errJustStarted
	case h.Map.Origin != "" && c.refused == "":
		return unansweredError{c.oldRecord(h.Map, l.host)}
	case h.Map.Origin != "":
		return c.oldRecord(h.Map, l.host)
	case c.refused != "":
		return errors.New(c.refused)
	case o == nil:
		return errors.New("this host has lost its record of the space, and no other host answers that knows it; " +
			"start one, or remove the network and create it again")
	case c.waits != "":
		return fmt.Errorf("host %s is creating it; try again", c.waits)
	case c.unreachable != "":
		return fmt.Errorf("host %s does not answer, so it is unknown if it has this space; try again", c.unreachable)
	case len(c.missing) > 0 && (justStarted || !o.First):
		for _, name := range c.missing {
			if why := l.in.Peers.Stranger(name); why != "" {
				return fmt.Errorf("host %s cannot be asked if it has this space: %s", name, why)
			}
		}
		return fmt.Errorf("host %s does not answer, so it is unknown if it has this space; "+
			"start it, or if it is gone for good, run weft cluster forget HOST, or set --ipam-opt %s=true if no other host has it",
			strings.Join(c.missing, " or "), options.First)
	case len(c.missedBy) > 0 && !o.First:
		absent := slices.Min(slices.Collect(maps.Keys(c.missedBy)))
		slices.Sort(c.missedBy[absent])
		return fmt.Errorf("host %s does not answer, so it is unknown if it has this space; "+
			"start it, or run `weft cluster forget %s` on host %s if it is gone for good, or set --ipam-opt %s=true if no other host has it",
			absent, absent, strings.Join(c.missedBy[absent], " and "), options.First)
	case justStarted:
		return errJustStarted
	}
	err := l.change(ctx, func(h *ledgerRecord) error {
		if l.yielded {
			l.yielded = false
			return errYielded
		}
		if h.Map.Origin == "" {
			h.Map = blocks.New(rand.Text(), l.key.Prefix, o.Raw, l.host, l.in.Name)
			l.news = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	return l.confirm(ctx, c)
}
