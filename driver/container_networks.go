package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/internal/datapath"
)

// The endpoints of one container, called siblings, depend on each other. A container replies through its default route,
// whichever interface received the request, so each endpoint may send from the addresses of all.
//
// If a container is on a LAN and its default route leads through a bridge, it would reply to clients on that LAN over
// its LAN link, bypassing the host that translated their packets to the published port. So the host translates the
// source of these packets to its own address on the bridge. For this, an endpoint with published ports needs the LANs
// of its container's other endpoints. On an existing bridge, the host always translates the source. The same holds for
// clients to which the container has no route.

// setSandboxLocked records that an endpoint is now in the given sandbox, "" for none.
// The caller holds e.mu and d.mu.
func (d *Driver) setSandboxLocked(e *endpoint, to string) {
	from := e.sandbox
	if from == to {
		return
	}
	e.sandbox = to
	if from != "" {
		d.setPhaseLocked(from, phaseChanging) // A connect that fails ends without EndpointOperInfo.
		rest := slices.DeleteFunc(slices.Clone(d.siblings[from]), func(o *endpoint) bool { return o == e })
		d.siblings[from] = rest
		if len(rest) == 0 {
			delete(d.siblings, from)
		}
	}
	if to != "" {
		d.siblings[to] = append(slices.Clone(d.siblings[to]), e)
	}
}

// sandboxLANsLocked returns the subnets of a sandbox's LAN networks, the destinations of the routes through these
// networks, and the given prefixes. If prefixes overlap, it returns only the widest.
// The caller holds d.mu.
func (d *Driver) sandboxLANsLocked(sandbox string, all []netip.Prefix) []netip.Prefix {
	for _, e := range d.siblings[sandbox] {
		n := d.networks[e.rec.Network]
		if n == nil || !n.traits.BypassesHost() || n.traits.Parent && !e.rec.Joined || e.deleting {
			continue
		}
		for _, s := range n.rec.Subnets {
			all = append(all, s.Pool.Masked())
		}
		for _, r := range slices.Concat(n.rec.Options.Routes, e.rec.Routes) {
			all = append(all, r.Destination.Masked())
		}
	}
	return mode.Widest(all)
}

// sandboxAddrsLocked returns the addresses that the sandbox has besides those of e. It leaves out those on overlapping
// networks: with such an address, the container could pass for the other container that has it.
// The caller holds d.mu.
func (d *Driver) sandboxAddrsLocked(sandbox string, e *endpoint) (list []netip.Addr) {
	for _, o := range d.siblings[sandbox] {
		if o == e || o.deleting {
			continue
		}
		if n := d.networks[o.rec.Network]; n != nil && len(d.overlappingNetworksLocked(n.rec)) > 0 {
			continue
		}
		for _, a := range o.rec.Addrs {
			list = append(list, a.Addr())
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// siblingNetworksLocked returns the LANs and the addresses of the container's other endpoints.
// The caller holds d.mu.
func (d *Driver) siblingNetworksLocked(n *network, e *endpoint) (siblingLANs []netip.Prefix, siblingAddrs []netip.Addr) {
	if e.sandbox == "" || n.traits.Parent {
		return nil, nil
	}
	if !n.traits.BypassesHost() {
		siblingLANs = d.sandboxLANsLocked(e.sandbox, mode.Unrouted(n.rec))
	}
	return siblingLANs, d.sandboxAddrsLocked(e.sandbox, e)
}

// findSiblings groups the endpoints by sandbox in d.siblings when the plugin starts.
func (d *Driver) findSiblings() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.siblings = map[string][]*endpoint{}
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			e.sandbox = ""
			d.setSandboxLocked(e, e.rec.Sandbox)
		}
	}
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			d.learnFromSiblingsLocked(n, e)
		}
	}
}

// learnFromSiblingsLocked updates what an endpoint knows of its siblings, in memory.
// The caller holds e.mu and d.mu.
func (d *Driver) learnFromSiblingsLocked(n *network, e *endpoint) {
	e.siblingLANs, e.siblingAddrs = d.siblingNetworksLocked(n, e)
	e.sharedSubnets = d.sharedSubnetsLocked(n, e)
	e.privateOnly = d.isPrivateOnlyLocked(n, e)
	e.portRules = e.portRules.updatedTo(d.wantedPortRulesLocked(n, e), e.rec)
}

// updateSiblings updates the firewall elements of a sandbox's endpoints after the container was connected to a network,
// disconnected from one, or published its first port. No lock is held.
func (d *Driver) updateSiblings(ctx context.Context, sandbox string) {
	if err := d.tryUpdateSiblings(ctx, sandbox); err != nil { // The next reconciliation retries the update.
		d.log.WithField("sandbox", sandbox).WithError(err).
			Warn("could not update the firewall for the container's other networks; some clients may get no reply")
	}
}

// tryUpdateSiblings is updateSiblings, but returns the errors. No lock is held, except perhaps d.change.
func (d *Driver) tryUpdateSiblings(ctx context.Context, sandbox string) (err error) {
	type place struct{ network, endpoint string }
	var others []place
	d.mu.Lock()
	for _, e := range d.siblings[sandbox] {
		n := d.networks[e.rec.Network]
		if n == nil {
			continue
		}
		if !d.matchesSiblingsLocked(n, e) {
			others = append(others, place{e.rec.Network, e.rec.ID})
		}
	}
	d.mu.Unlock()
	update := func(n *network, e *endpoint) error { return d.updateFromSiblingsLocked(ctx, n, e) }
	for _, o := range others {
		err = join(err, d.withEndpointIfAny(o.network, o.endpoint, update))
	}
	return err
}

// matchesSiblingsLocked reports whether what the endpoint knows of its siblings is up to date.
// The caller holds d.mu.
func (d *Driver) matchesSiblingsLocked(n *network, e *endpoint) bool {
	lans, addrs := d.siblingNetworksLocked(n, e)
	return slices.Equal(e.siblingLANs, lans) && slices.Equal(e.siblingAddrs, addrs) &&
		slices.Equal(e.sharedSubnets, d.sharedSubnetsLocked(n, e)) && e.privateOnly == d.isPrivateOnlyLocked(n, e) &&
		e.portRules.equal(d.wantedPortRulesLocked(n, e))
}

// updateFromSiblingsLocked updates the endpoint's firewall elements and routing rules to match its siblings.
// The caller holds e.mu.
func (d *Driver) updateFromSiblingsLocked(ctx context.Context, n *network, e *endpoint) error {
	before := d.endpointStateLocked(n, e)
	if rec := e.rec; rec.Sandbox != e.sandbox && !rec.Left { // The sandbox is stored only now, because it was not worth a write earlier.
		rec.Sandbox = e.sandbox
		if err := d.saveEndpointLocked(ctx, e, rec); err != nil {
			return err
		}
	}
	d.mu.Lock()
	d.learnFromSiblingsLocked(n, e)
	after := d.endpointStateLocked(n, e)
	d.mu.Unlock()
	// A port is open without its rules, so they change in one transaction.
	isPortRule := func(x datapath.Element) bool { return x.Set.HasPortRules() }
	if old, wanted := filter(before.Elements, isPortRule), filter(after.Elements, isPortRule); !slices.Equal(old, wanted) {
		if err := d.kernel.Exchange(ctx, wanted, old); err != nil {
			return err
		}
	}
	// An nftables interval set accepts no overlaps, so remove the old elements before adding the new ones.
	if err := d.removeAny(ctx, before.Without(after)); err != nil {
		return err
	}
	fresh := after.Without(before)
	fresh.SourceMarks = after.SourceMarks && !before.SourceMarks
	return d.ensureAny(ctx, fresh)
}

// updateAllSiblings calls updateSiblings for every sandbox. It covers endpoints that were removed without a call of
// their own, such as those of a deleted network.
func (d *Driver) updateAllSiblings(ctx context.Context) {
	for _, sandbox := range d.sandboxes() {
		d.updateSiblings(ctx, sandbox)
	}
}

func (d *Driver) sandboxes() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.siblings))
}

// sandboxOf returns the container's sandbox, as named by Join.
func (d *Driver) sandboxOf(networkID, endpointID string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.networks[networkID]; n != nil {
		if e := n.endpoints[endpointID]; e != nil {
			return e.sandbox
		}
	}
	return ""
}
