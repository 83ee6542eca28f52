package driver

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/internal/savedports"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
)

// attached is one endpoint of a container.
type attached struct {
	n     *network
	e     *endpoint
	named bool // named reports whether the container's name is known; see publish.Place.
}

// lockContainer locks the networks that have an endpoint of the container, or saved ports for its name, for writing.
// It returns these networks and the endpoints, those with a default route first.
func (d *Driver) lockContainer(req publish.Request) (networks []*network, list []attached, unlock func()) {
	d.change.Lock()
	for _, n := range d.networks { // Holding d.change keeps d.networks from changing.
		hasSavedPorts := len(d.savedPorts.OnNetwork(n.id)[req.Container]) > 0
		i := slices.IndexFunc(req.Endpoints, func(p publish.Place) bool { return p.Network == n.id })
		if i < 0 && !hasSavedPorts || !d.lockNetwork(n, &n.mu) {
			continue
		}
		networks = append(networks, n)
		if i < 0 {
			continue
		}
		d.mu.Lock()
		if e := n.endpoints[req.Endpoints[i].Endpoint]; e != nil && e.holdsLocked() {
			list = append(list, attached{n, e, req.Endpoints[i].Named || e.nameLocked() != ""})
		}
		d.mu.Unlock()
	}
	rank := map[bool]int{true: 0, false: 1}
	slices.SortFunc(list, func(a, b attached) int {
		return cmp.Or(cmp.Compare(rank[a.e.rec.Programmed], rank[b.e.rec.Programmed]), cmp.Compare(a.n.id, b.n.id))
	})
	return networks, list, func() {
		for _, n := range networks {
			n.mu.Unlock()
		}
		d.change.Unlock()
	}
}

// AddPorts publishes ports of a running container: all of them, or none. A repeated call changes nothing, unless it
// leaves the choice of the host port to weft.
func (d *Driver) AddPorts(ctx context.Context, req publish.Request) (resp publish.Answer, err error) {
	requested, err := publish.ParseMappings(req.Ports)
	if err != nil {
		return resp, err
	}
	for _, p := range req.Endpoints {
		if n := d.lookup(p.Network); n != nil {
			if err := d.ensureHostInterface(ctx, n); err != nil {
				return resp, err
			}
		}
	}
	_, list, unlock := d.lockContainer(req)
	defer unlock()
	if err := checkPublisherLocked(req.Container, list); err != nil {
		return resp, err
	}
	if err := d.savedPorts.CheckFree(d.portNetworks(), req.Container, requested); err != nil {
		return resp, err
	}
	had, open := addedOfLocked(list), openPortsOfLocked(list)
	lines, results, err := d.openRequestedLocked(ctx, list, requested)
	if err == nil {
		err = d.savedPorts.Publish(ctx, req.Container, results, req.AutomaticPools)
	} else {
		err = cmp.Or(publish.CheckOwn(requested, open), err)
	}
	if err != nil {
		return resp, join(err, d.undoAddPortsLocked(ctx, list, had))
	}
	resp.Ports = lines
	resp.Missing = d.missingAddresses(openPortsOfLocked(list))
	resp.SavedPorts = slices.ContainsFunc(results, func(p savedports.Published) bool { return p.Save })
	if first := results[0]; resp.SavedPorts && len(first.Mappings) > 0 {
		resp.NeedsSubnet = d.savedPorts.UnfixedSubnet(d.portNetworks(), first.Endpoint.ID, first.Mappings[0])
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range list {
		d.queryNamesSoonLocked(a.n)
		resp.LacksRoute = resp.LacksRoute || a.n.outsideClientsLocked(a.e) == status.ClientsUnanswered
		for _, addr := range a.e.rec.Addrs {
			if a.e.rec.Reach {
				resp.Routes = append(resp.Routes, publish.Route{From: addr.Addr(), To: a.n.rec.Hop(record.FamilyOf(addr.Addr()))})
			}
		}
	}
	return resp, nil
}

// undoAddPortsLocked closes what a failed AddPorts has opened. had has the container's earlier mappings, of which some
// may have been blocked.
// The caller holds the locks of lockContainer.
func (d *Driver) undoAddPortsLocked(ctx context.Context, list []attached, had []record.Mapping) error {
	ctx, cancel := cleanup(ctx)
	defer cancel()
	err := d.closeOnAllLocked(ctx, list, publish.Without(addedOfLocked(list), had))
	for _, a := range list {
		if added := a.e.rec.Added; len(d.allowedAddedLocked(a.e, added)) < len(added) {
			d.reopenAddedLocked(ctx, a.n, a.e, added, false)
		}
	}
	return err
}

// checkPublisherLocked returns an error if -p would not make weft publish the container's ports.
// The caller holds the locks of lockContainer.
func checkPublisherLocked(name string, list []attached) error {
	var engine, routed, driver bool
	for _, a := range list {
		o := a.n.rec.Options
		if a.e.rec.Programmed {
			if a.n.traits.Closed != nil {
				return fmt.Errorf("container %s: %w", name, a.n.traits.Closed)
			}
			return nil
		}
		engine, driver = engine || o.Egress == record.EgressEngine, driver || o.Egress == record.EgressDriver
		routed = routed || o.Gateway4 == record.GatewayRouted || o.Gateway6 == record.GatewayRouted
	}
	switch {
	case routed:
		return nil
	case len(list) == 0:
		return fmt.Errorf("container %s: on no network of this plugin; connect it to one, or create it again with -p", name)
	case len(list) == 1 && list[0].e.rec.EgressGateway:
		return fmt.Errorf("container %s: an egress gateway has its ports on its second network, and has none of this plugin; "+
			"connect it to one, or create it again with -p", name)
	case slices.ContainsFunc(list, func(a attached) bool { return len(a.e.closedPorts) > 0 }):
		return fmt.Errorf("container %s: a disconnect has closed its published ports; %s", name, remedy.Restart(name).Text("first type: "))
	case driver:
		return fmt.Errorf("container %s: its default route, and with it its ports, is not on a network of this plugin; "+
			"disconnect the other network, or create the container again with -p", name)
	case engine && slices.ContainsFunc(list, func(a attached) bool { return a.n.rec.Tenant != "" }):
		return fmt.Errorf("container %s: Docker publishes the ports of a tenant's network; create the container again with -p", name)
	case engine:
		return fmt.Errorf("container %s: Docker publishes the ports of its network (egress=engine); "+
			"create the container again with -p, or use a network with -o egress=driver", name)
	}
	return fmt.Errorf("container %s: its network is internal or has egress=none, and publishes no ports; connect it to another network", name)
}

// addedOfLocked returns the mappings of a container's endpoints.
// The caller holds the locks of lockContainer.
func addedOfLocked(list []attached) (all []record.Mapping) {
	for _, a := range list {
		all = append(all, a.e.rec.Added...)
	}
	return publish.Merge(all)
}

// openPortsOfLocked returns the open ports of a container.
// The caller holds the locks of lockContainer.
func openPortsOfLocked(list []attached) (open []record.PublishedPort) {
	for _, a := range list {
		open = append(open, a.e.rec.Ports...)
	}
	return open
}

// openRequestedLocked adds the requested mappings to all endpoints of a container. It returns a line of output for each
// mapping, and a result for each endpoint. The first endpoint chooses the host ports.
// The caller holds the locks of lockContainer.
func (d *Driver) openRequestedLocked(ctx context.Context, list []attached, requested []record.Mapping) ([]string, []savedports.Published, error) {
	requested = publish.Merge(requested)
	lines, closed := make([]string, len(requested)), make([]error, len(requested))
	var results []savedports.Published
	for _, a := range list {
		outcomes, err := d.openAddedLocked(ctx, a.n, a.e, publish.Without(a.e.rec.Added, requested), requested, false)
		if err != nil {
			return nil, nil, err
		}
		learnsName := a.named || d.names != nil
		result := savedports.Published{Endpoint: a.e.rec, Save: learnsName && a.n.rec.Options.Egress == record.EgressDriver}
		for i, o := range outcomes[max(len(outcomes)-len(requested), 0):] {
			if o.Err != nil {
				return nil, nil, o.Err
			}
			requested[i] = o.Mapping
			if len(o.Ports) > 0 {
				result.Open = append(result.Open, o.Mapping)
			}
			lines[i] = cmp.Or(lines[i], o.String())
			closed[i] = cmp.Or(closed[i], o.Closed)
		}
		result.Mappings = publish.Merge(requested)
		results = append(results, result)
	}
	if i := slices.Index(lines, ""); i >= 0 {
		if closed[i] != nil {
			return nil, nil, closed[i]
		}
		return nil, nil, fmt.Errorf("publish %s: the container's network serves no host ports of this IP family; name another host address, or none", requested[i])
	}
	return lines, results, nil
}

// RemovePorts unpublishes ports that AddPorts published. The container need not run or exist. Ports of -p stay.
func (d *Driver) RemovePorts(ctx context.Context, req publish.Request) (resp publish.Answer, err error) {
	selectors, err := publish.ParseSelectors(req.Ports)
	if err != nil {
		return resp, err
	}
	networks, list, unlock := d.lockContainer(req)
	defer unlock()
	var gone []record.Mapping
	added, open := publish.Merge(addedOfLocked(list), d.savedPorts.Ports(req.Container)), openPortsOfLocked(list)
	if len(added) == 0 && !slices.ContainsFunc(selectors, func(s publish.Selector) bool { return s.Given(open) }) {
		return resp, fmt.Errorf("%s has %w; see `weft status`", req.Container, publish.ErrNoneAdded)
	}
	for _, s := range selectors {
		selected, err := s.Select(added, open)
		if err != nil {
			return resp, fmt.Errorf("container %s: %w", req.Container, err)
		}
		gone = publish.Merge(gone, selected)
		if s.Given(open) {
			resp.Given = append(resp.Given, s.String())
		}
	}
	resp.Ports = publish.Texts(gone)
	err = d.savedPorts.Unpublish(ctx, req.Container, req.Endpoints, gone)
	err = join(err, d.closeOnAllLocked(ctx, list, gone))
	resp.Renamed = d.openOn(networks, gone)
	return resp, err
}

// PortsOf returns the ports that are saved for a container name, as users write them.
func (d *Driver) PortsOf(name string) []string { return publish.Texts(d.savedPorts.Ports(name)) }

// RenamePorts hands the ports that are saved for a container name to another name. It opens and closes none.
func (d *Driver) RenamePorts(ctx context.Context, from, to string) error {
	if from == to || !d.savedPorts.HasName(from) {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	return d.savedPorts.Rename(ctx, from, to)
}

// closeOnAllLocked removes mappings from a container's endpoints. It continues after an error.
// The caller holds the locks of lockContainer.
func (d *Driver) closeOnAllLocked(ctx context.Context, list []attached, gone []record.Mapping) (err error) {
	for _, a := range list {
		err = join(err, d.closeAddedLocked(ctx, a.n, a.e, gone))
	}
	return err
}

// openOn returns the addresses of the containers to which host ports of the mappings lead.
func (d *Driver) openOn(networks []*network, mappings []record.Mapping) (addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range networks {
		for _, e := range n.endpoints {
			closed := publish.Close(n.rec, e.rec, mappings).Ports
			wouldClose := func(p record.PublishedPort) bool { return p.Added && p.Host.IsValid() && !slices.Contains(closed, p) }
			if i := slices.IndexFunc(e.rec.Ports, wouldClose); i >= 0 {
				addrs = append(addrs, e.rec.Ports[i].Container.Addr().String())
			}
		}
	}
	return addrs
}
