//go:build e2e

package guarantees

import (
	"net/netip"
)

// quickNetwork is what the engine stores about a network.
type quickNetwork struct {
	networkConfig
	quickPool // of IPv4
	pool6     quickPool
	id        string
}

// quickPool is a subnet of a network.
type quickPool struct {
	poolID         string // "" with Docker's own IPAM
	pool           netip.Prefix
	gatewayAddress netip.Prefix        // invalid if the driver wanted none
	taken          map[netip.Addr]bool // the addresses that Docker's own IPAM has assigned
}

const gatewayKey = "com.docker.network.gateway"

func (q *quickEngine) createNetwork(c networkConfig) error {
	n := &quickNetwork{networkConfig: c, id: q.newID()}
	options := object{"com.docker.network.enable_ipv4": true, "com.docker.network.enable_ipv6": c.subnet6 != "", "com.docker.network.generic": c.options}
	if c.internal {
		options["com.docker.network.internal"] = true
	}
	var check struct{ SkipIPv4, SkipIPv6 bool }
	if err := q.plugin.call("NetworkDriver.GwAllocCheck", object{"Options": options}, &check); err != nil {
		return err
	}
	request := object{"NetworkID": n.id, "Options": options}
	var err error
	request["IPv4Data"], err = q.allocateSubnet(n, &n.quickPool, c.subnet, c.gateway, check.SkipIPv4)
	if err == nil && c.subnet6 != "" {
		request["IPv6Data"], err = q.allocateSubnet(n, &n.pool6, c.subnet6, "", check.SkipIPv6)
	}
	if err == nil {
		err = q.plugin.call("NetworkDriver.CreateNetwork", request, nil)
	}
	if err != nil {
		q.releasePool(&n.quickPool)
		q.releasePool(&n.pool6)
		return err
	}
	q.networks[c.name] = n
	return nil
}

func (q *quickEngine) removeNetwork(name string) {
	n := q.networks[name]
	q.releasePool(&n.quickPool)
	q.releasePool(&n.pool6)
	q.plugin.must("NetworkDriver.DeleteNetwork", object{"NetworkID": n.id})
	delete(q.networks, name)
}

// removeNetworkUnnoticed removes a network while the plugin is dead. Docker ignores that its calls fail.
func (q *quickEngine) removeNetworkUnnoticed(name string) {
	delete(q.networks, name)
	q.killPlugin()
}

// allocateSubnet requests a pool and its gateway, and returns them as CreateNetwork has them.
func (q *quickEngine) allocateSubnet(n *quickNetwork, p *quickPool, subnet, gateway string, skipGateway bool) ([]object, error) {
	space, err := q.requestPool(n, p, subnet)
	if err != nil {
		return nil, err
	}
	if gateway != "" || !p.gatewayAddress.IsValid() && !skipGateway {
		p.gatewayAddress, err = q.requestAddress(p, gateway, object{"RequestAddressType": gatewayKey})
	}
	return []object{{"AddressSpace": space, "Pool": p.pool, "Gateway": p.gatewayAddress}}, err
}

// requestPool gives the network its pool, and returns the address space.
func (q *quickEngine) requestPool(n *quickNetwork, p *quickPool, subnet string) (string, error) {
	if n.dockerIPAM {
		p.taken = map[netip.Addr]bool{}
		p.pool = netip.MustParsePrefix(subnet)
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
	request := object{"AddressSpace": spaces.LocalDefaultAddressSpace, "Pool": subnet, "Options": n.ipamOptions, "V6": p == &n.pool6}
	err := q.plugin.call("IpamDriver.RequestPool", request, &response)
	p.poolID, p.pool, p.gatewayAddress = response.PoolID, response.Pool, response.Data[gatewayKey]
	return spaces.LocalDefaultAddressSpace, err
}

func (q *quickEngine) releasePool(p *quickPool) {
	if p.gatewayAddress.IsValid() {
		q.releaseAddress(p, p.gatewayAddress.Addr())
	}
	if p.poolID != "" {
		q.plugin.must("IpamDriver.ReleasePool", object{"PoolID": p.poolID})
	}
}

func (q *quickEngine) requestAddress(p *quickPool, wanted string, options object) (netip.Prefix, error) {
	if p.poolID == "" {
		lowest := p.pool.Addr().Next()
		for p.taken[lowest] {
			lowest = lowest.Next()
		}
		p.taken[lowest] = true
		return netip.PrefixFrom(lowest, p.pool.Bits()), nil
	}
	var response struct{ Address netip.Prefix }
	err := q.plugin.call("IpamDriver.RequestAddress", object{"PoolID": p.poolID, "Address": wanted, "Options": options}, &response)
	return response.Address, err
}

func (q *quickEngine) releaseAddress(p *quickPool, ip netip.Addr) {
	if p.poolID == "" {
		delete(p.taken, ip)
		return
	}
	q.plugin.must("IpamDriver.ReleaseAddress", object{"PoolID": p.poolID, "Address": ip})
}
