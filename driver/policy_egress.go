package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Containers get no routes that name private subnets, because Docker connects a container to no network whose subnet
// lies in such a route. The host translates clients with private addresses, so that they get replies.

// admitEgress rejects egress_allow and an egress gateway if containers could still resolve any name through the engine.
// It also rejects an egress gateway that is selected by name if the engine is too old to send names. modern is set if
// the engine is version 28 or later.
func (d *Driver) admitEgress(n record.Network, modern bool) error {
	via := n.Options.Via
	switch {
	case modern || !n.Options.NoDefaultRoute():
		return nil
	case via.Container != "":
		return via.ErrNameUnknown()
	case via.Set():
		return d.egress.CheckEngineDNS("egress=" + via.String())
	}
	return d.egress.CheckEngineDNS("egress_allow")
}

// GroupsAt returns the groups of the container of this host that has an address on a network, given by its ID.
func (d *Driver) GroupsAt(network string, a netip.Addr) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.endpointAtLocked(network, a); e != nil {
		return e.rec.Groups
	}
	return nil
}

// endEarlierEgress closes the proxied connections of the earlier holders of a new endpoint's addresses. A container keeps
// its sockets while it is disconnected, and may return to its address without its groups.
func (d *Driver) endEarlierEgress(n record.Network, e record.Endpoint) {
	if len(n.Options.EgressAllow.Groups()) == 0 {
		return
	}
	for _, a := range e.Addrs {
		d.egress.Disconnect(n.ID, a.Addr())
	}
}

// publishAtJoinLocked publishes the ports of a container on a network that gives it no default route: there, the engine
// does not call ProgramExternalConnectivity. If another endpoint of the container has published the ports, that
// endpoint keeps them, also on a network of Docker's.
// The caller holds e.mu.
//
// Upstream: Docker 27.5.1, 29.6.0: daemon/libnetwork/default_gateway.go, getGatewayEndpoint.
func (d *Driver) publishAtJoinLocked(ctx context.Context, n *network, e *endpoint, sandbox string, portMap publish.Map) error {
	if !n.rec.GaveNoDefaultRoute(e.rec) || e.rec.EgressGateway {
		return nil
	}
	d.mu.Lock()
	e.handover.portMap = portMap
	dockerFirst := e.handover.dockerFirst
	taken := slices.ContainsFunc(d.siblings[sandbox], func(o *endpoint) bool { return o != e && o.rec.Programmed })
	d.mu.Unlock()
	if taken {
		return nil
	}
	err := d.publishPortsLocked(ctx, n, e, portMap)
	if dockerFirst && errors.Is(err, datapath.ErrPortInUse) {
		return d.leavePortsToDockerLocked(ctx, n, e)
	}
	return err
}

// unpublishJoined frees the ports that publishAtJoinLocked published, because the given endpoint of the same container has
// become its default route. It returns the endpoints that had them. No lock is held.
func (d *Driver) unpublishJoined(ctx context.Context, networkID, endpointID string) (list []record.Endpoint, err error) {
	d.mu.Lock()
	if n := d.networks[networkID]; n != nil && n.rec.Options.Egress == record.EgressDriver && n.endpoints[endpointID] != nil {
		for _, o := range d.siblings[n.endpoints[endpointID].sandbox] {
			if on := d.networks[o.rec.Network]; o.rec.ID != endpointID && o.rec.Programmed && on != nil && on.rec.GaveNoDefaultRoute(o.rec) {
				list = append(list, o.rec)
			}
		}
	}
	d.mu.Unlock()
	for _, o := range list {
		err = join(err, d.withEndpointIfAny(o.Network, o.ID, func(n *network, e *endpoint) error { return d.unpublishPortsLocked(ctx, n, e) }))
	}
	return list, err
}

// markEgressGateway records in a new endpoint whether it is its network's egress gateway. name is the
// container's name, or "". A name that arrives later is of no use: Join gives all other containers routes, which would
// lead the gateway's own packets back into it.
func markEgressGateway(n record.Network, e *record.Endpoint, name string) error {
	via := n.Options.Via
	if via.Container != "" && name == "" {
		return via.ErrNameUnknown()
	}
	e.EgressGateway = via.Selects(name, e.Groups)
	return nil
}

// wasEgressGateway reports whether a running container whose record is lost is its network's egress gateway. The container's
// name is unknown, but the kernel still has the route to it.
func wasEgressGateway(n record.Network, e record.Endpoint, have datapath.State) bool {
	return n.Options.Via.Selects("", e.Groups) || slices.ContainsFunc(have.TableRoutes, func(r datapath.TableRoute) bool {
		return r.Table == record.RoutingTable(n.ID) && r.Via.IsValid() && r.Via == e.Addr(record.FamilyOf(r.Via))
	})
}

// checkEgressLoopLocked rejects a Join after which a container's packets would come back to it, through the egress
// gateways of one or more networks.
// The caller holds e.mu.
func (d *Driver) checkEgressLoopLocked(n *network, joining *endpoint, sandbox string) error {
	if !n.rec.Options.Via.Set() || sandbox == "" {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	next := map[string][]string{} // next maps each sandbox to the sandboxes through which its packets leave.
	for _, o := range d.networks {
		out := o.holders[record.EgressGatewayKey]
		if out == nil || !out.holdsLocked() {
			continue
		}
		in := func(e *endpoint) string {
			if e == joining {
				return sandbox
			}
			return e.sandbox
		}
		for _, e := range o.endpoints {
			if e != out && e.holdsLocked() && in(e) != "" {
				next[in(e)] = append(next[in(e)], in(out))
			}
		}
	}
	for todo := []string{sandbox}; len(todo) > 0; todo = todo[1:] {
		for _, to := range next[todo[0]] {
			if to == sandbox {
				return fmt.Errorf("network %s (egress=%s): the container's packets would come back to it in a loop; "+
					"connect one of the egress gateway containers to an ordinary network instead",
					record.Short(n.rec.ID), n.rec.Options.Via)
			}
			todo = append(todo, to)
		}
		delete(next, todo[0])
	}
	return nil
}
