package divided

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/ipam/blocks"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// spreadEvery is how often a host compares each of its ledgers with that of one other host, and
	// spreadPause is between two rounds in which it tells others what it gave away.
	spreadEvery = time.Minute
	spreadPause = time.Second
	// witnesses is how many hosts are told of a gift at once. In a small cluster, these are all.
	witnesses = 4
	// manyBlocks is the number of blocks from which hosts give back single addresses, and mostSingles the
	// one up to which they give some. The others are for hosts that have no addresses yet.
	manyBlocks  = blocks.MostBlocks / 2
	mostSingles = blocks.MostBlocks * 3 / 4
)

// Run tells other hosts who has which block, and gives them the blocks of networks that this host has
// left, until ctx ends.
func (s *Host) Run(ctx context.Context) error {
	tick := time.NewTicker(spreadEvery)
	defer tick.Stop()
	look := time.NewTicker(spreadPause)
	defer look.Stop()
	for {
		due, only := false, false
		select {
		case <-s.spread:
		case <-tick.C:
			due = true
		case <-look.C:
			only = true
		case <-ctx.Done():
			return nil
		}
		s.mu.Lock()
		all := slices.Collect(maps.Values(s.ledgers))
		s.mu.Unlock()
		for _, l := range all {
			err := l.greet(ctx)
			if !only {
				err = cmp.Or(err, l.tend(ctx, due))
			}
			if err != nil && ctx.Err() == nil {
				l.complain(err)
			}
		}
		if only {
			continue
		}
		select {
		case <-time.After(spreadPause):
		case <-ctx.Done():
			return nil
		}
	}
}

// greet compares the ledger with a host as soon as that comes or returns. Either side may have taken over
// blocks of the other one.
func (l *Ledger) greet(ctx context.Context) error {
	hosts, _, err := l.in.Peers.Hosts()
	if h := l.state(); err != nil || h.over(l.host) || l.knowsAll(hosts) {
		return nil //nolint:nilerr // the next request says why
	}
	l.mu.Lock()
	met := maps.Clone(l.met)
	l.mu.Unlock()
	if met == nil {
		return nil
	}
	for id, name := range hosts {
		if _, ok := met[id]; ok {
			continue
		}
		a, err := l.askHost(ctx, id, question{})
		l.mu.Lock()
		if err != nil {
			l.met = nil // the next request compares again: the host may have taken over blocks
		} else if l.met != nil {
			l.met[id] = name
			// It needs the blocks that this host still has, or both have left, and one gets them all.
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

// complain logs an error, unless it was the last one.
func (l *Ledger) complain(err error) {
	l.mu.Lock()
	again := l.complaint == err.Error()
	l.complaint = err.Error()
	l.mu.Unlock()
	if !again {
		l.in.Log.WithField("pool", l.key.Prefix.String()).WithError(err).Warnf("space %s", l.key.SpaceName())
	}
}

// tend does for one ledger what is due. Of a network that this host has left, it has nothing to ask once it has given its
// blocks to another host, or knows that no host needs them: one that does will ask.
func (l *Ledger) tend(ctx context.Context, due bool) error {
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	knowsAll := l.knowsAll(hosts)
	l.mu.Lock()
	h, news := l.saved, l.news
	l.news = false
	l.mu.Unlock()
	switch {
	case h.Map.Origin == "", h.Left && !news && (!due || knowsAll || h.over(l.host)):
		return nil
	case h.Left && len(h.Map.Of(l.host)) > 0:
		err := l.handOver(ctx)
		if err != nil {
			l.mu.Lock()
			l.news = true // once more
			l.mu.Unlock()
		}
		return err
	case due && len(h.Map.Blocks) > manyBlocks:
		if err := l.tidy(ctx); err != nil {
			return err
		}
	}
	most := 0
	if due {
		most = 1
	}
	if news {
		most = witnesses
	}
	return l.tell(ctx, most)
}

// tell tells some other hosts what this one knows, and learns what they know.
func (l *Ledger) tell(ctx context.Context, most int) error {
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	l.knowsAll(hosts) // notes who is away, and may return with news
	owners := l.state().Map.Names
	for _, first := range []bool{true, false} { // owners, then hosts that perhaps have the network
		for id, name := range hosts {
			if _, owner := owners[id]; owner != first || most <= 0 {
				continue
			}
			most--
			if a, err := l.askHost(ctx, id, question{}); err == nil && a.Refused != "" {
				return fmt.Errorf("host %s %s", name, a.Refused)
			}
		}
	}
	return nil
}

// tidy gives back the single addresses of this host that lie in another one's block.
func (l *Ledger) tidy(ctx context.Context) error {
	if err := l.Compare(ctx); err != nil {
		return err
	}
	return l.change(ctx, func(h *holding) error {
		used := map[netip.Addr]bool{}
		for _, a := range l.used(h, false) {
			used[a] = true
		}
		h.Map = h.Map.Return(l.host, func(a netip.Addr) bool { return used[a] })
		return nil
	})
}

// handOver gives all blocks of a network that this host has left to a host that has it. If there is none,
// the blocks stay here, and whoever asks for addresses gets them.
func (l *Ledger) handOver(ctx context.Context) error {
	c, err := l.know(ctx, nil)
	if err != nil {
		return err
	}
	to := ""
	for id, uses := range c.members {
		if uses {
			to = id
		}
	}
	if m := l.state().Map; to == "" && c.unused(m, l.host) { // all have left: one of them gets everything
		for id := range m.Names {
			if id < l.host && (to == "" || id < to) {
				to = id
			}
		}
	}
	if to == "" {
		l.mu.Lock()
		l.news = c.silent != "" // that host may need them
		l.mu.Unlock()
		return nil
	}
	hosts, _, err := l.in.Peers.Hosts()
	if err != nil {
		return err
	}
	err = l.change(ctx, func(h *holding) (err error) {
		for _, r := range h.Map.Of(l.host) {
			if h.Left && err == nil { // it may have the network again
				h.Map, err = h.Map.Give(l.host, to, hosts[to], r)
			}
		}
		return err
	})
	if err == nil {
		m := l.state().Map
		_, err = l.askHost(ctx, to, question{Map: &m})
	}
	return err
}

// takes reports whether this host takes over blocks, after setting it unless set is nil.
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
	Hosts []string // names or IDs
	Of    func(space.Pool) bool
	Force bool // false: only say what is at stake
}

// TakeOver takes over the blocks of hosts that will never return, and says which ones.
func (s *Host) TakeOver(ctx context.Context, o Takeover) (string, error) {
	s.mu.Lock()
	all := maps.Clone(s.ledgers)
	s.mu.Unlock()
	_, missing, err := s.Peers.Hosts()
	if err != nil {
		return "", err
	}
	known, others := map[string]bool{}, map[string]bool{}
	maps.DeleteFunc(all, func(k space.Pool, l *Ledger) bool {
		m, concerned := l.state().Map, false
		for _, name := range o.Hosts {
			if o.Of(k) && len(l.named(m, name, l.isVouched())) > 0 {
				known[name], concerned = true, true
			}
		}
		for id := range m.Names {
			others[m.Name(id)] = id != l.host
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
		return "", fmt.Errorf("host %s has %s. If it still runs, or returns, two containers can get one address. If it will never return, repeat with --force, on one host only", strings.Join(o.Hosts, " and "), strings.Join(stake, ", "))
	}
	return fmt.Sprintf("this host has taken over from host %s: %s", strings.Join(o.Hosts, " and "), strings.Join(done, ", ")), nil
}

// named returns the IDs of the owners of blocks that have a name, or this ID. This host is one of them only while
// its record may be an old one: then the user may confirm it.
func (l *Ledger) named(m blocks.Map, name string, vouched bool) (ids []string) {
	for id := range m.Names {
		if (id == name || m.Name(id) == name) && (id != l.host || !vouched) {
			ids = append(ids, id)
		}
	}
	return ids
}

// errUnforced: everything is ready for a takeover, but the user has not seen what is at stake.
var errUnforced = errors.New("add --force")

// takeOver takes over the blocks of one pool, and returns what it took. All other hosts have to answer: they
// may have addresses of those that are gone, or take them over as well. Of two hosts that ask each other, at
// least one hears that the other one takes over too.
func (l *Ledger) takeOver(ctx context.Context, o Takeover) (what string, err error) {
	yes, no := true, false
	l.takes(&yes)
	defer l.takes(&no)
	c, err := l.consult(ctx)
	if err != nil {
		return "", err
	}
	vouched := l.isVouched()
	if !o.Force {
		_, what, err = l.stake(l.state().Map, c, o, vouched)
		return what, cmp.Or(err, errUnforced)
	}
	err = l.change(ctx, func(h *holding) (err error) {
		var gone map[string]bool
		// News of a host that is gone may have come until now.
		if gone, what, err = l.stake(h.Map, c, o, vouched); err == nil {
			h.Map = h.Map.TakeOver(gone, l.host, l.in.Name)
			l.news = true
		}
		return err
	})
	if err != nil {
		return "", err
	}
	return what, l.vouch(ctx, c)
}

// stake returns the IDs of the hosts from which this one can take over, and says how many addresses they have.
func (l *Ledger) stake(m blocks.Map, c counsel, o Takeover, vouched bool) (gone map[string]bool, what string, err error) {
	gone, named, count := map[string]bool{}, map[string]bool{}, uint64(0)
	for _, name := range o.Hosts {
		ids := l.named(m, name, vouched)
		away := slices.DeleteFunc(slices.Clone(ids), c.answers) // a host that was installed anew has the name too
		if len(ids) > 0 && len(away) == 0 {
			return nil, "", fmt.Errorf("host %s answers; remove its network with subnet %s there, and it gives back its addresses", name, l.key.Prefix)
		}
		named[name] = true
		if len(ids) == 0 {
			gone[name] = true // this host has not heard yet of its addresses
		}
		for _, id := range away {
			gone[id], named[m.Name(id)] = true, true
			count += blocks.Size(m.Of(id))
		}
	}
	if c.refused != "" {
		return nil, "", errors.New(c.refused)
	}
	if c.silent != "" {
		return nil, "", fmt.Errorf("host %s does not answer, and may still run; try again in 10 s", c.silent)
	}
	rest := slices.Clone(c.missing)
	for id := range m.Names {
		if id != l.host && c.hosts[id] == "" {
			rest = append(rest, m.Name(id))
		}
	}
	if rest = slices.DeleteFunc(rest, func(name string) bool { return named[name] }); len(rest) > 0 {
		return nil, "", fmt.Errorf("host %s does not answer either, and may have some of these addresses; start it, or, if it will never return, name it too", rest[0])
	}
	return gone, fmt.Sprintf("%d addresses of pool %s, space %s", count, l.key.Prefix, l.key.SpaceName()), nil
}
