package options

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/ipam/book"
)

// Fallback is the option for the time when no DHCP server answers: containers get no address
// (refuse), or one of a range that the server leaves alone.
const Fallback = "dhcp_fallback"

const refuseFallback = "refuse"

// setFallback takes one range per IP family, because the engine sends the same options with both
// pools of a network. FallbackIn selects the pool's.
func (o *Pool) setFallback(value string) error {
	if value == refuseFallback {
		return nil
	}
	for part := range strings.SplitSeq(value, ",") {
		p, err := netip.ParsePrefix(strings.TrimSpace(part))
		if err != nil || p != p.Masked() || p.Addr().Is4In6() || p.Bits() == 0 {
			return errors.New("choose refuse, or a range that the server leaves alone, as 192.168.1.240/28; for two IP families, separate two ranges with a comma")
		}
		for _, have := range o.fallback {
			if have.Addr().Is4() == p.Addr().Is4() {
				return fmt.Errorf("%s and %s are of one IP family; choose one", have, p)
			}
		}
		o.fallback = append(o.fallback, p)
	}
	return nil
}

// FallbackIn returns the fallback range in a subnet, or the zero Prefix.
func (o *Pool) FallbackIn(subnet netip.Prefix) netip.Prefix {
	for _, p := range o.fallback {
		if subnet.Addr().Is4() == p.Addr().Is4() {
			return p
		}
	}
	return netip.Prefix{}
}

// CheckFallback returns an error if the fallback range is not in the subnet.
func (o *Pool) CheckFallback(subnet netip.Prefix) error {
	sub := o.FallbackIn(subnet)
	if !sub.IsValid() || sub == subnet {
		return nil
	}
	if err := book.CheckRange(subnet, sub); err != nil {
		return fmt.Errorf("ipam option %s=%s: %s is not a range of subnet %s with a usable address; choose one that is", Fallback, sub, sub, subnet)
	}
	return nil
}
