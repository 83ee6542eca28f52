package nft

import (
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// rebuildLocked replaces the tables with ones that have exactly these elements, and the rules of these features. No
// frame of a container on a bridge passes tables that are incomplete.
func (f *Firewall) rebuildLocked(deadline time.Time, want map[datapath.Element]bool, inUse ruleset.Features) error {
	els, err := f.encode(slices.Collect(maps.Keys(want)))
	if err != nil {
		return err
	}
	began := time.Now()
	flows, err := f.flowsLocked(began.Add(flowsTimeout))
	deadline = deadline.Add(time.Since(began))
	if err != nil {
		f.log.WithError(err).Debug("could not copy all recorded flows to the new nft tables")
		f.closeSocketLocked()
		if err := f.dialLocked(); err != nil {
			return err
		}
	}
	rules := f.rs.Select(inUse)
	sets := f.setsOf(rules, want)
	contents := f.contentsLocked(sets, els, flows, rules)
	err = f.buildAtOnceLocked(deadline, sets, rules, contents)
	if isTooLarge(err) {
		err = f.buildInStepsLocked(sets, rules, contents)
	}
	if err == nil {
		f.sets = sets
	}
	return err
}

// A piece appends a part of the tables' contents to the transaction. It has at most some 40 kB.
type piece func() error

const (
	rulesPerPiece = 25
	// piecesPerStep is how many pieces fit into the smallest socket buffer.
	piecesPerStep = 8
)

// contentsLocked returns the pieces that fill empty sets and chains. The base chains come last.
func (f *Firewall) contentsLocked(sets map[string]bool, els encodedSets, flows map[string][]nftables.SetElement, rules ruleset.Selection) (list []piece) {
	for _, d := range f.rs.Sets {
		entries := flows[d.Name()]
		if !d.Spare && !d.Counts {
			entries = els[d.Lookup()]
		}
		for some := range slices.Chunk(entries, nftChunk) {
			if sets[d.Name()] {
				list = append(list, func() error { return f.conn.SetAddElements(d.NFT(), some) })
			}
		}
	}
	for _, isBase := range []bool{false, true} {
		for _, c := range rules.Chains {
			if (c.Hooknum != nil) != isBase {
				continue
			}
			for some := range slices.Chunk(rules.Rules[c.Name], rulesPerPiece) {
				list = append(list, func() error {
					for _, n := range some {
						f.queueRuleLocked(c, n)
					}
					return nil
				})
			}
		}
	}
	return list
}

// queueEmptyTablesLocked queues new tables with empty sets and chains, in place of the present ones.
func (f *Firewall) queueEmptyTablesLocked(sets map[string]bool, rules ruleset.Selection) error {
	for _, t := range f.rs.Tables {
		f.conn.AddTable(t) // add the table first, because deleting a missing table would fail
		f.conn.DelTable(t)
		f.conn.AddTable(t)
	}
	for _, c := range rules.Chains {
		f.conn.AddChain(c)
	}
	return f.queueSetsLocked(func(name string) bool { return sets[name] })
}

func (f *Firewall) buildAtOnceLocked(deadline time.Time, sets map[string]bool, rules ruleset.Selection, contents []piece) error {
	if err := f.queueEmptyTablesLocked(sets, rules); err != nil {
		return err
	}
	return f.commitPiecesLocked(deadline, contents)
}

// buildInStepsLocked is for tables that do not fit into one transaction. Until they are complete, containers on bridges
// neither send nor receive. So it goes on after its caller's deadline. If it fails halfway, the next read finds the tables
// damaged.
func (f *Firewall) buildInStepsLocked(sets map[string]bool, rules ruleset.Selection, contents []piece) error {
	nextDeadline := func() time.Time { return time.Now().Add(nftTimeout) }
	if err := f.queueEmptyTablesLocked(sets, rules); err != nil {
		return err
	}
	hold := f.rs.Hold()
	for _, r := range hold {
		f.conn.AddChain(r.Chain)
		f.conn.AddRule(r)
	}
	if err := f.flushLocked(nextDeadline()); err != nil {
		return err
	}
	for some := range slices.Chunk(contents, piecesPerStep) {
		if err := f.commitPiecesLocked(nextDeadline(), some); err != nil {
			return err
		}
	}
	for _, r := range hold {
		f.conn.FlushChain(r.Chain)
		f.conn.DelChain(r.Chain)
	}
	return f.flushLocked(nextDeadline())
}

func (f *Firewall) commitPiecesLocked(deadline time.Time, pieces []piece) error {
	for _, queue := range pieces {
		if err := queue(); err != nil {
			return err
		}
	}
	return f.flushLocked(deadline)
}

const (
	// maxCopiedFlows is how many recorded flows of a set are copied to a new table. There may be a million.
	maxCopiedFlows = 1 << 14
	// flowsTimeout limits the time to read the recorded flows. Listing a full set may take longer than nftTimeout.
	flowsTimeout = 2 * time.Second
)

// flowsLocked returns the flows that the policy rules have recorded, by set name. It skips sets of an unexpected type.
// With an error, it also returns the sets that it has read so far.
func (f *Firewall) flowsLocked(deadline time.Time) (all map[string][]nftables.SetElement, err error) {
	sock := f.sock
	if err := sock.SetWriteDeadline(deadline); err != nil {
		return nil, err
	}
	timer := time.AfterFunc(time.Until(deadline), func() { _ = sock.Close() }) // That ends a listing, whose error tells.
	defer func() {
		if !timer.Stop() {
			err = os.ErrDeadlineExceeded
		}
	}()
	all = map[string][]nftables.SetElement{}
	for _, d := range f.rs.Sets {
		if !d.RecordsFlows() {
			continue
		}
		s, err := f.conn.GetSetByName(d.Table, d.Name())
		if errors.Is(err, unix.ENOENT) || err == nil && !sameSet(s, d.NFT()) {
			continue
		}
		if err != nil {
			return all, err
		}
		els, err := f.conn.GetSetElements(s)
		if err != nil {
			return all, err
		}
		els = els[:min(len(els), maxCopiedFlows)]
		for i, e := range els {
			els[i] = nftables.SetElement{Key: e.Key, Timeout: max(e.Expires, time.Second)}
		}
		all[d.Name()] = els
	}
	return all, nil
}
