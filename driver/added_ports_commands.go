package driver

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
)

// attached is one endpoint of a container.
type attached struct {
	n     *network
	e     *endpoint
	named bool // named reports whether the container's name is known; see publish.Place.
}

// lockContainer locks the networks that have an endpoint of the container, or remember ports for its name, for writing.
// It returns these networks and the endpoints, those with a default route first.
func (d *Driver) lockContainer(req publish.Request) (networks []*network, list []attached, unlock func()) {
	d.change.Lock()
	for _, n := range d.networks { // Holding d.change keeps d.networks from changing.
		d.mu.Lock()
		remembers := len(n.remembered[req.Container]) > 0
		d.mu.Unlock()
		i := slices.IndexFunc(req.Endpoints, func(p publish.Place) bool { return p.Network == n.id })
		if i < 0 && !remembers || !d.lockNetwork(n, &n.mu) {
			continue
		}
		networks = append(networks, n)
		if i < 0 {
			continue
		}
		d.mu.Lock()
		if e := n.endpoints[req.Endpoints[i].Endpoint]; e != nil && e.holds() {
			list = append(list, attached{n, e, req.Endpoints[i].Named || e.name() != ""})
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
	networks, list, unlock := d.lockContainer(req)
	defer unlock()
	if err := checkPublisher(req.Container, list); err != nil {
		return resp, err
	}
	if err := d.checkRemembered(req.Container, requested); err != nil {
		return resp, err
	}
	had, open := addedOf(req.Container, networks, list), openPortsOf(list)
	if resp.Ports, err = d.openRequested(ctx, list, requested); err == nil {
		resp.Remembered, err = d.rememberAdded(ctx, req.Container, list, requested)
	} else {
		err = cmp.Or(publish.CheckOwn(requested, open), err)
	}
	if err == nil {
		err = d.forgetKeptPorts(ctx, req.Container, networks, list[0].e.rec.Added)
	}
	if err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		fresh := publish.Without(addedOf(req.Container, networks, list), had)
		return publish.Answer{}, join(err, d.removeAdded(ctx, req.Container, networks, list, fresh))
	}
	resp.Missing = d.missingAddresses(openPortsOf(list))
	if resp.Remembered {
		resp.NeedsSubnet = d.subnetToSet(req.Container, list)
	}
	for _, a := range list {
		for _, addr := range a.e.rec.Addrs {
			if a.e.rec.Reach {
				resp.Routes = append(resp.Routes, publish.Route{From: addr.Addr(), To: a.n.rec.Hop(record.FamilyOf(addr.Addr()))})
			}
		}
	}
	return resp, nil
}

// subnetToSet returns the subnet that the user should set explicitly so that a container's remembered ports survive the
// recreation of its network. It returns the zero prefix if one of the networks that remember the ports is sure to get
// the same subnet again. The networks are locked.
func (d *Driver) subnetToSet(name string, list []attached) (subnet netip.Prefix) {
	for _, a := range list {
		if len(a.n.remembered[name]) == 0 {
			continue
		}
		for _, s := range a.n.rec.Subnets {
			automatic, _, ours := d.poolsOf(a.n.rec).Chosen(s.Pool, netip.Addr{})
			if a.n.traits.LAN != "" || ours && !automatic {
				return netip.Prefix{}
			}
			subnet = cmp.Or(subnet, s.Pool)
		}
	}
	return subnet
}

// checkPublisher returns an error if -p would not make weft publish the container's ports. The networks are locked.
func checkPublisher(name string, list []attached) error {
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
	case len(list) == 1 && list[0].e.rec.WayOut:
		return fmt.Errorf("container %s: an egress gateway has its ports on its second network, and has none of this plugin; "+
			"connect it to one, or create it again with -p", name)
	case slices.ContainsFunc(list, func(a attached) bool { return len(a.e.closedPorts) > 0 }):
		return fmt.Errorf("container %s: a disconnect has closed its published ports; first type: docker restart %[1]s", name)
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

// addedOf returns the mappings that a container has, open or remembered. The networks are locked.
func addedOf(name string, networks []*network, list []attached) (all []record.Mapping) {
	for _, a := range list {
		all = append(all, a.e.rec.Added...)
	}
	for _, n := range networks {
		all = append(all, n.remembered[name]...)
	}
	return publish.Merge(all)
}

// openPortsOf returns the open ports of a container. The networks are locked.
func openPortsOf(list []attached) (open []record.PublishedPort) {
	for _, a := range list {
		open = append(open, a.e.rec.Ports...)
	}
	return open
}

// openRequested adds the requested mappings to all endpoints of a container, and returns a line of output for each mapping.
// The first endpoint chooses the host ports. The networks are locked.
func (d *Driver) openRequested(ctx context.Context, list []attached, requested []record.Mapping) ([]string, error) {
	requested = publish.Merge(requested)
	lines, closed := make([]string, len(requested)), make([]error, len(requested))
	for _, a := range list {
		others := publish.Without(a.e.rec.Added, requested)
		outcomes, err := d.openAdded(ctx, a.n, a.e, slices.Concat(others, requested), false)
		if err != nil {
			return nil, err
		}
		for i, o := range outcomes[min(len(others), len(outcomes)):] {
			if o.Err != nil {
				return nil, o.Err
			}
			requested[i] = o.Mapping
			if lines[i] == "" {
				lines[i] = o.String()
			}
			closed[i] = cmp.Or(closed[i], o.Closed)
		}
	}
	if i := slices.Index(lines, ""); i >= 0 {
		if closed[i] != nil {
			return nil, closed[i]
		}
		return nil, fmt.Errorf("publish %s: the container's network serves no host ports of this IP family; name another host address, or none", requested[i])
	}
	return lines, nil
}

// rememberAdded makes the container's networks remember its mappings, and reports whether one of them will learn the
// name when the container starts again. The networks are locked.
func (d *Driver) rememberAdded(ctx context.Context, name string, list []attached, requested []record.Mapping) (remembered bool, err error) {
	d.mu.Lock()
	others := publish.Without(d.rememberedForOthers(name), requested)
	d.mu.Unlock()
	for _, a := range list {
		if a.n.rec.Options.Egress == record.EgressDriver && (a.named || d.names != nil) {
			if err := d.remember(ctx, a.n, name, publish.Without(a.e.rec.Added, others), nil); err != nil {
				return false, err
			}
			remembered = true
			d.mu.Lock()
			d.queryNamesSoon(a.n)
			d.mu.Unlock()
		}
	}
	return remembered, nil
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
	d.mu.Lock()
	kept, _ := d.keptFor(req.Container)
	d.mu.Unlock()
	added, open := publish.Merge(addedOf(req.Container, networks, list), kept), openPortsOf(list)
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
	d.mu.Lock()
	earlier := publish.Without(gone, publish.Without(gone, d.rememberedForOthers(req.Container)))
	d.mu.Unlock()
	if err := d.removeAdded(ctx, req.Container, networks, list, gone); err != nil {
		return resp, err
	}
	if err := d.forgetKeptPorts(ctx, req.Container, networks, gone); err != nil {
		return resp, err
	}
	resp.Renamed = d.openOn(networks, gone)
	return resp, d.forgetEarlierNames(ctx, networks, earlier)
}

// removeAdded removes mappings from the networks' remembered ports and from the endpoints. It continues after an error.
// The networks are locked.
func (d *Driver) removeAdded(ctx context.Context, name string, networks []*network, list []attached, gone []record.Mapping) (err error) {
	for _, n := range networks {
		err = join(err, d.remember(ctx, n, name, nil, gone))
	}
	for _, a := range list {
		err = join(err, d.closeAdded(ctx, a.n, a.e, gone))
	}
	return err
}
