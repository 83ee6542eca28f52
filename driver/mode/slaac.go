package mode

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/slaac"
)

// checkSLAAC rejects a subnet of placeholders where router advertisements would open what the network closes, or do not
// arrive. The option egress is settled.
func checkSLAAC(n record.Network) error {
	if !slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return slaac.IsPlaceholder(s.Pool.Addr()) }) {
		return nil
	}
	switch o := n.Options; {
	case o.Bridge != "":
		return fmt.Errorf("--ipv6 by router advertisements: policies on bridge %s would not know such addresses; "+
			"use -o mode=macvlan -o parent=%[1]s, or leave --ipv6 out", o.Bridge)
	case o.Parent == "":
		return errors.New("--ipv6 by router advertisements: the network is on no LAN; add -o mode=macvlan -o parent=INTERFACE, or choose another IPv6 --subnet")
	case n.Internal:
		return errors.New("--ipv6 by router advertisements: they give containers a default route in spite of --internal; remove one of the two")
	case o.Egress != record.EgressDriver:
		return fmt.Errorf("--ipv6 by router advertisements: they give containers a default route in spite of egress=%s; remove one of the two", o.Egress)
	case layer3(o):
		return fmt.Errorf("--ipv6 by router advertisements: ipvlan_mode=%s passes none; use ipvlan_mode=l2, or leave --ipv6 out", o.SubMode)
	}
	return nil
}
