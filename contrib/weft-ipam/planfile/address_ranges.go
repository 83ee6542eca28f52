package planfile

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/input"
)

// savedPlan is a Plan in its file format, where subnets and addresses may be written as ranges.
type savedPlan struct {
	Ranges   []string        `json:"ranges,omitempty"`
	Exclude  []string        `json:"exclude,omitempty"`
	Networks []*savedNetwork `json:"networks,omitempty"`
}

type savedNetwork struct {
	Network
	Addresses map[string]*Address `json:"addresses,omitempty"` // this field shadows Network.Addresses
}

// reservedRange is a range of addresses that belong to other devices, such as a DHCP server's pool.
type reservedRange struct {
	netipx.IPRange
	key   string // the range as it is written in the file
	owner *Address
}

// MarshalJSON returns the plan in its file format, with the reserved ranges among the addresses.
func (plan Plan) MarshalJSON() ([]byte, error) {
	saved := savedPlan{Exclude: plan.Exclude}
	for _, subnet := range plan.Ranges {
		saved.Ranges = append(saved.Ranges, subnet.String())
	}
	for _, n := range plan.Networks {
		addresses := map[string]*Address{}
		for address, owner := range n.Addresses {
			addresses[address.String()] = owner
		}
		for _, r := range n.reserved {
			addresses[r.key] = r.owner
		}
		entry := &savedNetwork{*n, addresses}
		entry.Hosts = n.namedHosts()
		saved.Networks = append(saved.Networks, entry)
	}
	return json.Marshal(saved)
}

// parseSubnets returns the subnets that an entry of "ranges" consists of.
func parseSubnets(text string) ([]netip.Prefix, error) {
	if strings.TrimSpace(text) == "" {
		return nil, errors.New(`a range is empty; write it as "10.20.0.0/16"`)
	}
	if input.IsRange(text) {
		addresses, err := input.Range(text)
		return addresses.Prefixes(), err
	}
	subnet, err := netip.ParsePrefix(text)
	if err != nil {
		return nil, cmp.Or(input.Typography(text), fmt.Errorf("%q is not a subnet; write it like 10.20.0.0/24", text))
	}
	return []netip.Prefix{subnet}, nil
}

// network returns the Network, with the saved addresses divided into single ones and ranges.
func (saved *savedNetwork) network() (*Network, error) {
	n := saved.Network
	n.Addresses = map[netip.Addr]*Address{}
	if n.Hosts == nil {
		n.Hosts = map[string]string{}
	}
	n.splitHostNames()
	for _, key := range slices.Sorted(maps.Keys(saved.Addresses)) {
		owner := cmp.Or(saved.Addresses[key], &Address{})
		if !input.IsRange(key) {
			address, err := input.Address(key)
			if err != nil {
				return nil, err
			}
			n.Addresses[address] = owner
			continue
		}
		addresses, err := input.Range(key)
		switch {
		case err != nil:
			return nil, err
		case !n.Subnet.Contains(addresses.From()) || !n.Subnet.Contains(addresses.To()):
			return nil, fmt.Errorf("range %s reaches outside it; correct or remove the range", addresses)
		case owner.Host != "":
			return nil, fmt.Errorf(`range %s has a "host", but ranges are for other devices; write "name" instead`, addresses)
		}
		n.reserved = append(n.reserved, reservedRange{addresses, key, owner})
	}
	return &n, nil
}

// lowestFree returns the lowest free address, or an address outside the subnet if none is free. It skips a reserved
// range in one step, because an IPv6 range is too long to iterate over.
func (n *Network) lowestFree() netip.Addr {
	address := n.Subnet.Addr().Next()
	for n.Subnet.Contains(address) && !n.free(address) {
		if r, reserved := n.reservedRangeOf(address); reserved {
			address = r.To()
		}
		address = address.Next()
	}
	return address
}

func (n *Network) reservedRangeOf(address netip.Addr) (netipx.IPRange, bool) {
	for _, r := range n.reserved {
		if r.Contains(address) {
			return r.IPRange, true
		}
	}
	for _, r := range n.excluded {
		if r.Contains(address) {
			return r, true
		}
	}
	return netipx.IPRange{}, false
}
