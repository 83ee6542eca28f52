package ruleset

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Encode returns the kernel's form of e: one element, or two (start and end) in a set of plain
// intervals.
func (d Set) Encode(e datapath.Element) ([]nftables.SetElement, error) {
	if err := d.check(e); err != nil {
		return nil, fmt.Errorf("element %s %v: %w", e.Set, e, err)
	}
	first, last := e.Net.Addr(), e.Net.Addr()
	if d.Interval() {
		last = netipx.PrefixLastIP(e.Net)
	}
	el := nftables.SetElement{Key: d.pack(d.Key, e, first)}
	if d.isVerdictMap() {
		el.VerdictData = d.verdict(e.Deny)
	} else if len(d.data) > 0 {
		el.Val = d.pack(d.data, e, first)
	}
	if !d.Interval() {
		return []nftables.SetElement{el}, nil
	}
	if len(d.Key) > 1 {
		e.Port += e.More
		el.KeyEnd = d.pack(d.Key, e, last)
		return []nftables.SetElement{el}, nil
	}
	after := last.Next()
	if !after.IsValid() { // the range extends to the end of the address space
		return []nftables.SetElement{el}, nil
	}
	return []nftables.SetElement{el, {Key: after.AsSlice(), IntervalEnd: true}}, nil
}

// check rejects elements that would be read back with another value, because repair compares the
// two.
func (d Set) check(e datapath.Element) error {
	for _, l := range []string{e.Link, e.Out} {
		if len(l) >= unix.IFNAMSIZ || strings.ContainsRune(l, 0) {
			return fmt.Errorf("%q is not a link name", l)
		}
	}
	if d.subnets() && (!e.Net.IsValid() || e.Net != e.Net.Masked()) {
		return fmt.Errorf("%s is not a subnet", e.Net)
	}
	if int(e.Port)+int(e.More) > math.MaxUint16 {
		return fmt.Errorf("a range of %d ports from %d exceeds port 65535", int(e.More)+1, e.Port)
	}
	if e.Port&d.block != 0 {
		return fmt.Errorf("a block of %d ports cannot begin at %d", int(d.block)+1, e.Port)
	}
	if (slices.Contains(d.data, fieldTo) || slices.Contains(d.Key, fieldTo)) && (!e.To.IsValid() || e.To.Is6() != d.v6) {
		return fmt.Errorf("%s is not an address of the same family", e.To)
	}
	if e.Net.Addr().Is4In6() || e.To.Is4In6() || e.To.Zone() != "" {
		return errors.New("address in an ambiguous form")
	}
	back, err := d.Unpack(d.pack(d.Key, e, e.Net.Addr()), d.pack(d.data, e, e.Net.Addr()))
	if err != nil {
		return err
	}
	if d.subnets() {
		back.Net = e.Net // only the subnet's first address was encoded
	}
	if d.Ranged {
		back.More = e.More // only the range's first port was encoded
	}
	if back != e {
		return errors.New("its fields do not match those of the set")
	}
	return nil
}

// pack encodes the fields of e one after the other, with addr for e.Net.
func (d Set) pack(fields []field, e datapath.Element, addr netip.Addr) []byte {
	var b []byte
	for _, f := range fields {
		v := make([]byte, d.width(f, fields))
		switch f {
		case fieldLink:
			copy(v, e.Link)
		case fieldOut:
			copy(v, e.Out)
		case fieldHost, fieldSubnet:
			copy(v, addr.AsSlice())
		case fieldFamily:
			v[0] = unix.NFPROTO_IPV4
			if addr.Is6() {
				v[0] = unix.NFPROTO_IPV6
			}
		case fieldProto:
			v[0] = byte(e.Proto)
		case fieldPort, fieldPorts:
			binary.BigEndian.PutUint16(v, e.Port)
		case fieldTo:
			copy(v, e.To.AsSlice())
		case fieldToPort:
			binary.BigEndian.PutUint16(v, e.ToPort)
		case fieldDeny:
			v = packDeny(e.Deny)
		case fieldMAC:
			copy(v, e.MAC[:])
		case fieldClass:
			copy(v, e.Class.Bytes())
		case fieldPriority:
			binary.NativeEndian.PutUint32(v, uint32(e.ToPort))
		}
		b = append(b, v...)
	}
	return b
}

// Unpack decodes the key and data of a set element. A subnet is decoded as its first address.
func (d Set) Unpack(key, data []byte) (datapath.Element, error) {
	e := datapath.Element{Set: d.Set, Slot: d.slot, More: d.block}
	if d.any && d.perFamily() && !slices.Contains(d.Key, fieldHost) {
		e.Net = d.everything()
	}
	if d.perFamily() && !slices.Contains(d.Key, fieldHost) && !d.Interval() {
		e.Net = d.everything()
	}
	if err := d.unpackFields(&e, d.Key, key); err != nil {
		return datapath.Element{}, err
	}
	if err := d.unpackFields(&e, d.data, data); err != nil {
		return datapath.Element{}, err
	}
	return e, nil
}

// everything returns the prefix that stands for the whole family.
func (d Set) everything() netip.Prefix {
	if d.v6 {
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
}

func (d Set) unpackFields(e *datapath.Element, fields []field, b []byte) error {
	for _, f := range fields {
		n := d.width(f, fields)
		if len(b) < n {
			return fmt.Errorf("element of %s is too short", d.Name())
		}
		v := b[:n]
		b = b[n:]
		switch f {
		case fieldLink:
			e.Link, _, _ = strings.Cut(string(v), "\x00")
		case fieldOut:
			e.Out, _, _ = strings.Cut(string(v), "\x00")
		case fieldHost, fieldSubnet:
			a, _ := netip.AddrFromSlice(v)
			e.Net = netip.PrefixFrom(a, a.BitLen())
		case fieldFamily:
			e.Net = Set{v6: v[0] == unix.NFPROTO_IPV6}.everything()
		case fieldProto:
			e.Proto = datapath.Proto(v[0])
		case fieldPort, fieldPorts:
			e.Port = binary.BigEndian.Uint16(v)
		case fieldTo:
			e.To, _ = netip.AddrFromSlice(v)
		case fieldToPort:
			e.ToPort = binary.BigEndian.Uint16(v)
		case fieldDeny:
			e.Deny = v[verdictBytes-1] != 0
		case fieldMAC:
			e.MAC = datapath.MAC(v[:len(e.MAC)])
		case fieldClass:
			e.Class = datapath.Class(binary.BigEndian.Uint16(v))
		case fieldPriority:
			e.ToPort = uint16(binary.NativeEndian.Uint32(v))
		}
	}
	return nil
}

// Decode converts a set's elements, as the kernel lists them, to Elements. ok is false if it had to
// leave out some that Element cannot represent.
func (d Set) Decode(els []nftables.SetElement) (out []datapath.Element, ok bool) {
	ok = true
	if d.Interval() && len(d.Key) == 1 {
		els = joinIntervals(els)
	}
	for _, el := range els {
		if d.isVerdictMap() {
			el.Val = packDeny(denies(el.Val))
		}
		e, err := d.Unpack(el.Key, el.Val)
		if err == nil && d.subnets() {
			e.Net, err = d.subnet(el)
		}
		if err == nil && d.Ranged {
			e.More, err = d.more(el, e.Port)
		}
		if err != nil {
			ok = false
			continue
		}
		out = append(out, e)
	}
	return out, ok
}

// subnet returns the prefix from Key to KeyEnd, both included.
func (d Set) subnet(el nftables.SetElement) (netip.Prefix, error) {
	n := d.width(fieldSubnet, d.Key)
	if len(el.Key) < n || len(el.KeyEnd) < n {
		return netip.Prefix{}, fmt.Errorf("element of %s is not an interval", d.Name())
	}
	first, _ := netip.AddrFromSlice(el.Key[:n])
	last, _ := netip.AddrFromSlice(el.KeyEnd[:n])
	p, ok := netipx.IPRangeFrom(first, last).Prefix()
	if !ok {
		return netip.Prefix{}, fmt.Errorf("%s to %s is not a subnet", first, last)
	}
	return p, nil
}

// more returns the number of ports after first in a port range.
func (d Set) more(el nftables.SetElement, first uint16) (uint16, error) {
	end, err := d.Unpack(el.KeyEnd, el.Val)
	if err != nil || end.Port < first || end.Port == first && !d.Set.HasPortRules() {
		return 0, fmt.Errorf("element of %s is not a range of ports", d.Name())
	}
	return end.Port - first, nil
}

// joinIntervals joins the start and the end of each plain interval. The kernel lists them as two elements, and flags
// the second one, which is the first address after the interval.
func joinIntervals(els []nftables.SetElement) []nftables.SetElement {
	els = slices.Clone(els)
	slices.SortFunc(els, func(a, b nftables.SetElement) int {
		if c := bytes.Compare(a.Key, b.Key); c != 0 {
			return c
		}
		switch { // if one interval ends where the next begins, the end comes first
		case a.IntervalEnd == b.IntervalEnd:
			return 0
		case a.IntervalEnd:
			return -1
		}
		return 1
	})
	var out []nftables.SetElement
	for i, el := range els {
		if el.IntervalEnd {
			continue
		}
		if i+1 < len(els) {
			end, _ := netip.AddrFromSlice(els[i+1].Key)
			el.KeyEnd = end.Prev().AsSlice()
		} else {
			el.KeyEnd = bytes.Repeat([]byte{0xff}, len(el.Key))
		}
		out = append(out, el)
	}
	return out
}
