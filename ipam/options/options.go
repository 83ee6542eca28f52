package options

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// First is the option that creates a space although no other host responds.
const First = "space.first"

// Pool holds the parsed --ipam-opt options of a pool.
type Pool struct {
	Space      string
	Tenant     string
	First      bool   // whether to create the address space even if no other host responds
	DHCP       string // the link whose DHCP server assigns the addresses
	Server     Server
	Quarantine time.Duration // how long a released address waits before reuse, or allocator.QuarantineRemote
	// Keep is how long a name keeps an address after its release. A negative value means until the pool needs the
	// address.
	Keep         time.Duration
	Reserved     map[string]Reservation // the reservations by container name
	PerContainer map[string]DHCPOptions // the DHCP options by container name; "" applies to all containers
	fallback     []netipx.IPRange       // address ranges to use while no DHCP server replies
	// Raw has the options as they are recorded; see respell. It omits space and tenant, which are part of the pool ID,
	// and space.first, which applies to one request only.
	Raw map[string]string
}

// Default returns the options of a network that has none.
func Default() Pool { return Pool{Quarantine: allocator.QuarantineRemote, Keep: -1} }

// Parse parses the options of a pool; prefix is zero if weft chooses the subnet. The leader of a
// swarm adds entries of its own to the same map.
func Parse(all map[string]string, prefix netip.Prefix) (Pool, error) {
	o := Default()
	for _, k := range slices.Sorted(maps.Keys(all)) {
		v := respell(k, all[k])
		var err error
		name, reserve := strings.CutPrefix(k, Reserve)
		switch {
		case k == "space":
			o.Space, err = v, space.CheckName(v)
		case k == Tenant:
			o.Tenant, err = v, space.CheckTenant(v)
		case k == First:
			o.First = v == "true"
			if !o.First && v != "false" {
				err = errors.New("use true or false")
			}
		case k == "dhcp":
			o.DHCP, err = v, space.CheckLink(v)
		case k == "server" || strings.HasPrefix(k, "server."):
			err = o.Server.set(k, v)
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
				return o, unknownOption(k, v)
			}
		}
		if err != nil {
			if at := strings.LastIndex(v, "@"); k == "server" && at >= 0 { // hide a password that may come before the @
				v = "..." + v[at:]
			}
			return o, fmt.Errorf("ipam option %s=%s: %w", k, strings.ReplaceAll(v, "\n", " "), withCause(v, err))
		}
		if k != "space" && k != Tenant && k != First {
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
	return o, cmp.Or(o.checkServer(), o.needsDHCP())
}

// withCause returns the error for an invalid value. If the value has a smart quote or a similar character, the error
// names that; otherwise it is err.
func withCause(value string, err error) error { return cmp.Or(input.Typography(value), err) }

func unknownOption(key, value string) error {
	if advice := optionspec.IPAM.Misplaced(key, value); advice != "" {
		return fmt.Errorf("ipam option %s %s", key, advice)
	}
	words := optionspec.IPAMNames()
	valid := append(slices.Clone(words), Reserve+"NAME")
	word, _, _ := strings.Cut(key, ".")
	near := input.Nearest(word, append(words, "reserve"))
	if near != "reserve" { // if "reserve" matched, do not search again: "server" is only two edits away
		near = cmp.Or(input.Nearest(key, words), near)
	}
	if near+"." == Reserve {
		near += ".NAME"
	}
	if near == "" {
		return fmt.Errorf("ipam option %q is not known: valid are %s; options of the network itself are given with -o (Compose: driver_opts)",
			Clip(key), strings.Join(valid, ", "))
	}
	return fmt.Errorf("ipam option %q is not known: did you mean %q? docs/options.md lists all options", Clip(key), near)
}

// parseTime parses a duration such as 90s, 5m, 24h, 30d or 0.
func parseTime(s string) (time.Duration, error) {
	d, err := input.Duration(s)
	if d < 0 {
		return 0, errors.New("not a duration; write it as 90s, 5m or 24h, or 0 for none")
	}
	return d, err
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
