package divided

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/space"
)

// takes reports whether a takeover is in progress on this host. If set is not nil, it first stores that value.
func (l *Ledger) takes(set *bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if set != nil {
		l.taking = *set
	}
	return l.taking
}

// Takeover says whose blocks this host takes over.
type Takeover struct {
	Hosts []string // the names or IDs of the hosts whose blocks are taken over
	Of    func(space.Pool) bool
	Force bool // without Force, the takeover only reports what it would take
}

// TakeOver takes over the blocks of hosts that will never return, and says which ones.
func (m *Manager) TakeOver(ctx context.Context, o Takeover) (string, error) {
	m.mu.Lock()
	all := maps.Clone(m.ledgers)
	m.mu.Unlock()
	_, missing, err := m.Peers.Hosts()
	if err != nil {
		return "", err
	}
	known, others := map[string]bool{}, map[string]bool{}
	maps.DeleteFunc(all, func(k space.Pool, l *Ledger) bool {
		owners, concerned := l.state().Map, false
		for _, name := range o.Hosts {
			if o.Of(k) && len(l.named(owners, name, l.isConfirmed())) > 0 {
				known[name], concerned = true, true
			}
		}
		for id := range owners.Names {
			others[owners.Name(id)] = id != l.host
		}
		return !concerned
	})
	maps.DeleteFunc(others, func(_ string, other bool) bool { return !other })
	for _, name := range o.Hosts {
		if !known[name] && (len(all) == 0 || !slices.Contains(missing, name)) {
			list := cmp.Or(strings.Join(slices.Sorted(maps.Keys(others)), ", "), "none")
			return "", fmt.Errorf("host %s has no addresses to take over; other hosts with addresses: %s", name, list)
		}
	}
	var done, stake []string
	for _, k := range slices.SortedFunc(maps.Keys(all), func(a, b space.Pool) int { return strings.Compare(a.String(), b.String()) }) {
		what, err := all[k].takeOver(ctx, o)
		if errors.Is(err, errUnforced) {
			stake = append(stake, what)
			continue
		}
		if err != nil && len(done) > 0 {
			err = fmt.Errorf("%w. Taken over before: %s", err, strings.Join(done, ", "))
		}
		if err != nil {
			return "", err
		}
		done = append(done, what)
	}
	if len(stake) > 0 {
		return "", fmt.Errorf("host %s has %s. If it still runs, or returns, two containers can get one address. "+
			"If it will never return, repeat with --force, on one host only", strings.Join(o.Hosts, " and "), strings.Join(stake, ", "))
	}
	return fmt.Sprintf("this host has taken over from host %s: %s", strings.Join(o.Hosts, " and "), strings.Join(done, ", ")), nil
}

// named returns the IDs of the block owners whose name or ID is name. It includes this host only while its record may
// be outdated, so that the user can confirm the record.
func (l *Ledger) named(m blocks.Map, name string, confirmed bool) (ids []string) {
	for id := range m.Names {
		if (id == name || m.Name(id) == name) && (id != l.host || !confirmed) {
			ids = append(ids, id)
		}
	}
	return ids
}

// errUnforced means that a takeover is possible, but the user has not confirmed it with --force.
var errUnforced = errors.New("add --force")

// takeOver takes over the blocks of one pool, and describes what it took. All other hosts have to respond: they may
// have received addresses from the dead hosts, or may be taking over too. If two hosts take over at once, at least one
// learns of the other.
func (l *Ledger) takeOver(ctx context.Context, o Takeover) (what string, err error) {
	yes, no := true, false
	l.takes(&yes)
	defer l.takes(&no)
	c, err := l.consult(ctx)
	if err != nil {
		return "", err
	}
	confirmed := l.isConfirmed()
	if !o.Force {
		_, what, err = l.stake(l.state().Map, c, o, confirmed)
		return what, cmp.Or(err, errUnforced)
	}
	err = l.change(ctx, func(h *ledgerRecord) (err error) {
		var gone map[string]bool
		// Check again under the lock: the map may have changed meanwhile.
		if gone, what, err = l.stake(h.Map, c, o, confirmed); err == nil {
			h.Map = h.Map.TakeOver(gone, l.host, l.in.Name)
			l.news = true
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return what, l.confirm(ctx, c)
}

// stake returns the IDs of the hosts whose blocks this host can take over, and says how many addresses they have.
func (l *Ledger) stake(m blocks.Map, c survey, o Takeover, confirmed bool) (gone map[string]bool, what string, err error) {
	gone, named, count := map[string]bool{}, map[string]bool{}, uint64(0)
	for _, name := range o.Hosts {
		ids := l.named(m, name, confirmed)
		absent := slices.DeleteFunc(slices.Clone(ids), c.answers) // skip hosts that respond: a reinstalled host has the same name
		if len(ids) > 0 && len(absent) == 0 {
			return nil, "", fmt.Errorf("host %s answers; remove its network with subnet %s there, and it releases its addresses", name, l.key.Prefix)
		}
		named[name] = true
		if len(ids) == 0 {
			gone[name] = true // this host does not know of any blocks of the named host yet
		}
		for _, id := range absent {
			gone[id], named[m.Name(id)] = true, true
			count += blocks.Size(m.Of(id))
		}
	}
	if c.refused != "" {
		return nil, "", errors.New(c.refused)
	}
	if c.unreachable != "" {
		return nil, "", fmt.Errorf("host %s does not answer, and may still run; try again in 10 s", c.unreachable)
	}
	rest := slices.Clone(c.missing)
	for id := range m.Names {
		if id != l.host && c.hosts[id] == "" {
			rest = append(rest, m.Name(id))
		}
	}
	rest = slices.DeleteFunc(rest, func(name string) bool { return named[name] })
	if len(rest) > 0 {
		return nil, "", fmt.Errorf("host %s does not answer either, and may have some of these addresses; "+
			"start it, or, if it will never return, name it too", rest[0])
	}
	return gone, fmt.Sprintf("%d addresses of pool %s, space %s", count, l.key.Prefix, l.key.SpaceTitle()), nil
}
