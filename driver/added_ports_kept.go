package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/store"
)

// The `weft publish` ports that a network remembers outlive the network, because `docker compose down` removes
// networks. These kept ports open again when a container with the same name joins a network with the same subnet,
// parent and exposure. They are restored per container name, because several networks on one parent may share a subnet.
// A policy of `weft policy set` is deleted with its network, and may have limited who reaches the ports. So such ports
// stay closed until the new network has a policy again.

const (
	// keptPortsTime is how long ports outlive a network without the IPAM option keep.
	keptPortsTime = 30 * 24 * time.Hour
	// maxKeptPorts limits the number of kept-ports records. There is one for each removed network and container name.
	maxKeptPorts = 1024
)

// keptPorts is the record of a removed network's ports, with methods that compare it with existing networks.
type keptPorts record.KeptPorts

// policyText returns the same text for a policy whether or not it names its default egress_policy.
func policyText(p policy.Policy) string {
	p.Egress = p.Leaving()
	return p.String()
}

// keptFrom returns a kept-ports record for a network that is being removed, still without a container name and ports.
// The network is locked.
func keptFrom(n *network, now time.Time) keptPorts {
	k := keptPorts{Version: store.RecordVersion, Parent: n.scope(), Exposure: n.rec.Options.Exposure(), Removed: now.UTC()}
	for _, s := range n.rec.Subnets {
		k.Subnets = append(k.Subnets, s.Pool)
	}
	if n.rec.PolicySet != 0 && !n.rec.Options.Policy.Zero() {
		k.Policy = policyText(n.rec.Options.Policy)
	}
	return k
}

// keptKey returns the store key of a network's kept ports for a container name. The key includes the network's creation
// time, because a swarm creates its networks on a node again under the same ID.
func keptKey(n record.Network, name string) string {
	return fmt.Sprintf("%s%s/%d/%s", record.KeptPortsPrefix, n.ID, n.Created.UnixNano(), name)
}

// samePlace reports whether a network has the parent and a subnet of the removed network. d.mu is held.
func (k keptPorts) samePlace(n *network) bool {
	return n.scope() == k.Parent &&
		slices.ContainsFunc(n.rec.Subnets, func(s record.Subnet) bool { return slices.Contains(k.Subnets, s.Pool) })
}

// suits reports whether a network has the parent and a subnet of the removed network, and opens ports at the same
// addresses. d.mu is held.
func (k keptPorts) suits(n *network) bool {
	return k.samePlace(n) && n.rec.Options.Egress == record.EgressDriver && n.rec.Options.Exposure() == k.Exposure
}

// fits reports whether the record has kept ports that can be restored on a network. d.mu is held.
func (k keptPorts) fits(n *network) bool { return len(k.Ports) > 0 && !n.deleting && k.suits(n) }

// policyMissing reports whether the removed network had a policy from `weft policy set`, and n has neither the same
// policy in its options nor any from that command. d.mu is held.
func (k keptPorts) policyMissing(n *network) bool {
	return k.Policy != "" && n.rec.PolicySet == 0 && policyText(n.rec.Options.Policy) != k.Policy
}

// expired reports whether a kept-ports record has expired and is not needed to keep a port closed. d.mu is held.
func (d *Driver) expired(k keptPorts) bool { return !d.now().Before(k.Expires) && !d.keepsClosed(k) }

// keepsClosed reports whether a kept-ports record has a policy, and another network, existing or removed, remembers one
// of its ports for the same container name. Without the record, that network would open the port. d.mu is held.
func (d *Driver) keepsClosed(k keptPorts) bool {
	if k.Policy == "" {
		return false
	}
	var others []record.Mapping
	for _, n := range d.networks {
		others = append(others, n.remembered[k.Name]...)
	}
	for _, other := range d.kept {
		if other.Name == k.Name && other.Policy != k.Policy && d.now().Before(other.Expires) {
			others = append(others, other.Ports...)
		}
	}
	return len(publish.Without(k.Ports, others)) < len(k.Ports)
}

// keptWhere returns the kept-ports records that have not expired and for which match returns true, by key. d.mu is
// held.
func (d *Driver) keptWhere(match func(keptPorts) bool) map[string]keptPorts {
	found := map[string]keptPorts{}
	for key, k := range d.kept {
		if match(k) && !d.expired(k) {
			found[key] = k
		}
	}
	return found
}

// keptFor returns the ports that removed networks remembered for a container name, and the subset whose policy was lost
// with the network. d.mu is held.
func (d *Driver) keptFor(name string) (all, closed []record.Mapping) {
	for _, k := range d.keptWhere(func(k keptPorts) bool { return k.Name == name }) {
		all = append(all, k.Ports...)
		if k.Policy != "" {
			closed = append(closed, k.Ports...)
		}
	}
	return all, closed
}

// remembersPorts reports whether a container that joins the network may get ports by its name. d.mu is held.
func (d *Driver) remembersPorts(n *network) bool {
	return len(n.remembered) > 0 || len(d.keptWhere(func(k keptPorts) bool { return k.fits(n) })) > 0
}

// noteKeepTime queries the IPAM for how long the network's ports are to outlive the network. The query cannot wait
// until the network is deleted, because the engine releases the pools first.
func (d *Driver) noteKeepTime(n *network, rec record.Network) {
	if d.ipam.KeepTime == nil || len(rec.Subnets) == 0 {
		return
	}
	if keep, ok := d.ipam.KeepTime(d.scope(rec), rec.Subnets[0].Pool); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		n.keepTime = keep
	}
}

// keepPorts saves the remembered ports of a network that is being removed. It may be repeated. The network is locked
// for writing.
func (d *Driver) keepPorts(ctx context.Context, n *network) error {
	if n.rec.Pending || len(n.rec.Subnets) == 0 {
		return nil
	}
	d.keeping.Lock()
	defer d.keeping.Unlock()
	k := keptFrom(n, d.now())
	if err := d.keepPolicy(ctx, n, k); err != nil {
		return err
	}
	d.mu.Lock()
	k.Expires = k.Removed.Add(n.keepTime)
	d.mu.Unlock()
	for name, list := range n.remembered {
		k.Name, k.Ports = name, list
		if err := d.saveKept(ctx, keptKey(n.rec, name), k); err != nil {
			return err
		}
	}
	return d.pruneKept(ctx)
}

// pruneKept deletes the kept-ports records that have expired, and the oldest if there are too many. Records that keep
// ports closed stay. d.keeping is held.
func (d *Driver) pruneKept(ctx context.Context) error {
	d.mu.Lock()
	keys := slices.Sorted(maps.Keys(d.kept))
	slices.SortStableFunc(keys, func(a, b string) int { return d.kept[b].Removed.Compare(d.kept[a].Removed) })
	var gone []string
	for i, key := range keys {
		k := d.kept[key]
		surplus := i-len(gone) >= maxKeptPorts
		if d.expired(k) || surplus && !d.keepsClosed(k) {
			gone = append(gone, key)
		}
	}
	d.mu.Unlock()
	for _, key := range gone {
		if err := d.deleteKept(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// saveKept writes a kept-ports record. d.keeping is held.
func (d *Driver) saveKept(ctx context.Context, key string, k keptPorts) error {
	if err := put(ctx, d.nets, key, k); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.kept[key] = k
	return nil
}

// deleteKept deletes a kept-ports record. d.keeping is held.
func (d *Driver) deleteKept(ctx context.Context, key string) error {
	if err := d.nets.Delete(ctx, key); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.kept, key)
	return nil
}

// returnKeptPorts makes a network remember the ports that a container name had in the removed network that it replaces.
// The network is locked.
func (d *Driver) returnKeptPorts(ctx context.Context, n *network, name string) error {
	due := func() map[string]keptPorts {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.keptWhere(func(k keptPorts) bool { return k.Name == name && k.fits(n) && !k.policyMissing(n) })
	}
	if len(due()) == 0 { // Most containers have no kept ports, and need not wait for d.keeping.
		return nil
	}
	d.keeping.Lock()
	defer d.keeping.Unlock()
	for key, k := range due() {
		if err := d.remember(ctx, n, name, k.Ports, nil); err != nil {
			return err
		}
		if err := d.deleteKept(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// forgetKeptPorts removes mappings that a command has published or unpublished for a name from the records of removed
// networks. It also removes other mappings with those host ports: a host port is remembered for one purpose only.
// networks has those that remember ports for the name. They are locked.
func (d *Driver) forgetKeptPorts(ctx context.Context, name string, networks []*network, mappings []record.Mapping) error {
	d.keeping.Lock()
	defer d.keeping.Unlock()
	for key, k := range maps.Clone(d.kept) {
		rest := slices.DeleteFunc(slices.Clone(k.Ports), func(m record.Mapping) bool {
			sameHostPort := !k.Exposure.Routed4 && publish.CheckRemembered(mappings, []record.Mapping{m}, k.Name) != nil
			return sameHostPort || k.Name == name && slices.Contains(mappings, m)
		})
		if len(rest) == len(k.Ports) {
			continue
		}
		if k.Name == name {
			// If the kept-ports record were just deleted, the container's other networks would open the mapping that
			// was replaced.
			replaced := publish.Without(k.Ports, slices.Concat(rest, mappings))
			for _, n := range networks {
				if err := d.remember(ctx, n, name, nil, replaced); err != nil {
					return err
				}
			}
		}
		if err := d.setKeptPorts(ctx, key, k, rest); err != nil {
			return err
		}
	}
	return nil
}

// setKeptPorts replaces the ports of a kept-ports record, or deletes the record if there are none. d.keeping is held.
func (d *Driver) setKeptPorts(ctx context.Context, key string, k keptPorts, ports []record.Mapping) error {
	if len(ports) == 0 {
		return d.deleteKept(ctx, key)
	}
	k.Ports = ports
	return d.saveKept(ctx, key, k)
}

// readKeptPorts returns the ports of removed networks, by the keys of their records.
func readKeptPorts(ctx context.Context, nets records) (map[string]keptPorts, error) {
	list, err := nets.List(ctx, record.KeptPortsPrefix)
	if err != nil {
		return nil, err
	}
	all := map[string]keptPorts{}
	for _, r := range list {
		var k keptPorts
		if err := store.Decode(r.Key, r.Value, &k); err != nil {
			return nil, err
		}
		all[r.Key] = k
	}
	return all, nil
}

// keptPortsStatus lists the ports of removed networks, sorted by container name. d.mu is held.
func (d *Driver) keptPortsStatus() (list []status.KeptPorts) {
	for _, k := range d.keptWhere(func(k keptPorts) bool { return len(k.Ports) > 0 }) {
		s := status.KeptPorts{
			Container: k.Name, Ports: publish.Texts(k.Ports), Subnets: k.Subnets, Parent: k.Parent, Expires: k.Expires, LostPolicy: k.Policy,
		}
		for _, n := range d.networks {
			if !k.fits(n) {
				continue
			}
			s.Network = min(cmp.Or(s.Network, n.id), n.id)
			if !k.policyMissing(n) {
				s.Network, s.LostPolicy = n.id, ""
				break
			}
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b status.KeptPorts) int {
		return cmp.Or(cmp.Compare(a.Container, b.Container), a.Expires.Compare(b.Expires))
	})
	return list
}
