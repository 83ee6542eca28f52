package record

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// Sender lists the source addresses that a container may use besides its own.
type Sender struct {
	Addrs []netip.Prefix `json:",omitempty"` // none overlaps another one
	MACs  []datapath.MAC `json:",omitempty"`
	// Any turns off the anti-spoofing rules for the container.
	Any bool `json:",omitempty"`
}

// maxAllowed limits the addresses of an endpoint: each is an element of a set in the kernel.
const maxAllowed = 64

// ParseMAC reads the MAC address of one interface.
func ParseMAC(text string) (datapath.MAC, error) {
	hw, err := net.ParseMAC(text)
	if err != nil || len(hw) != len(datapath.MAC{}) || hw[0]&1 != 0 || datapath.MAC(hw) == (datapath.MAC{}) {
		return datapath.MAC{}, fmt.Errorf("%q is not the MAC address of one interface; write it as 02:42:c0:a8:01:14", Clip(text))
	}
	return datapath.MAC(hw), nil
}

func setEndpointAntispoof(o *EndpointOptions, v string) error {
	on, err := parseBool(v)
	o.Sender.Any = !on
	return err
}

// setAllowed reads addresses, subnets and MAC addresses. A subnet includes the addresses in it.
func setAllowed(o *EndpointOptions, v string) error {
	var all []netip.Prefix
	for word := range strings.SplitSeq(v, ",") {
		word = strings.TrimSpace(word)
		if p, err := parseHostOrSubnet(word); err == nil {
			all = append(all, p)
			continue
		}
		mac, err := ParseMAC(word)
		if err != nil {
			return fmt.Errorf("%q is neither an address, a subnet nor a MAC address; write them as 10.0.0.50,10.9.0.0/24,00:00:5e:00:01:33", Clip(word))
		}
		if !slices.Contains(o.Sender.MACs, mac) {
			o.Sender.MACs = append(o.Sender.MACs, mac)
		}
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return a.Bits() - b.Bits() })
	for _, p := range all {
		if !slices.ContainsFunc(o.Sender.Addrs, p.Overlaps) {
			o.Sender.Addrs = append(o.Sender.Addrs, p)
		}
	}
	if n := len(o.Sender.Addrs) + len(o.Sender.MACs); n > maxAllowed {
		return fmt.Errorf("%d addresses are too many; allow at most %d, or a subnet", n, maxAllowed)
	}
	return nil
}

func parseHostOrSubnet(word string) (netip.Prefix, error) {
	a, err := netip.ParseAddr(word)
	if err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(word)
	if err == nil && p.Addr().Is4In6() {
		err = errors.New("IPv4-mapped IPv6 address")
	}
	return p.Masked(), err
}

// checkSender rejects options that have no effect.
func (o EndpointOptions) checkSender() error {
	if o.Sender.Any && len(o.Sender.Addrs)+len(o.Sender.MACs) > 0 {
		return errors.New("endpoint options allowed_addresses and antispoof=false: the second allows all addresses; remove one of the two")
	}
	return nil
}
