package nft

import (
	"errors"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// To delete an element of an interval set, the kernel decodes every element in front of it. Deleting a thousand policy
// subnets (zones) behind those of another network takes up to 20 s. Flushing the set and adding what remains takes a
// fraction of a second.
//
// But before Linux 6.17, a transaction that does both has a moment in which packets find neither the old elements nor
// the new ones, and pass the policies of all networks. So a spare set, which the rules consult next, holds the elements
// meanwhile.
//
// Upstream: Linux 6.1.195, 7.2.13: net/netfilter/nft_set_pipapo.c, nft_pipapo_remove.
// Upstream: Linux 6.1.195 (not 7.2.13): net/netfilter/nft_lookup.c, nft_set_do_lookup.

// Removing a list still costs more than setting it. A flush spares the decoding, but the kernel drops each element from
// the lookup table separately (pipapo_drop), and a refill drops the remaining zones twice: from their set and from the
// spare one. Only deleting the set avoids that, and a set cannot be deleted while rules refer to it.

const (
	// minRefillDeletions is the smallest number of deletions from a set for which a refill is considered.
	minRefillDeletions = 32
	// maxCopiesPerDeletion is how many remaining elements a refill may copy for each deletion that it saves.
	maxCopiesPerDeletion = 64
)

// planRefillsLocked returns the sets that are cheaper to refill than to delete from, each with the elements that
// remain. del has the elements to delete, and less has the same elements in the kernel's form.
func (f *Firewall) planRefillsLocked(less encodedSets, del []datapath.Element) (encodedSets, error) {
	remaining := map[ruleset.Lookup][]datapath.Element{}
	for l := range f.rs.Spares {
		if len(less[l]) >= minRefillDeletions {
			remaining[l] = nil
		}
	}
	refills := encodedSets{}
	if len(remaining) == 0 {
		return refills, nil
	}
	deleted := make(map[datapath.Element]bool, len(del))
	for _, e := range del {
		deleted[e] = true
	}
	for e := range f.have {
		l := ruleset.LookupOf(e)
		if list, ok := remaining[l]; ok && !deleted[e] {
			remaining[l] = append(list, e)
		}
	}
	for l, list := range remaining {
		if len(list) > maxCopiesPerDeletion*len(less[l]) {
			continue
		}
		encoded, err := f.encode(list)
		if err != nil {
			return nil, err
		}
		refills[l] = encoded[l]
	}
	return refills, nil
}

// commitWithRefillLocked is like commitLocked, but flushes and refills the sets in remaining instead of deleting from
// them. It takes four steps, of which only the second changes what happens to packets. It changes its arguments.
//
// If it fails halfway, the next read finds elements in a spare set, and the tables are rebuilt with them.
func (f *Firewall) commitWithRefillLocked(deadline time.Time, less, more, remaining encodedSets, queueLayout func() error) error {
	f.gen, f.fresh = 0, nil // the flush also undoes changes of other programs, so what was read is obsolete

	// Copy the remaining elements to the spare sets.
	if err := f.fillLocked(deadline, f.rs.Spares, remaining); err != nil {
		return err
	}

	// Apply the requested change. The new elements go to the spare sets, and the sets to refill become empty. The kernel
	// switches interval sets one after the other, in this order, so a packet that finds a set empty finds its spare filled.
	if err := queueLayout(); err != nil {
		return err
	}
	added := encodedSets{}
	for l := range remaining {
		added[l] = more[l]
		delete(less, l)
		delete(more, l)
	}
	if err := queueElements(f.rs.Spares, added, f.conn.SetAddElements); err != nil {
		return err
	}
	for l := range remaining {
		f.conn.FlushSet(f.rs.BySet[l].NFT())
	}
	if err := f.commitLocked(deadline, less, more); isTooLarge(err) {
		return errors.Join(err, f.emptySparesLocked(deadline, remaining))
	} else if err != nil {
		return err
	}

	// Refill the sets that were emptied.
	for l := range remaining {
		remaining[l] = append(remaining[l], added[l]...)
	}
	if err := f.fillLocked(deadline, f.rs.BySet, remaining); err != nil {
		return err
	}
	return f.emptySparesLocked(deadline, remaining)
}

// fillLocked adds elements in transactions that fit into the smallest socket buffer.
func (f *Firewall) fillLocked(deadline time.Time, sets map[ruleset.Lookup]ruleset.Set, elements encodedSets) error {
	for l, all := range elements {
		for some := range slices.Chunk(all, nftChunk*piecesPerStep) {
			if err := queueElements(sets, encodedSets{l: some}, f.conn.SetAddElements); err != nil {
				return err
			}
			if err := f.flushLocked(deadline); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f *Firewall) emptySparesLocked(deadline time.Time, of encodedSets) error {
	for l := range of {
		f.conn.FlushSet(f.rs.Spares[l].NFT())
	}
	return f.flushLocked(deadline)
}
