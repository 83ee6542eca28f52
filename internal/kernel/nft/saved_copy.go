package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// A saved firewall brings back a copy of the tables, with the elements that they had when it was saved. A running
// process tells the copy by its handle, and replaces it from its cache. A starting one cannot, so it adopts the
// elements, and repair deletes those that no record needs.

// nftaTableHandle is NFTA_TABLE_HANDLE of linux/netfilter/nf_tables.h.
const nftaTableHandle = 4

// readHandleLocked returns the handle of the inet table, or 0 if that is missing. Every new table gets another one.
func (f *Firewall) readHandleLocked() (handle uint64, err error) {
	ae := netlink.NewAttributeEncoder()
	ae.String(unix.NFTA_TABLE_NAME, f.rs.Name)
	name, err := ae.Encode()
	if err != nil {
		return 0, err
	}
	msgs, err := f.sock.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETTABLE, Flags: netlink.Request},
		Data:   append([]byte{unix.NFPROTO_INET, 0, 0, 0}, name...), // struct nfgenmsg comes first
	})
	if errors.Is(err, unix.ENOENT) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the table's handle: %w", err)
	}
	if len(msgs) != 1 || len(msgs[0].Data) < 4 {
		return 0, errors.New("read the table's handle: unexpected reply")
	}
	ad, err := netlink.NewAttributeDecoder(msgs[0].Data[4:])
	if err != nil {
		return 0, err
	}
	ad.ByteOrder = binary.BigEndian
	for ad.Next() {
		if ad.Type() == nftaTableHandle {
			handle = ad.Uint64()
		}
	}
	return handle, ad.Err()
}

// trustsCacheLocked reports whether f is past adopting the elements of tables that it has not built.
func (f *Firewall) trustsCacheLocked() bool { return f.handle != 0 || f.renewed }

// noteHandleLocked records the handle of rebuilt tables. If that fails, they are adopted or rebuilt after the next read.
func (f *Firewall) noteHandleLocked() {
	handle, err := f.readHandleLocked()
	if err != nil {
		f.log.WithError(err).Debug("cannot identify the rebuilt nft tables")
		f.closeSocketLocked()
	}
	f.handle = handle
}

// rebuildUnusedLocked replaces damaged tables or a copy if no network has elements. Repair would miss nothing then, and
// the ports of a copy would stay published.
func (f *Firewall) rebuildUnusedLocked(ctx context.Context) error {
	for e := range f.have {
		if !ruleset.Private(e.Set) {
			return nil
		}
	}
	err := f.transactLocked(deadline(ctx), nil, nil)
	f.rebuilt = false
	return err
}

// overlappedLocked returns the existing subnets and port ranges that are not in need, and overlap a missing one that
// is. The kernel would refuse the latter. It leaves policies to replacedZonesLocked and repair.
func (f *Firewall) overlappedLocked(need []datapath.Element) (overlapped []datapath.Element) {
	needed := map[datapath.Element]bool{}
	missing := map[ruleset.Lookup][]datapath.Element{}
	for _, e := range need {
		needed[e] = true
		lookup := ruleset.LookupOf(e)
		if !f.have[e] && !e.Policed() && f.rs.BySet[lookup].Interval() {
			missing[lookup] = append(missing[lookup], e)
		}
	}
	for e := range f.have {
		lookup := ruleset.LookupOf(e)
		overlaps := func(m datapath.Element) bool { return conflicts(f.rs.BySet[lookup], m, e) }
		if !needed[e] && slices.ContainsFunc(missing[lookup], overlaps) {
			overlapped = append(overlapped, e)
		}
	}
	return overlapped
}
