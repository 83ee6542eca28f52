package options

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Reserve is the prefix of a reservation's key; the name follows.
const Reserve = "reserve."

// MAC is the hardware address of one interface; zero means none.
type MAC = [6]byte

// Reservation is the address, and perhaps the MAC address, reserved for a name in one pool.
type Reservation struct {
	Addr netip.Addr
	MAC  MAC
}

// String returns the form that [ParseReservation] reads.
func (r Reservation) String() string {
	if r.MAC == (MAC{}) {
		return r.Addr.String()
	}
	return r.Addr.String() + "," + net.HardwareAddr(r.MAC[:]).String()
}

// reserve parses ADDRESS[,MAC]. The value may have one address per IP family, because the engine
// sends the same options with both pools of a network.
func (o *Pool) reserve(name, value string, prefix netip.Prefix) error {
	r, err := ParseReservation(name, value, prefix)
	if err != nil || !r.Addr.IsValid() {
		return err
	}
	for other, have := range o.Reserved {
		if have.Addr == r.Addr && other != name {
			return fmt.Errorf("%s is already reserved for %s; choose another", r.Addr, other)
		}
	}
	if o.Reserved == nil {
		o.Reserved = map[string]Reservation{}
	}
	o.Reserved[name] = r
	return nil
}

// ParseReservation returns the part of a reservation that applies to the pool prefix. The address
// is zero if the reservation has one of the other family only.
func ParseReservation(name, value string, prefix netip.Prefix) (r Reservation, err error) {
	if !prefix.IsValid() {
		return r, fmt.Errorf("no subnet given; set --subnet to the subnet of the address")
	}
	if err := allocator.CheckName(name); err != nil {
		return r, err
	}
	addressed := false
	for _, part := range input.List(respellReservation(value)) {
		if hw, err := net.ParseMAC(part); err == nil {
			if len(hw) != len(r.MAC) || hw[0]&1 != 0 || MAC(hw) == (MAC{}) {
				return r, fmt.Errorf("%s: not the MAC address of one interface; write it as 02:42:c0:a8:01:14", part)
			}
			r.MAC = MAC(hw)
			continue
		}
		if p, err := netip.ParsePrefix(part); err == nil {
			return r, fmt.Errorf("%s: the subnet gives the mask; write %s", p, p.Addr())
		}
		a, err := input.Address(part)
		if err != nil && input.LooksLikeAddress(part) {
			return r, err
		}
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return r, fmt.Errorf("%q: neither an address nor a MAC address; write it as 192.168.1.20 or 192.168.1.20,02:42:c0:a8:01:14", part)
		}
		addressed = true
		if a.Is4() != prefix.Addr().Is4() {
			continue
		}
		if first, last := allocator.Usable(prefix); !prefix.Contains(a) || a.Less(first) || last.Less(a) {
			return r, fmt.Errorf("%s: not usable in subnet %s; choose one from %s to %s", a, prefix, first, last)
		}
		if r.Addr.IsValid() {
			return r, fmt.Errorf("two addresses of subnet %s; a name can have only one", prefix)
		}
		r.Addr = a
	}
	if !addressed {
		return r, fmt.Errorf("no address; write it as 192.168.1.20 or 192.168.1.20,02:42:c0:a8:01:14")
	}
	return r, nil
}

// ParseReserved parses the output of [Texts] for the pool prefix.
func ParseReserved(texts map[string]string, prefix netip.Prefix) (map[string]Reservation, error) {
	all := map[string]Reservation{}
	for name, v := range texts {
		r, err := ParseReservation(name, v, prefix)
		if err != nil {
			return nil, fmt.Errorf("reserved for %s: %w", name, err)
		}
		all[name] = r
	}
	return all, nil
}

// Texts formats reservations; it returns nil for none.
func Texts(all map[string]Reservation) map[string]string {
	var texts map[string]string
	for name, r := range all {
		if texts == nil {
			texts = map[string]string{}
		}
		texts[name] = r.String()
	}
	return texts
}
