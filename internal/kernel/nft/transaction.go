package nft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// applyLocked adds and removes elements in one transaction. If that fails because the table has
// changed, it reads the table and retries once. It returns the added elements.
func (f *Firewall) applyLocked(ctx context.Context, add, del []datapath.Element) ([]datapath.Element, error) {
	if !f.framesLocked() {
		if slices.ContainsFunc(add, func(e datapath.Element) bool { return e.Set == datapath.SetPoliced }) {
			return nil, errNoFrames
		}
		switched := func(e datapath.Element) bool { return e.Set.Switched() }
		add, del = slices.DeleteFunc(slices.Clone(add), switched), slices.DeleteFunc(slices.Clone(del), switched)
	}
	del = append(del, f.replacedLocked(add)...)
	var added []datapath.Element
	for attempt := 0; ; attempt++ {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("change nft tables %s: %w", f.rs.Name, err)
		}
		if err := f.dialLocked(); err != nil {
			return nil, err
		}
		missing, surplus := f.missingLocked(add), f.presentLocked(del)
		switch {
		case !f.intact:
			added = dedup(add) // a damaged table counts as lacking all elements, whatever the cache says
		case attempt == 0:
			added = missing
		}
		if len(missing) == 0 && len(surplus) == 0 && (f.intact || len(add) == 0) {
			return added, nil
		}
		err := f.transactLocked(deadline(ctx), missing, surplus)
		if err == nil {
			return added, nil
		}
		if errors.Is(err, errElement) {
			return nil, err
		}
		f.closeSocketLocked()
		f.gen = 0
		if isTooLarge(err) {
			return nil, errTooLarge(err)
		}
		if attempt > 0 {
			return nil, f.explainLocked(err, missing)
		}
		f.log.WithError(err).Debug("nft transaction failed, reading the table again")
		if lerr := f.dialLocked(); lerr != nil {
			return nil, errors.Join(err, lerr)
		}
		if _, lerr := f.loadLocked(func() time.Time { return deadline(ctx) }); lerr != nil {
			f.closeSocketLocked()
			return nil, fmt.Errorf("change nft tables %s: %w", f.rs.Name, errors.Join(err, lerr))
		}
	}
}

// dedup returns the elements without duplicates, in their original order.
func dedup(els []datapath.Element) []datapath.Element {
	seen := make(map[datapath.Element]bool, len(els))
	return slices.DeleteFunc(slices.Clone(els), func(e datapath.Element) bool {
		known := seen[e]
		seen[e] = true
		return known
	})
}

func (f *Firewall) missingLocked(els []datapath.Element) []datapath.Element {
	return slices.DeleteFunc(dedup(els), func(e datapath.Element) bool { return f.have[e] })
}

func (f *Firewall) presentLocked(els []datapath.Element) []datapath.Element {
	return slices.DeleteFunc(dedup(els), func(e datapath.Element) bool { return !f.have[e] })
}

// transactLocked adds missing and removes present elements in one transaction, and updates the cache f.have. The rules
// and sets of a feature arrive in the transaction of its first element, and leave in that of its last.
func (f *Firewall) transactLocked(deadline time.Time, add, del []datapath.Element) error {
	if !f.intact {
		want := maps.Clone(f.have)
		for _, e := range del {
			delete(want, e)
		}
		for _, e := range add {
			want[e] = true
		}
		usage := usageOf(want)
		if err := f.rebuildLocked(deadline, want, usage.Features()); err != nil {
			return err
		}
		f.noteHandleLocked()
		f.usage, f.installed = usage, usage.Features()
		f.have, f.fresh, f.intact, f.rebuilt, f.gen = want, nil, true, true, 0
		if f.restored != nil && !f.old { // an upgrade does not interrupt connections
			f.restored(slices.Collect(maps.Keys(want)))
		}
		f.old = false
		return nil
	}
	less, err := f.encode(del)
	if err != nil {
		return err
	}
	more, err := f.encode(add)
	if err != nil {
		return err
	}
	usage := f.usage
	for _, e := range del {
		usage.Count(e, -1)
	}
	for _, e := range add {
		usage.Count(e, 1)
	}
	inUse := usage.Features()
	sets := f.setsAfterLocked(inUse, more, del)
	// The kernel deletes a whole set much faster than its elements.
	maps.DeleteFunc(less, func(l ruleset.Lookup, _ []nftables.SetElement) bool { return !sets[f.rs.BySet[l].Name()] })
	refills, err := f.planRefillsLocked(less, del)
	if err != nil {
		return err
	}
	queueLayout := func() error { return f.queueLayoutLocked(inUse, sets) }
	if len(refills) > 0 {
		err = f.commitWithRefillLocked(deadline, less, more, refills, queueLayout)
	} else if err = queueLayout(); err == nil {
		err = f.commitLocked(deadline, less, more)
	}
	if err != nil {
		return err
	}
	f.usage, f.installed, f.sets = usage, inUse, sets
	for _, e := range del {
		delete(f.have, e)
		delete(f.fresh, e)
	}
	for _, e := range add {
		f.have[e] = true
		if f.fresh != nil {
			f.fresh[e] = true
		}
	}
	return nil
}

// encodedSets has elements in the kernel's form, by set.
type encodedSets = map[ruleset.Lookup][]nftables.SetElement

// commitLocked sends one transaction: what is queued already, the deletion of less, and the addition of more.
func (f *Firewall) commitLocked(deadline time.Time, less, more encodedSets) error {
	// Queue the deletions first: a map's key may get another value in the same transaction.
	if err := queueElements(f.rs.BySet, less, f.conn.SetDeleteElements); err != nil {
		return err
	}
	if err := queueElements(f.rs.BySet, more, f.conn.SetAddElements); err != nil {
		return err
	}
	// If another program made a change, the table must be read again: this transaction may add only elements that exist
	// already, and then does not raise the generation.
	if f.gen != 0 {
		if err := f.sock.SetWriteDeadline(deadline); err != nil {
			return err
		}
		if gen, err := readGeneration(f.sock); err != nil || gen != f.gen {
			f.gen = 0
		}
	}
	if err := f.flushLocked(deadline); err != nil {
		return err
	}
	if f.gen != 0 {
		f.gen++
	}
	return nil
}

// errElement marks an element that was rejected before the kernel saw it.
var errElement = errors.New("not usable")

// encode groups the elements by set, in the kernel's form and in the order that is fastest to delete.
func (f *Firewall) encode(els []datapath.Element) (encodedSets, error) {
	bySet := encodedSets{}
	for _, e := range els {
		d, ok := f.rs.BySet[ruleset.LookupOf(e)]
		if !ok {
			return nil, fmt.Errorf("%v: no such set: %w", e, errElement)
		}
		encoded, err := d.Encode(e)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", err, errElement)
		}
		bySet[d.Lookup()] = append(bySet[d.Lookup()], encoded...)
	}
	for l, encoded := range bySet {
		sortIntervals(f.rs.BySet[l], encoded)
	}
	return bySet, nil
}

// queueElements appends elements to the transaction, in chunks.
func queueElements(sets map[ruleset.Lookup]ruleset.Set, bySet encodedSets, queue func(*nftables.Set, []nftables.SetElement) error) error {
	for l, encoded := range bySet {
		set := sets[l].NFT()
		for piece := range slices.Chunk(encoded, nftChunk) {
			if err := queue(set, piece); err != nil {
				return fmt.Errorf("set %s: %w", set.Name, err)
			}
		}
	}
	return nil
}

func (f *Firewall) flushLocked(deadline time.Time) error {
	if err := f.sock.SetWriteDeadline(deadline); err != nil {
		return err
	}
	return f.conn.Flush()
}

// deadline returns the deadline of ctx, or nftTimeout from now if that is earlier.
func deadline(ctx context.Context) time.Time {
	limit := time.Now().Add(nftTimeout)
	if d, ok := ctx.Deadline(); ok && d.Before(limit) {
		return d
	}
	return limit
}
