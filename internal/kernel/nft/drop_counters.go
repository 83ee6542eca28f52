package nft

import (
	"context"
	"fmt"
	"strings"

	"github.com/google/nftables"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Refused returns how many frames the anti-spoofing rules dropped, by port and reason. A counter expires a day after
// its last frame, and is lost if the table is rebuilt.
func (f *Firewall) Refused(ctx context.Context) (map[string]map[string]uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ports := map[string]map[string]uint64{}
	if !f.framesLocked() || !f.intact { // there may be no table yet
		return ports, nil
	}
	for _, d := range f.rs.Sets {
		if !strings.HasPrefix(d.Name(), ruleset.DroppedFor) {
			continue
		}
		els, err := f.filledSetLocked(ctx, d)
		if err != nil {
			return nil, err
		}
		for _, el := range els {
			e, err := d.Unpack(el.Key, nil)
			if err != nil || el.Counter == nil {
				continue
			}
			if ports[e.Link] == nil {
				ports[e.Link] = map[string]uint64{}
			}
			ports[e.Link][strings.TrimPrefix(d.Name(), ruleset.DroppedFor)] = el.Counter.Packets
		}
	}
	return ports, nil
}

// filledSetLocked returns the entries of a set that the rules fill themselves.
func (f *Firewall) filledSetLocked(ctx context.Context, d ruleset.Set) ([]nftables.SetElement, error) {
	if !f.sets[d.Name()] {
		return nil, nil
	}
	if err := f.dialLocked(); err != nil {
		return nil, err
	}
	if err := f.sock.SetWriteDeadline(deadline(ctx)); err != nil {
		return nil, err
	}
	els, err := f.conn.GetSetElements(d.NFT())
	if err != nil {
		f.closeSocketLocked()
		return nil, fmt.Errorf("read set %s: %w", d.Name(), err)
	}
	return els, nil
}
