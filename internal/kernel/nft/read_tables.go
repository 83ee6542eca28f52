package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// loadLocked reads the tables back and sets have and intact. exists is false if the kernel has neither table. Until f
// has known intact tables, the elements of damaged ones are added to have, so that a rebuild loses none. If only f has
// changed the tables, it reads nothing: with a thousand networks, that saves thousands of elements every 30 s.
//
// It calls nextDeadline before each chain and set. A read takes hundreds of requests, and on a busy host that is slow,
// although the kernel replies to each.
func (f *Firewall) loadLocked(nextDeadline func() time.Time) (exists bool, err error) {
	return f.loadBetweenLocked(nextDeadline, func() error { return f.sock.SetWriteDeadline(nextDeadline()) })
}

// errSuperseded aborts a read during which another call read or rebuilt the tables.
var errSuperseded = errors.New("read or rebuilt by another call")

// loadBetweenLocked is like loadLocked, but calls pause before each set. pause may release mu: other calls then apply
// their changes to f.fresh too.
func (f *Firewall) loadBetweenLocked(nextDeadline func() time.Time, pause func() error) (exists bool, err error) {
	if err := f.sock.SetWriteDeadline(nextDeadline()); err != nil {
		return false, err
	}
	gen, err := readGeneration(f.sock)
	if err == nil && f.intact && gen == f.gen {
		return true, nil
	}
	if err != nil {
		f.intact, f.gen = false, 0
		return false, err
	}
	f.gen, f.fresh = gen, map[datapath.Element]bool{}
	exists, damage, err := f.readLocked(nextDeadline, pause)
	if errors.Is(err, errSuperseded) {
		return exists, err
	}
	els := f.fresh
	f.fresh = nil
	if err == nil && exists && damage == "" {
		f.have, f.intact = els, true
		f.noElsewhere.Store(false)
		return true, nil
	}
	f.intact, f.gen = false, 0
	if err != nil || !exists {
		f.old = f.old && err != nil
		return exists, err
	}
	if !f.trustsCacheLocked() {
		maps.Copy(f.have, els)
	}
	f.noElsewhere.Store(false)
	f.log.WithField("damage", damage).Debug("nft table is damaged or of another version")
	return true, nil
}

// resumeLocked continues after a pause, unless the elements read so far are obsolete.
func (f *Firewall) resumeLocked(deadline time.Time) error {
	if f.fresh == nil {
		return errSuperseded
	}
	return f.sock.SetWriteDeadline(deadline)
}

// readLocked reads the tables' elements into fresh, and describes the first damage that it finds. If there is none,
// it has set usage, installed and handle.
func (f *Firewall) readLocked(nextDeadline func() time.Time, pause func() error) (exists bool, damage string, err error) {
	tables, err := f.tablesLocked()
	if err != nil {
		return false, "", err
	}
	for _, t := range f.rs.Tables {
		exists = exists || slices.Contains(tables, title(t))
	}
	if !exists {
		return false, "", nil
	}
	handle, err := f.readHandleLocked()
	if err != nil {
		return true, "", err
	}
	if f.trustsCacheLocked() && handle != f.handle {
		return true, "another program has replaced the table", nil
	}
	whole, err := f.elementsLocked(pause)
	if err != nil {
		return true, "", err
	}
	if !whole {
		return true, "a set or element has an unexpected form", nil
	}
	// The rules are read last, and without a pause, because they depend on the elements.
	f.usage = usageOf(f.fresh)
	f.installed, damage, err = f.checkRulesLocked(f.usage.Features(), nextDeadline)
	if err == nil && damage == "" {
		f.handle = handle
	}
	return true, damage, err
}

// Generation returns the generation of the kernel's tables, which every change of any program raises, or 0
// if it is unknown.
func (f *Firewall) Generation(ctx context.Context) uint32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.dialLocked() != nil || f.sock.SetWriteDeadline(deadline(ctx)) != nil {
		return 0
	}
	gen, err := readGeneration(f.sock)
	if err != nil {
		f.closeSocketLocked()
		return 0
	}
	return gen
}

// readGeneration returns the generation of the kernel's tables. Each transaction of any program adds
// one. It is never 0.
func readGeneration(sock *netlink.Conn) (gen uint32, err error) {
	msgs, err := sock.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETGEN, Flags: netlink.Request},
		Data:   make([]byte, 4), // an empty struct nfgenmsg selects any family
	})
	if err != nil {
		return 0, fmt.Errorf("read the generation: %w", err)
	}
	for _, m := range msgs {
		if len(m.Data) < 4 {
			continue
		}
		ad, err := netlink.NewAttributeDecoder(m.Data[4:])
		if err != nil {
			return 0, fmt.Errorf("read the generation: %w", err)
		}
		ad.ByteOrder = binary.BigEndian
		for ad.Next() {
			if ad.Type() == unix.NFTA_GEN_ID {
				gen = ad.Uint32()
			}
		}
	}
	if gen == 0 {
		return 0, errors.New("read the generation: the kernel's reply has none")
	}
	return gen, nil
}

// elementsLocked reads all of weft's sets that have the expected form into fresh. whole is false if one has
// another form, or if it contains an element that Element cannot represent. A missing set has no elements, and no rule
// uses it. Nor does a rule use the sets that other programs add.
func (f *Firewall) elementsLocked(pause func() error) (whole bool, err error) {
	whole = true
	for _, d := range f.rs.Sets {
		if err := pause(); err != nil {
			return false, err
		}
		want := d.NFT()
		s, err := f.conn.GetSetByName(d.Table, want.Name)
		if errors.Is(err, unix.ENOENT) {
			delete(f.sets, want.Name)
			continue
		}
		if err != nil {
			return false, fmt.Errorf("read set %s: %w", d.Name(), err)
		}
		f.sets[want.Name] = true
		if !sameSet(s, want) {
			whole = false
			continue
		}
		if d.Counts || d.Constant != nil {
			continue
		}
		raw, err := f.conn.GetSetElements(want)
		if errors.Is(err, unix.ENOENT) { // Another program has just deleted the table.
			whole = false
			continue
		}
		if err != nil {
			return false, fmt.Errorf("list elements of %s: %w", d.Name(), err)
		}
		some, ok := d.Decode(raw)
		interruptedRefill := d.Spare && len(raw) > 0 // a rebuild moves the elements of a spare set back to their own set
		whole = whole && ok && !interruptedRefill
		for _, e := range some {
			f.fresh[e] = true
		}
	}
	return whole, nil
}

func sameSet(s, want *nftables.Set) bool {
	isVerdictMap := want.DataType.GetNFTMagic() == nftables.TypeVerdict.GetNFTMagic() // The kernel chooses the size of a verdict.
	return s.KeyType.GetNFTMagic() == want.KeyType.GetNFTMagic() && s.KeyType.Bytes == want.KeyType.Bytes &&
		s.DataType.GetNFTMagic() == want.DataType.GetNFTMagic() && (isVerdictMap || s.DataType.Bytes == want.DataType.Bytes) &&
		s.IsMap == want.IsMap && s.Interval == want.Interval && s.Concatenation == want.Concatenation
}

// Tables returns all tables of the families in which weft has one, such as "inet weft".
func (f *Firewall) Tables(ctx context.Context) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.dialLocked(); err != nil {
		return nil, err
	}
	err := f.sock.SetWriteDeadline(deadline(ctx))
	if err != nil {
		return nil, err
	}
	list, err := f.tablesLocked()
	if err != nil {
		f.closeSocketLocked()
	}
	return list, err
}

func (f *Firewall) tablesLocked() (titles []string, err error) {
	for _, t := range f.rs.Tables {
		list, err := f.conn.ListTablesOfFamily(t.Family)
		if err != nil {
			return nil, fmt.Errorf("list nft tables: %w", err)
		}
		for _, t := range list {
			titles = append(titles, title(t))
		}
	}
	return titles, nil
}

// title returns the table's family and name.
func title(t *nftables.Table) string {
	if t.Family == nftables.TableFamilyBridge {
		return "bridge " + t.Name
	}
	return "inet " + t.Name
}
