package driver

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/internal/gateway"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// routerSearchTime limits the ARP requests for the old and the new router.
const routerSearchTime = 4 * time.Second

// routerSubnet returns the IPv4 subnet in which a network's gateway is a device on the LAN.
func (d *Driver) routerSubnet(n record.Network) (record.Subnet, bool) {
	if t := d.traits(n); t.LAN == "" || !t.Gateway || n.Options.Egress != record.EgressDriver {
		return record.Subnet{}, false
	}
	for _, s := range n.Subnets {
		if s.Router().Is4() && s.Router() == s.Gateway.Addr() {
			return s, true
		}
	}
	return record.Subnet{}, false
}

// followRouter gives a network the LAN's new router, if it has one, before an endpoint is created. No lock is held.
func (d *Driver) followRouter(ctx context.Context, r endpointRequest) error {
	s, ok := d.routerSubnet(r.netRec)
	a := r.rec.Addr(record.IPv4)
	if !ok || !s.Pool.Contains(a) {
		return nil
	}
	lease := d.leaseState(r.netRec, a)
	if lease.GatewayFromServer && d.routerRecord(r.n).Follow == nil {
		if err := d.SetFollowRouter(ctx, r.n.id, true); err != nil {
			return err
		}
	}
	if d.routerRecord(r.n).Follows(lease.GatewayFromServer) {
		if err := d.takeNewRouter(ctx, r.n, s, lease.Router); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.n.hasLaterGatewayLocked(a) {
		return gatewayAddressError(a)
	}
	return nil
}

// takeNewRouter looks for a new router, and stores it. If the search fails, the gateway stays.
func (d *Driver) takeNewRouter(ctx context.Context, n *network, s record.Subnet, leased netip.Addr) error {
	log := d.log.WithField("network", n.id)
	found, err := d.findRouter(ctx, n, s, leased)
	if err != nil {
		log.WithError(err).Info("could not look for a new router")
	}
	if !found.New.IsValid() {
		return nil
	}
	return d.updateRouterRecord(ctx, n, func(r *gateway.RouterRecord) {
		if !r.Follows(false) { // The user has turned it off during the search.
			return
		}
		log.Warnf("the LAN's router is now %s; running containers keep the gateway %s until you restart them", found.New, found.Present)
		r.Gateway = found.New
	})
}

// findRouter collects the facts for [gateway.ChooseRouter], and checks its conditions. No lock is held.
func (d *Driver) findRouter(ctx context.Context, n *network, s record.Subnet, leased netip.Addr) (none gateway.RouterReport, err error) {
	d.mu.Lock()
	link := n.lanLinkLocked()
	f := gateway.Routers{Subnet: s.Pool, First: s.Router(), Present: cmp.Or(n.router.Gateway, s.Router()), Leased: leased}
	d.mu.Unlock()
	limit := routerSearchTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // The endpoint still has to be created.
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if f.Host, err = d.host.Routers(ctx, link); err != nil {
		return none, err
	}
	change := gateway.ChooseRouter(f)
	if !change.To.IsValid() || d.ownAddress(ctx, change.To) != "" {
		return none, nil
	}
	if change.IfPresentSilent || change.HostOnly && d.isLeasedRouter(n, f.Present) {
		if answers, err := d.answersARP(ctx, link, f.Present); answers || err != nil {
			return none, err
		}
	}
	// As its own network's gateway, a container could not start at its address again.
	if answers, err := d.answersARP(ctx, link, change.To, d.containerMACs(n)...); !answers || err != nil {
		return none, err
	}
	return gateway.RouterReport{Present: f.Present, New: change.To}, nil
}

// isLeasedRouter reports whether the confirmed lease of one of a network's containers names a router. No lock is held.
func (d *Driver) isLeasedRouter(n *network, router netip.Addr) bool {
	d.mu.Lock()
	rec, endpoints := n.rec, n.holdingLocked()
	d.mu.Unlock()
	return slices.ContainsFunc(endpoints, func(e record.Endpoint) bool { return d.leaseState(rec, e.Addr(record.IPv4)).Router == router })
}

func (d *Driver) containerMACs(n *network) (list []datapath.MAC) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range n.holdingLocked() {
		list = append(list, e.MAC)
	}
	return list
}

func (d *Driver) answersARP(ctx context.Context, link string, a netip.Addr, ignore ...datapath.MAC) (bool, error) {
	_, answers, err := d.pacedLAN.ProbeOnLAN(ctx, datapath.Probe{Link: link, Addr: a, OwnersOnly: true, Ignore: ignore})
	return answers, err
}

// RouterReport is the result of [Driver.CheckRouter].
type RouterReport = gateway.RouterReport

// CheckRouter reports a router that has replaced a network's gateway, and changes nothing. offered is the router that a
// DHCP server names, if any. A gateway that the user has chosen is reported only if it is silent.
func (d *Driver) CheckRouter(ctx context.Context, id string, offered netip.Addr) (none RouterReport, err error) {
	n, rec, err := d.lookupWithRecord(id)
	if err != nil {
		return none, err
	}
	s, ok := d.routerSubnet(rec)
	if !ok {
		return none, nil
	}
	d.mu.Lock()
	stored, link, endpoints := n.router, n.lanLinkLocked(), n.holdingLocked()
	d.mu.Unlock()
	var anyLeased, gatewayFromServer bool
	for _, e := range endpoints {
		lease := d.leaseState(rec, e.Addr(record.IPv4))
		anyLeased = anyLeased || lease.Leased
		gatewayFromServer = gatewayFromServer || lease.GatewayFromServer
	}
	if len(endpoints) > 0 && !anyLeased {
		offered = netip.Addr{} // Containers without leases would not learn of that router at a restart.
	}
	found, err := d.findRouter(ctx, n, s, offered)
	if !found.New.IsValid() {
		return none, err
	}
	found.Follows = stored.Follows(gatewayFromServer)
	if found.Follows || stored == (gateway.RouterRecord{}) {
		return found, nil
	}
	if answers, err := d.answersARP(ctx, link, found.Present); answers || err != nil {
		return none, err
	}
	return found, nil
}

// SetFollowRouter decides whether starts on a network take a new router, or the gateway with which it was created.
func (d *Driver) SetFollowRouter(ctx context.Context, id string, on bool) error {
	n, rec, err := d.lookupWithRecord(id)
	if err != nil {
		return err
	}
	if _, ok := d.routerSubnet(rec); !ok {
		return fmt.Errorf("network %s: has no IPv4 gateway on a LAN; choose a network that has one", record.Short(id))
	}
	return d.updateRouterRecord(ctx, n, func(r *gateway.RouterRecord) {
		r.Follow = &on
		if !on {
			r.Gateway = netip.Addr{}
		}
	})
}

// lookupWithRecord returns a network, not locked, and a copy of its record.
func (d *Driver) lookupWithRecord(id string) (*network, record.Network, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[id]
	if n == nil || n.deleting {
		return nil, record.Network{}, unknownNetwork(id)
	}
	return n, n.rec, nil
}

// hasLaterGatewayLocked reports whether an address has replaced the network's gateway, for new or running containers.
// The caller holds d.mu.
func (n *network) hasLaterGatewayLocked(a netip.Addr) bool {
	if n.router.Follow == nil {
		return false
	}
	for _, e := range n.endpoints {
		if e.holdsLocked() && e.gateway == a {
			return true
		}
	}
	return n.router.Gateway == a
}

func gatewayAddressError(a netip.Addr) error {
	return fmt.Errorf("address %s is the gateway's; "+errtext.ChooseAnother, a)
}

// describeRoutersLocked adds the gateways that are in use to the status of a network and its endpoints.
// The caller holds d.mu.
func (d *Driver) describeRoutersLocked(n *network, ns *status.Network, endpoints []status.Endpoint) {
	s, ok := d.routerSubnet(n.rec)
	if !ok {
		return
	}
	for i, subnet := range ns.Subnets {
		if subnet.Pool == s.Pool {
			ns.Subnets[i].Gateway = cmp.Or(n.router.Gateway, s.Router()).String()
			ns.Subnets[i].FollowsRouter = new(n.router.Follows(false))
		}
	}
	for i, es := range endpoints {
		e := n.endpoints[es.ID]
		if e.holdsLocked() && e.rec.Sandbox != "" && s.Pool.Contains(e.rec.Addr(record.IPv4)) {
			endpoints[i].Router = cmp.Or(e.gateway, s.Router())
		}
	}
}
