package options

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

// First is the option that creates a space although no other host answers.
const First = "space.first"

// Reserve is the prefix of a reservation's key; the name follows.
const Reserve = "reserve."

// Pool holds the parsed --ipam-opt options of a pool.
type Pool struct {
	Space      string
	First      bool          // create the space although no other host answers
	DHCP       string        // the link whose DHCP server assigns the addresses
	Quarantine time.Duration // of a released address, or book.QuarantineRemote
	// Keep is how long a name keeps an address after its release; negative:
	// until the pool needs it.
	Keep         time.Duration
	Reserved     map[string]Reservation // by name
	PerContainer map[string]DHCPOptions // by name; "" applies to all containers
	fallback     []netip.Prefix         // ranges for the time when no DHCP server answers
	// Raw has the options as they are recorded. It omits space, which is part of the pool ID, and space.first, which
	// applies to one request only.
	Raw map[string]string
}

// Default returns the options of a network that has none.
func Default() Pool { return Pool{Quarantine: book.QuarantineRemote, Keep: -1} }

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

// Parse parses the options of a pool; prefix is zero if weft chooses the subnet. The leader of a
// swarm adds entries of its own to the same map.
func Parse(all map[string]string, prefix netip.Prefix) (Pool, error) {
	o := Default()
	for _, k := range slices.Sorted(maps.Keys(all)) {
		v := all[k]
		var err error
		name, reserve := strings.CutPrefix(k, Reserve)
		switch {
		case k == "space":
			o.Space, err = v, space.CheckName(v)
		case k == First:
			if o.First = v == "true"; !o.First && v != "false" {
				err = errors.New("use true or false")
			}
		case k == "dhcp":
			o.DHCP, err = v, space.CheckLink(v)
		case k == "quarantine":
			o.Quarantine, err = parseTime(v)
		case k == "keep":
			o.Keep, err = parseTime(v)
		case k == Fallback:
			err = o.setFallback(v)
		case reserve:
			err = o.reserve(name, v, prefix)
		case strings.HasPrefix(k, "com.docker.network.") || k == plugin.OptionRequestAddressType:
			continue
		default:
			var known bool
			if known, err = o.setDHCPOption(k, v); !known {
				return o, unknownOption(k)
			}
		}
		if err != nil {
			return o, fmt.Errorf("ipam option %s=%s: %w", k, v, err)
		}
		if k != "space" && k != First {
			if o.Raw == nil {
				o.Raw = map[string]string{}
			}
			o.Raw[k] = v
		}
	}
	if o.First && o.Space == "" {
		return o, fmt.Errorf("ipam option %s: there is no space; add space=NAME, or leave it out", First)
	}
	if o.Space != "" && o.DHCP != "" {
		return o, fmt.Errorf("ipam option space=%s: with dhcp=%s, the server assigns the addresses of all hosts; leave space out", o.Space, o.DHCP)
	}
	if _, ok := o.Raw["quarantine"]; ok && o.DHCP != "" {
		return o, fmt.Errorf("ipam option dhcp=%s: the server decides when to reuse a released address; leave quarantine out", o.DHCP)
	}
	return o, o.needsDHCP()
}

func unknownOption(key string) error {
	words := append([]string{"space", First, Ranges, "dhcp", "quarantine", "keep", Fallback}, dhcpKeys...)
	valid := append(slices.Clone(words), Reserve+"NAME")
	word, _, _ := strings.Cut(key, ".")
	near := cmp.Or(plugin.Nearest(key, words), plugin.Nearest(word, append(words, "reserve")))
	if near+"." == Reserve {
		near += ".NAME"
	}
	if near == "" {
		return fmt.Errorf("ipam option %q is not known: valid are %s; options of the network itself are given with -o (Compose: driver_opts)", Clip(key), strings.Join(valid, ", "))
	}
	return fmt.Errorf("ipam option %q is not known: did you mean %q? valid are %s", Clip(key), near, strings.Join(valid, ", "))
}

// parseTime parses a duration such as 90s, 5m, 24h or 0.
func parseTime(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("not a duration; write it as 90s, 5m or 24h, or 0 for none")
	}
	return d, nil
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
	if err := book.CheckName(name); err != nil {
		return r, err
	}
	addressed := false
	for part := range strings.SplitSeq(value, ",") {
		part = strings.TrimSpace(part)
		if hw, err := net.ParseMAC(part); err == nil {
			if len(hw) != len(r.MAC) || hw[0]&1 != 0 || MAC(hw) == (MAC{}) {
				return r, fmt.Errorf("%s: not the MAC address of one interface; write it as 02:42:c0:a8:01:14", part)
			}
			r.MAC = MAC(hw)
			continue
		}
		a, err := netip.ParseAddr(part)
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return r, fmt.Errorf("%q: neither an address nor a MAC address; write it as 192.168.1.20 or 192.168.1.20,02:42:c0:a8:01:14", part)
		}
		addressed = true
		if a.Is4() != prefix.Addr().Is4() {
			continue
		}
		if first, last := book.Usable(prefix); !prefix.Contains(a) || a.Less(first) || last.Less(a) {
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

// Text formats options for messages.
func Text(o map[string]string) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(o)) {
		all = append(all, k+"="+o[k])
	}
	return cmp.Or(strings.Join(all, ", "), "no options")
}

// Clip shortens user input for an error message and keeps it on one line.
func Clip(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s[:min(len(s), 80)], "\n", " "), "?")
}
