package request

import (
	"fmt"
	"net/netip"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
)

// CheckIDs rejects a network ID or an endpoint ID that cannot be part of a store key.
func CheckIDs(networkID, endpointID string) error {
	if err := CheckID("network", networkID); err != nil {
		return err
	}
	return CheckID("endpoint", endpointID)
}

// CheckID rejects an ID that cannot be part of a store key. The engine's IDs are hex or base 36.
func CheckID(what, id string) error {
	switch {
	case id == "":
		return fmt.Errorf("%s id is empty", what)
	case len(id) > 128 || strings.ContainsAny(id, "/\x00"):
		return fmt.Errorf("%s id %q is not valid", what, id[:min(len(id), 32)])
	}
	return nil
}

// Subnets reads the pools of a new network, except those that assign no addresses.
func Subnets(pools []*wire.IPAMData) (list []record.Subnet, err error) {
	for _, data := range pools {
		s, ok, err := parseSubnet(data)
		if err != nil {
			return nil, err
		}
		if ok {
			list = append(list, s)
		}
	}
	return list, nil
}

// parseSubnet reads one pool. ok is false for the pool 0.0.0.0/0 of the null IPAM driver, which
// assigns no addresses.
func parseSubnet(data *wire.IPAMData) (s record.Subnet, ok bool, err error) {
	if data == nil {
		return s, false, nil
	}
	if s.Pool, err = netip.ParsePrefix(data.Pool); err != nil || s.Pool != s.Pool.Masked() || s.Pool.Addr().Is4In6() {
		return s, false, fmt.Errorf("subnet %q: not a subnet; write it as 10.0.0.0/24", record.Clip(data.Pool))
	}
	if s.Pool.Bits() == 0 {
		// weft's IPAM returns a /0 pool if the engine would reject the subnet because the host is in it. The gateway's
		// mask gives the real subnet. If there is no gateway, the Gateway field holds the subnet's network address.
		// Upstream: Docker 29.6.0: daemon/libnetwork/ipams/remote/remote.go, RequestPool.
		if gateway, err := netip.ParsePrefix(data.Gateway); err == nil {
			s.Pool = gateway.Masked()
			if s.Pool == gateway {
				data.Gateway = ""
			}
		}
	}
	if s.Pool.Bits() == 0 {
		return s, false, nil
	}
	if gateway, err := netip.ParsePrefix(data.Gateway); err == nil && gateway.Addr().IsUnspecified() {
		data.Gateway = "" // weft's IPAM reported that there is no gateway
	}
	if data.Gateway != "" {
		if s.Gateway, err = netip.ParsePrefix(data.Gateway); err != nil || !s.Pool.Contains(s.Gateway.Addr()) {
			return s, false, fmt.Errorf("gateway %q: not an address of subnet %s with its mask; set --gateway to one that is",
				record.Clip(data.Gateway), s.Pool)
		}
	}
	for name, v := range data.AuxAddresses {
		text, _ := v.(string)
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return s, false, fmt.Errorf("auxiliary address %s: %q is not an address with its mask; write it as 10.0.0.5", record.Clip(name), record.Clip(text))
		}
		if s.Aux == nil {
			s.Aux = map[string]netip.Prefix{}
		}
		if router := record.RouterName(record.FamilyOf(s.Pool.Addr())); strings.HasPrefix(router, name+",") {
			name = router
		}
		s.Aux[name] = p
	}
	return s, true, nil
}
