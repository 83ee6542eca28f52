package ipam

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// adviseOnSilence adds what to do to the error that no DHCP server answered. Other errors stay as they are.
// A fallback range does not help a container that has requested its address.
func adviseOnSilence(err error, requested netip.Addr) error {
	if !errors.Is(err, dhcp.ErrSilent) {
		return err
	}
	other, ok := errors.AsType[*dhcp.OtherSubnetError](err)
	if !ok {
		err = fmt.Errorf("%w; Docker does not try again: run `docker start` when the server is back", err)
		if requested.IsValid() {
			return err
		}
		return fmt.Errorf("%w, or create the network with --ipam-opt %s=RANGE", err, options.Fallback)
	}
	if other.Subnet.Addr().Is6() {
		return fmt.Errorf("%w; if the LAN has a new prefix, create the network again with --subnet %s", err, other.Subnet)
	}
	return fmt.Errorf("%w; if that is the LAN's new router, create the network again, as in `weft network create NAME --lan --parent %s --subnet %s`; "+
		"`sudo weft doctor` shows how to keep its options and containers", err, other.Link, other.Subnet)
}
