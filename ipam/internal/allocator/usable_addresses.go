package allocator

import (
	"fmt"
	"net/netip"
	"strings"

	"go4.org/netipx"
)

// CheckSubnet returns an error if containers cannot have addresses from a subnet.
func CheckSubnet(p netip.Prefix) error {
	a := p.Addr()
	switch {
	case p != p.Masked():
		return fmt.Errorf("subnet %s: has bits outside its mask; write %s", p, p.Masked())
	case p.Bits() <= 0, a.Is4In6(), a.Zone() != "":
		return fmt.Errorf("subnet %s: not a subnet; write it as 10.0.0.0/24 or fd00:1::/64", p)
	case a.IsMulticast(), a.IsLoopback(), a.IsUnspecified():
		return fmt.Errorf("subnet %s: multicast, loopback or unspecified; choose another", p)
	}
	return nil
}

// CheckRange returns an error if no address can be chosen from a subnet, or from a range of it
// (--ip-range). The zero range is the whole subnet.
func CheckRange(subnet, sub netip.Prefix) error {
	if err := CheckSubnet(subnet); err != nil || !sub.IsValid() {
		return err
	}
	if sub.Bits() <= subnet.Bits() || !subnet.Contains(sub.Addr()) || sub != sub.Masked() {
		return fmt.Errorf("ip-range %s: not part of subnet %s; choose one that is", sub, subnet)
	}
	if first, last := Range(subnet, sub); last.Less(first) {
		return fmt.Errorf("ip-range %s of subnet %s has no usable address; choose a larger one", sub, subnet)
	}
	return nil
}

// Usable returns the first and last address that may be used. It leaves out an IPv4 subnet's
// network and broadcast address and an IPv6 subnet's router anycast address (RFC 4291 2.6.1). If
// the prefix has only one or two addresses, all are used (RFC 3021, RFC 6164).
func Usable(subnet netip.Prefix) (first, last netip.Addr) {
	first, last = subnet.Addr(), netipx.PrefixLastIP(subnet)
	if subnet.Bits() < first.BitLen()-1 {
		first = first.Next()
		if first.Is4() {
			last = last.Prev()
		}
	}
	return first, last
}

// Range returns the first and last address that may be chosen automatically, from a range of the
// subnet or, if that is zero, from the whole subnet.
func Range(subnet, sub netip.Prefix) (first, last netip.Addr) {
	first, last = Usable(subnet)
	if !sub.IsValid() {
		return first, last
	}
	if a := sub.Addr(); first.Less(a) {
		first = a
	}
	if a := netipx.PrefixLastIP(sub); a.Less(last) {
		last = a
	}
	return first, last
}

// CheckName returns an error if name cannot be a container's name and part of a key.
func CheckName(name string) error {
	if name == "" || len(name) > 255 || strings.ContainsAny(name, "/\x00 ") {
		return fmt.Errorf("%q: not the name of a container; write it as docker ps shows it", name[:min(len(name), 64)])
	}
	return nil
}
