package planfile

import (
	"fmt"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/input"
)

// parseExcluded returns the range of each entry of "exclude": an address, a subnet or a range.
func parseExcluded(entries []string) ([]netipx.IPRange, error) {
	var ranges []netipx.IPRange
	for _, entry := range entries {
		if strings.Contains(entry, ",") {
			return nil, fmt.Errorf(`exclude: %.80q has a comma; write separate entries, as ["10.1.0.5", "10.1.0.7"]`, entry)
		}
		subnets, err := input.Subnets(entry)
		if err != nil {
			return nil, fmt.Errorf("exclude: %w", err)
		}
		last := netipx.PrefixLastIP(subnets[len(subnets)-1])
		ranges = append(ranges, netipx.IPRangeFrom(subnets[0].Addr(), last))
	}
	return ranges, nil
}

// applyExcluded sets the network's excluded ranges: its own, and those of the whole plan.
func (n *Network) applyExcluded(plan *Plan) error {
	own, err := parseExcluded(n.Exclude)
	if err != nil {
		return err
	}
	for i, r := range own {
		if !n.Subnet.Contains(r.From()) || !n.Subnet.Contains(r.To()) {
			return fmt.Errorf("exclude: %s reaches outside the subnet; correct or remove it", n.Exclude[i])
		}
	}
	n.excluded = append(own, plan.excluded...)
	return nil
}
