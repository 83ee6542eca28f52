//go:build e2e

package guarantees

import (
	"net/netip"
)

// quickNetwork is what the engine stores about a network.
type quickNetwork struct {
	networkConfig
	id, poolID     string
	pool           netip.Prefix
	gatewayAddress netip.Prefix        // invalid if the driver wanted none
	taken          map[netip.Addr]bool // the addresses that Docker's own IPAM has assigned
}

const gatewayKey = "com.docker.network.gateway"

func (q *quickEngine) createNetwork(c networkConfig) error {
	n := &quickNetwork{networkConfig: c, id: q.newID(), taken: map[netip.Addr]bool{}}
	options := object{"com.docker.network.enable_ipv4": true, "com.docker.network.enable_ipv6": false, "com.docker.network.generic": c.options}
	if c.internal {
		options["com.docker.network.internal"] = true
	}
	var check struct{ SkipIPv4 bool }
	if err := q.plugin.call("NetworkDriver.GwAllocCheck", object{"Options": options}, &check); err != nil {
		return err
	}
	space, err := q.requestPool(n)
	if err != nil {
		return err
	}
	if c.gateway != "" || !n.gatewayAddress.IsValid() && !check.SkipIPv4 {
		n.gatewayAddress, err = q.requestAddress(n, c.gateway, object{"RequestAddressType": gatewayKey})
	}
	if err == nil {
		data := object{"AddressSpace": space, "Pool": n.pool, "Gateway": n.gatewayAddress}
		err = q.plugin.call("NetworkDriver.CreateNetwork", object{"NetworkID": n.id, "Options": options, "IPv4Data": []object{data}}, nil)
	}
	if err != nil {
		q.releasePool(n)
		return err
	}
	q.networks[c.name] = n
	return nil
}

func (q *quickEngine) removeNetwork(name string) {
	n := q.networks[name]
	q.releasePool(n)
	q.plugin.must("NetworkDriver.DeleteNetwork", object{"NetworkID": n.id})
	delete(q.networks, name)
}

// requestPool gives the network its pool, and returns the address space.
func (q *quickEngine) requestPool(n *quickNetwork) (string, error) {
	if n.dockerIPAM {
		n.pool = netip.MustParsePrefix(n.subnet)
		return "LocalDefault", nil
	}
	var spaces struct{ LocalDefaultAddressSpace string }
	if err := q.plugin.call("IpamDriver.GetDefaultAddressSpaces", object{}, &spaces); err != nil {
		return "", err
	}
	var response struct {
		PoolID string
		Pool   netip.Prefix
		Data   map[string]netip.Prefix
	}
	request := object{"AddressSpace": spaces.LocalDefaultAddressSpace, "Pool": n.subnet, "Options": n.ipamOptions}
	err := q.plugin.call("IpamDriver.RequestPool", request, &response)
	n.poolID, n.pool, n.gatewayAddress = response.PoolID, response.Pool, response.Data[gatewayKey]
	return spaces.LocalDefaultAddressSpace, err
}

func (q *quickEngine) releasePool(n *quickNetwork) {
	if n.gatewayAddress.IsValid() {
		q.releaseAddress(n, n.gatewayAddress.Addr())
	}
	if !n.dockerIPAM {
		q.plugin.must("IpamDriver.ReleasePool", object{"PoolID": n.poolID})
	}
}

func (q *quickEngine) requestAddress(n *quickNetwork, wanted string, options object) (netip.Prefix, error) {
	if n.dockerIPAM {
		lowest := n.pool.Addr().Next()
		for n.taken[lowest] {
			lowest = lowest.Next()
		}
		n.taken[lowest] = true
		return netip.PrefixFrom(lowest, n.pool.Bits()), nil
	}
	var response struct{ Address netip.Prefix }
	err := q.plugin.call("IpamDriver.RequestAddress", object{"PoolID": n.poolID, "Address": wanted, "Options": options}, &response)
	return response.Address, err
}

func (q *quickEngine) releaseAddress(n *quickNetwork, ip netip.Addr) {
	if n.dockerIPAM {
		delete(n.taken, ip)
		return
	}
	q.plugin.must("IpamDriver.ReleaseAddress", object{"PoolID": n.poolID, "Address": ip})
}
