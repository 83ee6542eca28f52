package divided

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/ipam/blocks"
	"github.com/weftnet/weft/ipam/options"
)

// survey collects the answers of all reachable hosts about a pool.
type survey struct {
	hosts    map[string]string // names of reachable hosts, by ID
	missing  []string          // names of hosts that should be there
	answered int
	// members has the IDs of hosts that know the pool, and whether they have the network.
	members     map[string]bool
	waits       string          // the name of a host that is about to create the space
	refused     string          // the refusal of a host, with its name
	unreachable string          // the name of a member that did not answer
	lost        map[string]bool // IDs of hosts that have the network, but no record of the blocks
}

// consult asks all hosts about a pool.
func (l *Ledger) consult(ctx context.Context) (c survey, err error) {
	hosts, missing, err := l.in.Peers.Hosts()
	if err != nil {
		return c, err
	}
	c.hosts, c.missing, c.members, c.lost = hosts, missing, map[string]bool{}, map[string]bool{}
	over := map[string]*blocks.Map{} // by the host that has left the space
	live := map[string]string{}      // origins of the others
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(16)
	for id, name := range hosts {
		g.Go(func() error {
			a, err := l.askHost(ctx, id, question{})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				c.unreachable = name
				return nil
			case a.Refused != "":
				c.refused = "host " + name + " " + a.Refused
			case a.Waits:
				c.waits = name
			case a.Over && a.Map != nil:
				over[id] = a.Map
			case a.Map != nil:
				c.members[id], live[id] = a.Uses, a.Map.Origin
			case a.Uses:
				c.lost[id] = true
			}
			c.answered++
			return nil
		})
	}
	_ = g.Wait()
	for id, origin := range live {
		if origin != l.state().Map.Origin { // this host has heard of two
			c.refused = "host " + hosts[id] + " " + otherSpace
			delete(c.members, id)
		}
	}
	// If no live space exists, revive one that is over. Of several, all hosts choose the same one.
	for _, id := range slices.SortedFunc(maps.Keys(over), func(a, b string) int { return strings.Compare(over[a].Origin, over[b].Origin) }) {
		if h := l.state(); h.Map.Origin == "" || len(live) == 0 && h.over(l.host) && over[id].Origin < h.Map.Origin {
			if err := l.learn(ctx, over[id], true); err != nil {
				c.refused = "host " + hosts[id] + " sent an invalid answer: " + err.Error()
			}
		}
		if l.state().Map.Origin == over[id].Origin {
			c.members[id] = false
		}
	}
	return c, nil
}

// answers reports whether a host knows the pool, or has the network.
func (c survey) answers(id string) bool {
	_, ok := c.members[id]
	return ok || c.lost[id]
}

// unused reports whether no other host has the network: all that could were asked.
func (c survey) unused(m blocks.Map, self string) bool {
	for id := range m.Names {
		if _, asked := c.members[id]; !asked && id != self {
			return false
		}
	}
	return !slices.Contains(slices.Collect(maps.Values(c.members)), true)
}

// Compare makes sure that this host has compared its blocks with the other hosts that are there. While none
// answers, it asks again each time.
func (l *Ledger) Compare(ctx context.Context) error {
	if hosts, _, err := l.in.Peers.Hosts(); err != nil || l.knowsAll(hosts) {
		return err
	}
	start := time.Now()
	if err := hold(ctx, l.comparing); err != nil {
		return fmt.Errorf("wait for the comparison of blocks with other hosts: %w", err)
	}
	defer func() { <-l.comparing }()
	if l.compared.at.After(start) {
		return l.compared.err
	}
	_, err := l.synchronize(ctx, nil)
	if ctx.Err() == nil {
		l.compared = outcome{at: time.Now(), err: err}
	}
	return err
}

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
		// A host without PEERS expects no other host, but other hosts may remember it and connect.
		justStarted := (len(c.missing) > 0 || len(c.hosts) == 0) && time.Since(l.in.started) < l.in.Hello
		err = l.conclude(ctx, c, o, justStarted)
		soon := justStarted || c.waits != "" || c.unreachable != "" || errors.Is(err, errYielded)
		if err == nil || !soon || time.Since(start) > l.in.Hello || c.refused != "" {
			return c, err
		}
		if !pause(ctx) {
			return c, err
		}
	}
}

// create notes that this host is about to create the space, or no longer.
func (l *Ledger) create(yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.creating = yes
}

// errYielded means that two hosts were about to create the same space.
var errYielded = errors.New("another host is creating it; try again")

// conclude confirms this host's record or creates the space, depending on the answers of the other hosts. It returns an
// error if this host may not assign addresses yet. justStarted means that missing hosts may still join.
func (l *Ledger) conclude(ctx context.Context, c survey, o *options.Pool, justStarted bool) error {
	h := l.state()
	switch {
	case h.Map.Origin != "" && (len(c.members) > 0 || !justStarted && (l.isConfirmed() || !h.Shared)):
		return l.confirm(ctx, c)
	case h.Map.Origin != "":
		return c.oldRecord(h.Map, l.host)
	case c.refused != "":
		return errors.New(c.refused)
	case o == nil:
		return errors.New("this host has lost its record of the space, and no other host answers that knows it; start one, or remove the network and create it again")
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
		return fmt.Errorf("host %s does not answer, so it is unknown if it has this space; start it, or run weft cluster forget if it is gone for good, or set --ipam-opt %s=true if no other host has it", strings.Join(c.missing, " or "), options.First)
	case justStarted:
		return errors.New("the plugin has just started, and no other host has connected yet; try again")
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

// oldRecord says what to do if no other host can confirm this host's record. It never suggests taking over a reachable
// host, whatever it answers.
func (c survey) oldRecord(m blocks.Map, self string) error {
	const old = "this host's record of its addresses may be outdated, and "
	if c.unreachable != "" {
		return fmt.Errorf(old+"host %s, which may know that, has not answered in time; try again", c.unreachable)
	}
	var gone []string
	for id := range m.Names {
		if id != self && c.hosts[id] == "" {
			gone = append(gone, m.Name(id))
		}
	}
	slices.Sort(gone)
	start := "host " + strings.Join(gone, " or ")
	if len(gone) == 0 && c.refused != "" {
		return errors.New(c.refused)
	} else if len(gone) == 0 {
		start, gone = "a host that had this network", []string{m.Name(self)}
	}
	return fmt.Errorf(old+"no other host answers that knows which ones it gave away since; start %s, or, if it will never return, run `weft address takeover %s`", start, strings.Join(gone, " "))
}
