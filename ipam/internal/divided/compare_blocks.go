package divided

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/ipam/internal/blocks"
)

// survey collects the responses of all reachable hosts about a pool.
type survey struct {
	hosts    map[string]string // names of reachable hosts, by ID
	missing  []string          // names of expected hosts that are not members
	answered int
	// members has the IDs of hosts that know the pool, and whether they have the network.
	members     map[string]bool
	waits       string          // the name of a host that is about to create the space
	refused     string          // a host's name and its reason for refusing the request
	unreachable string          // the name of a member that did not respond
	lost        map[string]bool // IDs of hosts that have the network, but no record of the blocks
	busy        string          // like refused, but of a host that has this very space
	// missedBy has the hosts that only others may know of, each with the names of the hosts that miss it.
	missedBy map[string][]string
}

// consult queries all reachable hosts about a pool.
func (l *Ledger) consult(ctx context.Context) (c survey, err error) {
	hosts, missing, err := l.in.Peers.Hosts()
	if err != nil {
		return c, err
	}
	c.hosts, c.missing, c.members, c.lost = hosts, missing, map[string]bool{}, map[string]bool{}
	c.missedBy = map[string][]string{}
	present := append(slices.Collect(maps.Values(hosts)), l.in.Name)
	over := map[string]*blocks.Map{} // maps of hosts that have left the space, by host ID
	live := map[string]string{}      // origins of the maps of all other hosts, by host ID
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(16)
	for id, name := range hosts {
		g.Go(func() error {
			a, err := l.askHost(ctx, id, request{})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				c.unreachable = name
				return nil
			case a.Refused != "":
				c.refused = "host " + name + " " + a.Refused
				if a.Map != nil && a.Map.Origin == l.Map().Origin {
					c.busy = c.refused
				}
			case a.Waits:
				c.waits = name
			case a.Over && a.Map != nil:
				over[id] = a.Map
			case a.Map != nil:
				c.members[id], live[id] = a.Uses, a.Map.Origin
			case a.Uses:
				c.lost[id] = true
			}
			for _, absent := range a.Missing {
				if !slices.Contains(present, absent) {
					c.missedBy[absent] = append(c.missedBy[absent], name)
				}
			}
			c.answered++
			return nil
		})
	}
	_ = g.Wait()
	for id, origin := range live {
		if origin != l.state().Map.Origin { // two different spaces have the same name
			c.refused = "host " + hosts[id] + " " + otherSpace
			delete(c.members, id)
		}
	}
	// If no host uses the space, revive one that was abandoned. If several were abandoned, all hosts choose the same
	// one.
	for _, id := range slices.SortedFunc(maps.Keys(over), func(a, b string) int { return strings.Compare(over[a].Origin, over[b].Origin) }) {
		if h := l.state(); h.Map.Origin == "" || len(live) == 0 && h.over(l.host) && over[id].Origin < h.Map.Origin {
			if err := l.learn(ctx, over[id], true); err != nil {
				c.refused = "host " + hosts[id] + " sent an invalid response: " + err.Error()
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

// isLastHost reports whether this host owns all blocks, and no host is left that could know better: the others that had
// the network have left the cluster, or were removed from it.
//
// Such a host has nobody to compare its map with, and so trusts its record. The record may be from a backup, so the
// host's endpoints have the oldest timestamp until it gets another host's map, or its plugin restarts.
func (c survey) isLastHost(m blocks.Map, self string) bool {
	allAnswered := len(c.missing) == 0 && c.unreachable == "" && c.refused == ""
	return allAnswered && len(c.members) == 0 && len(c.lost) == 0 && sole(m, self)
}

// unused reports whether it is certain that no other host has the network: all owners of blocks have responded, and no
// host uses it.
func (c survey) unused(m blocks.Map, self string) bool {
	for id := range m.Names {
		if _, asked := c.members[id]; !asked && id != self {
			return false
		}
	}
	return !slices.Contains(slices.Collect(maps.Values(c.members)), true)
}

// Compare makes sure that this host has compared its blocks with the reachable hosts. As long as no host responds, each
// call queries them again.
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

// ComparisonDue reports whether [Ledger.Compare] would have to query other hosts.
func (l *Ledger) ComparisonDue() bool {
	hosts, _, err := l.in.Peers.Hosts()
	return err == nil && !l.knowsAll(hosts)
}

// tryCompareTime limits TryCompare, so that a host that hangs does not hold up this host's containers.
const tryCompareTime = time.Second

// TryCompare is [Ledger.Compare] without the wait for missing hosts, and reports whether it succeeded.
func (l *Ledger) TryCompare(ctx context.Context) bool {
	if hosts, _, err := l.in.Peers.Hosts(); err != nil || len(hosts) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, tryCompareTime)
	defer cancel()
	return l.Compare(ctx) == nil
}

// knowsAll reports whether the ledger was compared with others since the last of the reachable hosts joined. A host
// that returns may have taken over blocks meanwhile.
func (l *Ledger) knowsAll(hosts map[string]string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.met, func(id, _ string) bool { return hosts[id] == "" })
	return l.met != nil && len(l.met) == len(hosts)
}

// compareWithNew compares the ledger with each host that joins or returns, because either host may have taken over the
// other's blocks.
func (l *Ledger) compareWithNew(ctx context.Context) error {
	hosts, _, err := l.in.Peers.Hosts()
	if h := l.state(); err != nil || h.over(l.host) || l.knowsAll(hosts) {
		return nil //nolint:nilerr // the next request for an address reports the error
	}
	l.mu.Lock()
	met := maps.Clone(l.met)
	l.mu.Unlock()
	if met == nil {
		return l.confirmWithReachable(ctx, hosts)
	}
	l.withoutPool = nil
	for id, name := range hosts {
		if _, ok := met[id]; ok {
			continue
		}
		a, err := l.askHost(ctx, id, request{})
		l.mu.Lock()
		if err != nil {
			l.met = nil // the next request compares again: the host may have taken over blocks
		} else if l.met != nil {
			l.met[id] = name
			// If this host has left the network, hand its blocks over: either the other host needs them, or both hosts
			// have left and one of them collects all blocks.
			l.news = l.news || l.saved.Left && (a.Uses || len(l.saved.Map.Of(l.host)) > 0)
		}
		l.mu.Unlock()
		if err != nil {
			return fmt.Errorf("compare the blocks with host %s: %w", name, err)
		}
		if a.Refused != "" {
			return fmt.Errorf("host %s %s", name, a.Refused)
		}
	}
	return nil
}
