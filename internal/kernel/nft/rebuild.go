package nft

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// rebuildLocked replaces the tables, in one transaction, with ones that have exactly these elements.
// Every packet meets either the old or the new ones.
func (f *Firewall) rebuildLocked(deadline time.Time, want map[datapath.Element]bool) error {
	els, err := f.encode(slices.Collect(maps.Keys(want)))
	if err != nil {
		return err
	}
	began := time.Now()
	asked, err := f.rememberedLocked(began.Add(rememberTime))
	deadline = deadline.Add(time.Since(began))
	if err != nil {
		f.log.WithError(err).Debug("the new nft tables do not know everybody who asked before")
		f.hangUpLocked()
		if err := f.dialLocked(); err != nil {
			return err
		}
	}
	for _, t := range f.rs.Tables {
		f.conn.AddTable(t) // deleting a missing table would fail
		f.conn.DelTable(t)
		f.conn.AddTable(t)
	}
	for _, c := range f.rs.Chains {
		f.conn.AddChain(c)
	}
	for _, d := range f.rs.Sets {
		if err := f.conn.AddSet(d.NFT(), nil); err != nil {
			return fmt.Errorf("set %s: %w", d.Name(), err)
		}
		for piece := range slices.Chunk(asked[d.Name()], nftChunk) {
			if err := f.conn.SetAddElements(d.NFT(), piece); err != nil {
				return fmt.Errorf("set %s: %w", d.Name(), err)
			}
		}
	}
	if err := f.queueLocked(els, f.conn.SetAddElements); err != nil {
		return err
	}
	for n, r := range f.rs.Rules {
		c := f.rs.Chain(r.Chain)
		f.conn.AddRule(&nftables.Rule{Table: c.Table, Chain: c, Exprs: r.Exprs, UserData: f.rs.Tag(n)})
	}
	return f.flushLocked(deadline)
}

const (
	// mostRemembered is how many elements of a set that remembers get into a new table. There may be a million.
	mostRemembered = 1 << 14
	// rememberTime limits the time to read them. The kernel may need longer to list a full set than a transaction has.
	rememberTime = 2 * time.Second
)

// rememberedLocked returns what the tables remember, by the names of the sets, as far as they have the expected form.
// With an error, it returns the sets that it has read until then.
func (f *Firewall) rememberedLocked(deadline time.Time) (map[string][]nftables.SetElement, error) {
	if err := f.sock.SetDeadline(deadline); err != nil {
		return nil, err
	}
	all := map[string][]nftables.SetElement{}
	for _, d := range f.rs.Sets {
		if !d.Remembers() {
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
		els = els[:min(len(els), mostRemembered)]
		for i, e := range els {
			els[i] = nftables.SetElement{Key: e.Key, Timeout: max(e.Expires, time.Second)}
		}
		all[d.Name()] = els
	}
	return all, nil
}
