package infoblox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/server"
	"github.com/weftnet/weft/internal/input"
)

// rangeOption selects the range that supplies a network's next free addresses, by its name or as FIRST-LAST.
const rangeOption = "range"

// addressRange is a DHCP range or a reserved range. WAPI has one object type for both.
type addressRange struct {
	name      string
	addresses netipx.IPRange
}

func (s *system) ranges(ctx context.Context, n ledger.Network) (all []addressRange, err error) {
	found, err := s.search(ctx, familyOf(n.Subnet).dhcpRange, "name,start_addr,end_addr", inNetwork(n))
	for _, o := range found {
		addresses := netipx.IPRangeFrom(o.Start, o.End)
		if addresses.IsValid() { // an IPv6 range may have only prefixes to delegate
			all = append(all, addressRange{o.Name, addresses})
		}
	}
	return all, err
}

func listRanges(ranges []addressRange) string {
	var list []string
	for _, r := range ranges {
		text := r.addresses.String()
		if r.name != "" {
			text = fmt.Sprintf("%q (%s)", r.name, r.addresses)
		}
		list = append(list, text)
	}
	return strings.Join(list, ", ")
}

// CheckOptions refuses a range that the network does not have.
func (s *system) CheckOptions(ctx context.Context, n ledger.Network, options map[string]string) error {
	_, err := s.supply(ctx, n, options[rangeOption])
	return err
}

// supply returns where the grid is to look for a free address: in the subnet, or in the range that the value of
// server.range selects. It reads the range each time, because the site may have resized it.
func (s *system) supply(ctx context.Context, n ledger.Network, value string) (string, error) {
	addresses, _ := input.Range(value) // a name gives the zero range
	otherFamily := addresses.IsValid() && addresses.From().Is6() != n.Subnet.Addr().Is6()
	if value == "" || otherFamily { // both subnets of a Docker network have the same options
		return n.Subnet.String(), nil
	}
	all, err := s.ranges(ctx, n)
	if err != nil {
		return "", err
	}
	matches := slices.DeleteFunc(slices.Clone(all), func(r addressRange) bool { return r.name != value && r.addresses != addresses })
	switch {
	case len(all) == 0:
		return "", server.Refuse("server.range=%s: Infoblox shows no range in %s; create it there, "+
			"or choose its network with server.network or --subnet", value, n.Subnet)
	case len(matches) == 0:
		return "", server.Refuse("server.range=%s: %s has no such range; give the name or the addresses of one of these: %s",
			value, n.Subnet, listRanges(all))
	case len(matches) > 1:
		return "", server.Refuse("server.range=%s: %d ranges have this name; rename all but one of %s", value, len(matches), listRanges(matches))
	}
	return matches[0].addresses.String(), nil
}

// adviseRange adds a remedy to the error of a full network, whose ranges may still have room.
func (s *system) adviseRange(ctx context.Context, n ledger.Network, full error) error {
	all, _ := s.ranges(ctx, n) // the error is correct without the remedy too
	if len(all) == 0 {
		return full
	}
	return fmt.Errorf("%w (it skips ranges); to use one, create the network again with server.range: %s", full, listRanges(all))
}
