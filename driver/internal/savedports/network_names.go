package savedports

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// Docker tells a plugin no names of networks, but `weft policy set` does. The name lets commands find the successor of a
// network that was removed with its policy. It never decides whether a port opens.

// SetNetworkName records the name of an existing network.
func (t *Table) SetNetworkName(ctx context.Context, network, name string) error {
	return t.update(ctx, func(s *state) { s.networkNames[network] = name })
}

// networkOfKey returns the network's ID in a result of [removedKey].
func networkOfKey(key string) string {
	id, _, _ := strings.Cut(strings.TrimPrefix(key, record.RemovedNetworkPortsPrefix), "/")
	return id
}

// removedName returns the name of the removed network that left a record, or "" if it is unknown.
func (s *state) removedName(key string) string { return s.networkNames[networkOfKey(key)] }

// pruneNetworkNames deletes the names of networks that no longer exist and have no records left.
func (s *state) pruneNetworkNames(existing Networks) {
	hasRecord := map[string]bool{}
	for key := range s.removed {
		hasRecord[networkOfKey(key)] = true
	}
	maps.DeleteFunc(s.networkNames, func(id, _ string) bool { return existing[id].ID == "" && !hasRecord[id] })
}

// RemovedPolicies returns the last lost policy of each network name, sorted by that name.
func (t *Table) RemovedPolicies(networks Networks) (list []status.RemovedPolicy) {
	s := t.state.Load()
	last := map[string]record.RemovedNetworkPorts{}
	for key, k := range s.removed {
		name := s.removedName(key)
		if name != "" && len(k.Ports) == 0 && t.now().Before(k.Expires) && k.Removed.After(last[name].Removed) {
			last[name] = k
		}
	}
	if len(last) == 0 {
		return nil
	}
	idsByPolicy := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(networks)) {
		text := policyText(networks[id].Options.Policy)
		idsByPolicy[text] = append(idsByPolicy[text], id)
	}
	for _, name := range slices.Sorted(maps.Keys(last)) {
		text := last[name].Policy
		list = append(list, status.RemovedPolicy{Name: name, Policy: text, InEffectOn: idsByPolicy[text]})
	}
	return list
}
