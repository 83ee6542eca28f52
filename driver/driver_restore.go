package driver

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/internal/unclaimed"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// If the records were lost under running containers, the engine still knows their endpoints, and the kernel has their
// links and published ports. The functions in this file rebuild the records from these two sources, without changing
// the kernel.

// restoreTimeout limits how long repair waits for the next step of a restore, whose command may have been interrupted.
const restoreTimeout = 2 * time.Minute

// BeginRestore keeps repair from removing unwanted objects until EndRestore. A LAN container has no link on the host.
// So its route and published ports look like leftovers once its network has a record, until its endpoint has one too.
// Each call extends the time limit.
func (d *Driver) BeginRestore() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.restoreDeadline = d.now().Add(restoreTimeout)
}

// EndRestore lets repair remove unwanted objects again.
func (d *Driver) EndRestore() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.restoreDeadline = time.Time{}
}

// restoring reports whether a restore has begun, and has neither ended nor timed out.
func (d *Driver) restoring() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now().Before(d.restoreDeadline)
}

// Has reports whether the network has a record. If endpoint is not "", that endpoint must have one too.
func (d *Driver) Has(network, endpoint string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[network]
	return n != nil && !n.deleting && (endpoint == "" || n.endpoints[endpoint] != nil)
}

// MarkProbed marks the addresses of a network's running containers as probed: the containers themselves would reply to a
// probe.
func (d *Driver) MarkProbed(network string, addrs []netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.networks[network]; n != nil {
		for _, a := range addrs {
			n.probed[a] = d.now()
		}
	}
}

// Adopt rebuilds the record of a running container's endpoint. req has all that the engine knows about the endpoint,
// sandbox is the container's sandbox, and hasGateway is set if the endpoint has given it one. It returns an error if the
// endpoint's interface is in no container.
func (d *Driver) Adopt(ctx context.Context, req plugin.CreateEndpointRequest, sandbox string, hasGateway bool) error {
	r, err := d.parseEndpoint(req)
	switch {
	case r.repeated:
		return nil // The endpoint has a record already, so errors in its options do not matter.
	case err != nil:
		return err
	}
	if err := d.adoptHostInterface(ctx, r.n); err != nil {
		return err
	}
	if err := d.restoreEndpoint(ctx, r); err != nil {
		return err
	}
	err = d.withEndpoint(req.NetworkID, req.EndpointID, func(n *network, e *endpoint) error {
		rec := e.rec
		if hasGateway {
			rec.KeepsRoute = mode.WithRouteChosen(n.rec, rec, r.portMap.ReachesBeyondHost(n.rec)).KeepsRoute
		} else if !rec.NoDefaultRoute && !n.traits.Parent && len(d.backends[n.rec.Mode].Attach(n.rec, rec).Gateways) > 0 {
			rec.NoDefaultRoute, rec.Unmasqueraded = true, true // Only a policy can have omitted the gateway.
		}
		if err := d.enterSandboxLocked(ctx, n, e, rec, sandbox); err != nil {
			return err
		}
		d.markJoinedLocked(n, e, sandbox)
		return nil
	})
	if err == nil {
		d.updateSiblings(ctx, sandbox)
	}
	return err
}

// Publish publishes the ports of an adopted endpoint as the engine's calls would. Ports that are open stay open. exit
// is set if the endpoint has the container's default route. Publish returns a line for each port that got a new host
// port, because the previous number is unknown.
func (d *Driver) Publish(ctx context.Context, req plugin.ProgramExternalRequest, exit bool) (changed []string, err error) {
	portMap, err := publish.ParseMap(req.Options)
	if err != nil {
		return nil, err
	}
	var had, have []record.PublishedPort
	err = d.withEndpoint(req.NetworkID, req.EndpointID, func(n *network, e *endpoint) error {
		had = e.rec.Ports
		d.mu.Lock()
		e.handover.dockerFirst = !e.rec.Programmed // If the kernel translated no port, weft had left the ports to Docker.
		d.mu.Unlock()
		return d.openJoinPortsLocked(ctx, n, e, e.sandbox, portMap)
	})
	if err == nil && exit {
		err = d.takeOverPorts(ctx, req.NetworkID, req.EndpointID, portMap)
	}
	if err == nil {
		err = d.withEndpoint(req.NetworkID, req.EndpointID, func(_ *network, e *endpoint) error { have = e.rec.Ports; return nil })
	}
	for _, p := range record.Extra(have, had) {
		if p.Host.IsValid() && slices.ContainsFunc(portMap.Bindings, func(b plugin.PortBinding) bool {
			return datapath.Proto(b.Proto) == p.Proto && b.Port == p.Container.Port() && (b.HostPort == 0 || b.HostPort != b.HostPortEnd)
		}) {
			changed = append(changed, fmt.Sprintf("port %d/%s has another host port, %d", p.Container.Port(), p.Proto, p.Host.Port()))
		}
	}
	slices.Sort(changed)
	return slices.Compact(changed), err
}

// Unchecked reports whether the containers with these endpoints run without anti-spoofing rules: their network turned
// the rules off, or has no setting for them. It must be called before the network is created again. It returns false if
// the firewall has no trace of the network, for example after a flush.
func (d *Driver) Unchecked(ctx context.Context, endpoints []string) (bool, error) {
	have, err := d.kernel.Owned(ctx)
	if err != nil || have.NoFrames {
		return false, err
	}
	tables, err := d.kernel.Kept(ctx)
	if err != nil {
		return false, err
	}
	known, bound := map[string]bool{}, map[string]bool{}
	for _, e := range tables {
		known[e.Link] = known[e.Link] || e.Set == datapath.SetBridges
		bound[e.Link] = bound[e.Link] || e.Set == datapath.SetPorts
	}
	found := false
	for _, id := range endpoints {
		v, ok := have.Veth(record.HostEnd(id))
		if ok && bound[v.Name] {
			return false, nil
		}
		found = found || ok && known[v.Master]
	}
	return found, nil
}

// restoreEndpoint takes the steps of handleCreateEndpoint that apply to an endpoint whose addresses are in use already.
func (d *Driver) restoreEndpoint(ctx context.Context, r endpointRequest) error {
	if err := d.applyLastGroups(ctx, &r); err != nil {
		return err
	}
	if d.leasePending(r) {
		if err := d.setDHCPClient(ctx, r); err != nil {
			return err
		}
	}
	if err := d.bindAddresses(ctx, &r, false); err != nil { // The engine does not say who chose the MAC address.
		return err
	}
	if err := d.applyDHCPSettings(ctx, r.netRec, &r.rec); err != nil {
		return err
	}
	unlock, err := d.lockForEndpoint(r.n, r.rec)
	if err != nil {
		return err
	}
	defer unlock()
	if err := d.completeEndpointLocked(r.n, &r.rec, r.options); err != nil {
		return err
	}
	return d.adoptEndpointLocked(ctx, r.n, r.rec)
}

// adoptEndpointLocked is createEndpoint for an endpoint whose link is in its container. If it fails, the link stays.
// The caller holds n.mu, taken by lockForEndpoint.
func (d *Driver) adoptEndpointLocked(ctx context.Context, n *network, rec record.Endpoint) error {
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return err
	}
	rec.Created, rec.Joined = d.creationDate(n), n.traits.Parent
	if n.traits.Spans {
		rec.Timestamp = d.timestampForLocked(n, rec)
	}
	if !n.traits.Parent {
		v, ok := have.Veth(record.HostEnd(rec.ID))
		if !ok || v.Peer != "" {
			return plugin.ErrInterfaceGone
		}
		if v.MTU != n.rec.FirstMTU() {
			rec.MTU = v.MTU
		}
		rec.Hairpin, rec.EgressGateway = v.Hairpin, wasEgressGateway(n.rec, rec, have)
		rec.NoDefaultRoute = mode.MasqueradesClients(rec, have)
	}
	have.Sockets = append(have.Sockets, unclaimed.Unheld(have)...) // Recreating the network may have left the ports without sockets.
	rec.Ports = portsOf(have, rec.Addrs)
	rec.Programmed = mode.Translated(rec.Ports)
	e, fresh, err := d.addEndpointLocked(ctx, n, rec)
	if err != nil {
		return err
	}
	defer e.mu.Unlock()
	if !fresh {
		return nil
	}
	first := !n.table.Load().Knows(rec.Groups) // For a new combination of groups, the network is locked for writing.
	err = d.checkInContainer(ctx, n, rec)
	if err == nil {
		err = d.saveEndpointLocked(ctx, e, rec)
	}
	if err == nil && first {
		err = d.applyPolicyLocked(ctx, n)
	}
	if err == nil {
		s := d.endpointStateLocked(n, e)
		s.Children = nil // The sub-interface is in the container, and not visible on the host.
		err = d.ensureOnLocked(ctx, n, s)
	}
	if err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		return join(fmt.Errorf("restore endpoint %s: %w", record.Short(rec.ID), err), d.deleteEndpointRecordLocked(ctx, n, e))
	}
	d.advertiseEndpoint(n, e)
	d.reportAddresses(n.rec, e.rec)
	d.recheckOwnershipLocked(n, e)
	return nil
}

// portsOf returns the published ports that lead to an endpoint, as the kernel and the held sockets have them.
func portsOf(have datapath.State, addrs []netip.Prefix) (list []record.PublishedPort) {
	mine := func(a netip.Addr) bool {
		return slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return p.Addr() == a })
	}
	for _, s := range have.Sockets {
		if mine(s.To.Addr()) {
			list = append(list, record.PublishedPort{Proto: s.Proto, Host: s.Host, Container: s.To, More: s.More})
		}
	}
	for _, e := range have.Elements {
		if e.Set == datapath.SetExposed && mine(e.Net.Addr()) {
			list = append(list, record.PublishedPort{Proto: e.Proto, Container: netip.AddrPortFrom(e.Net.Addr(), e.Port), More: e.More})
		}
	}
	slices.SortFunc(list, func(a, b record.PublishedPort) int {
		return cmp.Or(cmp.Compare(a.Proto, b.Proto), a.Container.Compare(b.Container), a.Host.Compare(b.Host))
	})
	return list
}
