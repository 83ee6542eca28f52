package options

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// Accepted options are read back from their record unchanged, and a reserved address is in the pool.
func FuzzOptions(f *testing.F) {
	for _, s := range [][5]string{
		{"reserve.web", "10.0.0.5", "keep", "24h", "10.0.0.0/24"}, {"reserve.web", "fd00::5, 10.0.0.5,02:00:00:00:00:05", "quarantine", "0", "fd00::/64"},
		{"reserve.a", "10.0.0.5", "reserve.b", "10.0.0.5", "10.0.0.0/24"}, {"dhcp", "eth0.7", "reserve.x", "10.0.0.255", "10.0.0.0/24"},
		{"space", "blue", "", "", "10.0.0.0/24"}, {"reserve.w", "10.0.0.5,02-00-00-00-00-05,", "keep", "1h1m", ""},
		{"reserve.w", "fe80::1%eth0", "dhcp", "a:1", "fe80::/64"},
		{"client_id.web", "01:02:42", "dhcp", "a", ""}, {"hostname", "none", "dhcp", "a", "10.0.0.0/24"},
		{"dhcp_fallback", "10.0.0.16/28, fd00::/120", "dhcp", "a", "10.0.0.0/24"}, {"client_id.a.b", "0x0g", "dhcp", "a", ""},
		{"vendor_class", "x y", "dhcp", "a", ""}, {"register_dns.w", "true", "dhcp_timeout", "1500ms", ""},
		{"reserve./x", "::ffff:10.0.0.5", "keep", "-1ns", "::/0"}, {"reserve.w", "0200.0000.0005,10.0.0.0", "quarantine", "9999999h", "10.0.0.0/31"},
	} {
		f.Add(s[0], s[1], s[2], s[3], s[4])
	}
	f.Fuzz(func(t *testing.T, k1, v1, k2, v2, pool string) {
		prefix, err := netip.ParsePrefix(pool)
		if err != nil || allocator.CheckSubnet(prefix) != nil {
			prefix = netip.Prefix{}
		}
		o, err := Parse(map[string]string{k1: v1, k2: v2}, prefix)
		if err != nil {
			return
		}
		again, err := Parse(o.Raw, prefix)
		if err != nil {
			t.Fatalf("%q is refused when it is read again: %v", o.Raw, err)
		}
		again.Space = o.Space // the option space is not stored in the record
		if !reflect.DeepEqual(o, again) {
			t.Fatalf("%q is read again as %+v, first it was %+v", o.Raw, again, o)
		}
		if o.Quarantine < 0 && o.Quarantine != allocator.QuarantineRemote || o.DHCP != "" && space.CheckLink(o.DHCP) != nil {
			t.Fatalf("%+v", o)
		}
		for name, perContainer := range o.PerContainer {
			s := dhcp.Identity{MAC: MAC{2}, DUID: []byte("host")}
			o.DHCPOptionsFor(name).Apply(&s, name)
			if len(s.ClientID) == 1 || len(s.ClientID) > 255 || len(s.Vendor) > 255 || o.DHCP == "" ||
				perContainer.timeout < 0 || perContainer.timeout > maxTimeout {
				t.Fatalf("%q: %+v is told of %+v", o.Raw, perContainer, s)
			}
		}
		for name, r := range o.Reserved {
			if first, last := allocator.Usable(prefix); r.Addr.Less(first) || last.Less(r.Addr) || !prefix.Contains(r.Addr) {
				t.Fatalf("%s is reserved in %s", r, prefix)
			}
			if same, err := ParseReservation(name, r.String(), prefix); err != nil || same != r {
				t.Fatalf("%s is read again as %s, %v", r, same, err)
			}
		}
	})
}
