package ipam

import (
	"errors"
	"fmt"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// adviseOnSilence adds what to do to the error that no DHCP server answered. Other errors stay as they are.
func adviseOnSilence(err error) error {
	if !errors.Is(err, dhcp.ErrSilent) {
		return err
	}
	other, ok := errors.AsType[*dhcp.OtherSubnetError](err)
	if !ok {
		return fmt.Errorf("%w; Docker does not try again: run `docker start` when the server is back, or create the network with --ipam-opt %s=RANGE",
			err, options.Fallback)
	}
	if other.Subnet.Addr().Is6() {
		return fmt.Errorf("%w; if the LAN has a new prefix, create the network again with --subnet %s", err, other.Subnet)
	}
	return fmt.Errorf("%w; if that is the LAN's new router, create the network again, as in `weft network create NAME --lan --parent %s --subnet %s`; "+
		"`sudo weft doctor` shows how to keep its options and containers", err, other.Link, other.Subnet)
}
