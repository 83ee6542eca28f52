package savedports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
)

const (
	// DefaultTime is how long ports outlive a network without the IPAM option keep.
	DefaultTime = 30 * 24 * time.Hour
	// MaxRemoved limits the number of records of removed networks. There is one for each network and container name.
	MaxRemoved = 1024
)

// RemoveNetwork lets a network's saved ports outlive it for a time, because `docker compose down` removes networks. It
// may be repeated. others has the networks that stay.
func (t *Table) RemoveNetwork(ctx context.Context, n Network, others Networks, keep time.Duration) error {
	now := t.now().UTC()
	earlier := []time.Time{t.LastRemoval(), n.Created}
	for _, other := range others {
		earlier = append(earlier, other.Created)
	}
	removed := clock.NotBefore(now, earlier...)
	k := record.RemovedNetworkPorts{
		Version: store.RecordVersion, Subnets: n.pools(), Parent: n.Scope, Exposure: n.Options.Exposure(),
		Removed: removed, Expires: now.Add(keep),
	}
	return t.update(ctx, func(s *state) {
		for _, g := range s.allGrants() {
			s.markRemoved(g, n, removed)
		}
		if len(k.Subnets) > 0 {
			for name, list := range s.saved[n.ID] {
				k.Name, k.Ports = name, list
				s.removed[removedKey(n, name)] = k
			}
		}
		delete(s.saved, n.ID)
		delete(s.fixed, n.ID)
		s.pruneRemoved(now)
	})
}

// LastRemoval returns the latest date at which a record says that a network was removed, or the zero Time.
func (t *Table) LastRemoval() time.Time {
	s := t.state.Load()
	dates := []time.Time{{}}
	for _, k := range s.removed {
		dates = append(dates, k.Removed)
	}
	for _, g := range s.allGrants() {
		for _, o := range g.Origins {
			if o.Removed != nil {
				dates = append(dates, o.Removed.Time)
			}
		}
	}
	return slices.MaxFunc(dates, time.Time.Compare)
}

// removedKey returns the store key of a removed network's ports for a container name. The key includes the network's
// creation time, because a swarm creates its networks on a node again under the same ID.
func removedKey(n Network, name string) string {
	return fmt.Sprintf("%s%s/%d/%s", record.RemovedNetworkPortsPrefix, n.ID, n.Created.UnixNano(), name)
}

// networkOfKey returns the network's ID in a result of [removedKey].
func networkOfKey(key string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(key, record.RemovedNetworkPortsPrefix), "/")
	return id
}

// pruneRemoved deletes the expired records of removed networks, and the oldest if there are too many.
func (s *state) pruneRemoved(now time.Time) {
	maps.DeleteFunc(s.removed, func(_ string, k record.RemovedNetworkPorts) bool { return !now.Before(k.Expires) })
	keys := slices.Sorted(maps.Keys(s.removed))
	slices.SortStableFunc(keys, func(a, b string) int { return s.removed[b].Removed.Compare(s.removed[a].Removed) })
	for _, key := range keys[min(len(keys), MaxRemoved):] {
		delete(s.removed, key)
	}
}

// samePlace reports whether a network has the parent and a subnet of a removed one. It may still be another network.
func samePlace(k record.RemovedNetworkPorts, n Network) bool {
	return n.Scope == k.Parent && slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return slices.Contains(k.Subnets, s.Pool) })
}

func offeredOn(k record.RemovedNetworkPorts, n Network) bool {
	return n.Options.Egress == record.EgressDriver && samePlace(k, n)
}

// removedKeysFor returns the keys of the removed networks' records whose ports n offers to its containers.
func (s *state) removedKeysFor(n Network, now time.Time) (keys []string) {
	for key, k := range s.removed {
		if now.Before(k.Expires) && offeredOn(k, n) {
			keys = append(keys, key)
		}
	}
	return keys
}

func hasMapping(k record.RemovedNetworkPorts, name string, m record.Mapping) bool {
	return k.Name == name && slices.Contains(k.Ports, m)
}

// deleteFromRemoved removes a container name's mapping from a removed network's record, and deletes the
// record with its last mapping.
func (s *state) deleteFromRemoved(key, name string, m record.Mapping) {
	k := s.removed[key]
	if !hasMapping(k, name, m) {
		return
	}
	k.Ports = without(k.Ports, m)
	s.removed[key] = k
	if len(k.Ports) == 0 {
		delete(s.removed, key)
	}
}

// Status lists the ports of removed networks, sorted by container name. waiting has the policies of removed networks.
func (t *Table) Status(networks Networks, waiting []status.StoredPolicy) (list []status.RemovedNetworkPorts) {
	s := t.state.Load()
	ids := slices.Sorted(maps.Keys(networks))
	for key, k := range s.removed {
		if !t.now().Before(k.Expires) {
			continue
		}
		shown := status.RemovedNetworkPorts{Container: k.Name, Ports: publish.Texts(k.Ports), Subnets: k.Subnets, Parent: k.Parent, Expires: k.Expires}
		if i := slices.IndexFunc(waiting, func(p status.StoredPolicy) bool { return p.Network == networkOfKey(key) }); i >= 0 {
			shown.LostPolicy, shown.LostPolicyOf = waiting[i].Policy, waiting[i].Name
		}
		for _, id := range ids {
			if !offeredOn(k, networks[id]) {
				continue
			}
			if s.returnsOn(networks, k, id) {
				shown.Network, shown.LostPolicy, shown.LostPolicyOf = id, "", ""
				break
			}
			if shown.LostPolicy != "" && !networks[id].PolicyByCommand() {
				shown.Network = cmp.Or(shown.Network, id)
			}
		}
		list = append(list, shown)
	}
	slices.SortFunc(list, func(a, b status.RemovedNetworkPorts) int {
		return cmp.Or(cmp.Compare(a.Container, b.Container), a.Expires.Compare(b.Expires))
	})
	return list
}

// returnsOn reports whether all ports of a record open when their container starts on a network with the same groups.
func (s *state) returnsOn(networks Networks, k record.RemovedNetworkPorts, network string) bool {
	for _, g := range s.grants[k.Name] {
		matches := func(o origin) bool {
			_, err := s.findOrigin(networks, g, record.Endpoint{Network: network, Groups: o.Groups})
			return err == nil
		}
		if slices.Contains(k.Ports, g.Mapping) && !slices.ContainsFunc(g.Origins, matches) {
			return false
		}
	}
	return true
}
