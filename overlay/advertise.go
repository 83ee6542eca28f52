package overlay

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// advertisement returns this host's advertisement of a network. queriesTasks is true if weft queries the engine for
// swarm tasks.
func (n *network) advertisement(queriesTasks bool) cluster.Advertisement {
	rec := n.rec
	p := cluster.Advertisement{VNI: rec.VNI, VTEP: rec.Underlay, Port: rec.Port, MTU: rec.MTU, Policy: policyOf(rec), NamesPolicies: true}
	order := func(a, b netip.Prefix) int { return cmp.Or(a.Addr().Compare(b.Addr()), a.Bits()-b.Bits()) }
	for _, s := range slices.SortedFunc(slices.Values(rec.Subnets), func(a, b record.Subnet) int { return order(a.Pool, b.Pool) }) {
		p.Subnets = append(p.Subnets, s.Pool)
		p.Spaces = append(p.Spaces, cluster.Space(s.Space).OfTenant(rec.Tenant))
		if s.Range.IsValid() {
			p.Ranges = append(p.Ranges, s.Range)
		}
	}
	slices.SortFunc(p.Ranges, order)
	room := cluster.MostPublished
	p.Endpoints = make([]cluster.Endpoint, 0, len(n.endpoints))
	// The endpoints are sorted, so that the same ports fit within the limit each time.
	for _, e := range slices.SortedFunc(maps.Values(n.endpoints), func(a, b record.Endpoint) int { return bytes.Compare(a.MAC[:], b.MAC[:]) }) {
		o := n.advertised(e, queriesTasks)
		if publishesOnAllHosts(rec) {
			o.Ports = advertisedPorts(e.Ports, room)
			room -= len(o.Ports)
		}
		p.Endpoints = append(p.Endpoints, o)
	}
	return p
}

// advertised returns an endpoint as it is advertised, without its ports.
func (n *network) advertised(e record.Endpoint, queriesTasks bool) cluster.Endpoint {
	o := cluster.Endpoint{MAC: e.MAC, Timestamp: e.Timestamp}
	// The engine lists a task once it has started and is healthy.
	if t, ok := n.tasks[e.ID]; ok || !queriesTasks {
		o.Service, o.Shared, o.Own, o.Affinity = t.Service, e.Service.Shared, n.ownAddress(e), e.Service.Affinity
		o.Draining = n.draining[e.ID]
	}
	names := n.tasks[e.ID].Names
	if len(names) == 0 { // Without the engine's socket, only the name from the address request is known.
		names = []string{e.Container}
	}
	o.Names, o.Groups = cluster.NamesOf(names), e.Groups
	if e.ID == n.rec.Host.ID {
		o.Groups = []string{cluster.HostGroup}
	}
	for _, a := range e.Addrs {
		o.Addrs = append(o.Addrs, a.Addr())
	}
	return o
}

// Publish advertises a network with all its endpoints. The first call also restores the advertisements of other hosts
// that the previous process saved.
func (c *Cluster) Publish(n record.Network, list []record.Endpoint) {
	noReturnPath := publishesOnAllHosts(n) && !c.supportsReturnPaths()
	endpoints := make(map[string]record.Endpoint, len(list))
	for _, e := range list {
		if noReturnPath {
			// Without a return path, clients that connect through other hosts would get no reply.
			e.Ports = nil
		}
		endpoints[e.ID] = e
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.networks[n.VNI]; x != nil {
		sameIDs := func(_, _ record.Endpoint) bool { return true }
		if !maps.EqualFunc(x.endpoints, endpoints, sameIDs) {
			c.pollSoon(x)
		}
		x.rec, x.endpoints = n, endpoints
		c.advertise(x)
		return
	}
	x := &network{rec: n, endpoints: endpoints, macs: map[netip.Addr]datapath.MAC{}, tasks: c.tasks[n.VNI]}
	delete(c.tasks, n.VNI)
	delete(c.routed, n.VNI) // an overlay cannot work without its VNI, whereas a routed network can
	c.networks[n.VNI] = x
	c.pollSoon(x)
	c.advertise(x)
	supervise.Wake(c.underlayWanted)
	c.restoreSaved(n.VNI)
}

// restoreSaved merges the advertisements of a network that the previous process saved, once; mu is held.
func (c *Cluster) restoreSaved(vni uint32) {
	r, ok := c.saved[vni]
	if !ok {
		return
	}
	delete(c.saved, vni)
	var reports []cluster.Report
	if err := json.Unmarshal(r.Value, &reports); err != nil {
		c.c.Log.WithField("vni", vni).WithError(err).Warn("read saved advertisements: the other hosts send theirs again")
		return
	}
	for _, k := range reports {
		if c.c.Etcd {
			k.Unreachable = 0 // the saved time may include an outage of etcd, which must not remove the host
		}
		if err := c.table.Restore(k); err != nil {
			c.c.Log.WithError(err).Warn("rejected a saved advertisement")
		}
	}
}

// PublishOne advertises one endpoint if present is true, and withdraws the endpoint otherwise.
func (c *Cluster) PublishOne(n record.Network, e record.Endpoint, present bool) {
	if publishesOnAllHosts(n) && !c.supportsReturnPaths() {
		e.Ports = nil // without a return path, clients that connect through other hosts would get no reply
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.networks[n.VNI]
	if x == nil {
		return // Publish has not been called for the network yet
	}
	old, wasPresent := x.endpoints[e.ID]
	if present {
		x.endpoints[e.ID] = e
	} else {
		delete(x.endpoints, e.ID)
	}
	if wasPresent != present {
		c.pollSoon(x)
	}
	if publishesOnAllHosts(n) { // the change may make room for the ports of other endpoints
		c.advertise(x)
		return
	}
	var before, now cluster.Endpoint
	if wasPresent {
		before = x.advertised(old, c.c.Tasks != nil)
	}
	if present {
		now = x.advertised(e, c.c.Tasks != nil)
	}
	c.table.Replace(n.VNI, before, now)
}

// advertise puts this host's advertisement of a network into the Table; mu is held.
func (c *Cluster) advertise(x *network) {
	p := x.advertisement(c.c.Tasks != nil)
	p.Name, p.Encryption = c.c.Name, c.advertisedKeys(x.rec)
	if x.rec.Options.Encrypted == record.EncryptWireGuard {
		p.Ways = c.ways.Last().Advertised
	}
	p.Ways.Also = append(p.Ways.Also, c.otherUnderlays()...)
	c.table.Set(p)
}

// otherUnderlays returns this host's addresses on the underlays that are up but not in use; mu is held.
func (c *Cluster) otherUnderlays() (list []netip.AddrPort) {
	for _, u := range c.upUnderlays {
		if u.Addr != c.activeUnderlay.Addr {
			list = append(list, netip.AddrPortFrom(u.Addr, c.c.WireGuardPort))
		}
	}
	return list
}

// Withdraw advertises that this host has left a network.
func (c *Cluster) Withdraw(n record.Network) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.networks, n.VNI)
	c.table.Set(cluster.Advertisement{Name: c.c.Name, VNI: n.VNI, Gone: true})
	if n.Options.Encrypted != "" { // hosts that share no other encrypted network must be removed as peers
		supervise.Wake(c.underlayWanted)
	}
}
