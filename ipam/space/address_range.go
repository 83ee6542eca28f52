package space

import (
	"fmt"
	"net/netip"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// WithRange returns the ID of the pool with a range of addresses. A range that is a prefix gives the same ID as that
// --ip-range; the zero range and the whole subnet give the ID without a range.
func (k Pool) WithRange(r netipx.IPRange) ID {
	id := ID{Pool: k}
	prefixes := r.Prefixes()
	for _, p := range prefixes {
		if !id.Sub.IsValid() || p.Bits() < id.Sub.Bits() {
			id.Sub = p
		}
	}
	switch {
	case len(prefixes) > 1:
		id.Range = r
	case id.Sub == k.Prefix:
		id.Sub = netip.Prefix{}
	}
	return id
}

// Bounds returns the range, whether it is a prefix or not, or the zero range if the ID has none.
func (id ID) Bounds() netipx.IPRange {
	if id.Range.IsValid() {
		return id.Range
	}
	return netipx.RangeOfPrefix(id.Sub)
}

// RangeText returns the range as a prefix, else as FIRST-LAST, or "" if the ID has none.
func (id ID) RangeText() string {
	switch {
	case id.Range.IsValid():
		return id.Range.String()
	case id.Sub.IsValid():
		return id.Sub.String()
	}
	return ""
}

// parseRange reads the output of RangeText.
func (k Pool) parseRange(text string) (ID, error) {
	if r, err := netipx.ParseIPRange(text); err == nil {
		return k.WithRange(r), nil
	}
	sub, err := netip.ParsePrefix(text)
	return ID{Pool: k, Sub: sub}, err
}

// checkRange returns an error if no address can be chosen from the range, or if it leaves the subnet.
func (id ID) checkRange() error {
	if r := id.Range; r.IsValid() && (!id.Prefix.Contains(r.From()) || !id.Prefix.Contains(r.To())) {
		return fmt.Errorf("range %s: not part of subnet %s; choose one that is", r, id.Prefix)
	}
	return allocator.CheckRange(id.Prefix, id.Sub)
}
