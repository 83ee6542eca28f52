package nft

import (
	"context"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Attempts returns the connections that the rules have recorded within [datapath.RecordTimeout]. A rebuild of the
// tables loses them.
func (f *Firewall) Attempts(ctx context.Context) (map[datapath.Attempt]datapath.AttemptCount, error) {
	f.mu.Lock()
	sets := f.rs.Sets
	f.mu.Unlock()
	attempts := map[datapath.Attempt]datapath.AttemptCount{}
	for _, d := range sets {
		if d.Attempts == nil {
			continue
		}
		if err := f.readAttempts(ctx, d, attempts); err != nil {
			return nil, err
		}
	}
	return attempts, nil
}

// readAttempts adds the entries of one set. It takes the lock itself, so that a starting container waits for one set
// at most.
func (f *Firewall) readAttempts(ctx context.Context, d ruleset.Set, attempts map[datapath.Attempt]datapath.AttemptCount) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.intact { // there may be no table yet
		return nil
	}
	els, err := f.filledSetLocked(ctx, d)
	if err != nil {
		return err
	}
	for _, el := range els {
		e, err := d.Unpack(el.Key, nil)
		if err != nil {
			continue
		}
		count := datapath.AttemptCount{Expires: el.Expires}
		if el.Counter != nil {
			count.Packets = el.Counter.Packets
		}
		attempts[datapath.Attempt{Kind: *d.Attempts, Link: e.Link, From: e.Net.Addr(), To: e.To, Proto: e.Proto, Port: e.Port}] = count
	}
	return nil
}
