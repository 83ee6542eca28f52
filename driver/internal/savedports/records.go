package savedports

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
)

// These prefixes start the keys of the records that say who may get saved ports.
const (
	GrantsPrefix = "port-grants/"   // The container's name follows.
	fixedPrefix  = "fixed-subnets/" // The network's ID follows.
)

// prefixes has the kinds of records in the order in which they are written.
var prefixes = []string{fixedPrefix, GrantsPrefix, record.SavedPortsPrefix, record.RemovedNetworkPortsPrefix}

// grantsRecord has the grants of one container name.
type grantsRecord struct {
	Version int
	Grants  []*grant
}

// fixedRecord has the subnets of a network that the user requested from weft's IPAM.
type fixedRecord struct {
	Version int
	Subnets []netip.Prefix
}

// Load reads the records. It may be repeated.
func (t *Table) Load(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, err := read(ctx, t.store)
	if err != nil {
		return err
	}
	t.state.Store(s)
	t.stored, err = s.encode()
	return err
}

// CheckRecords returns an error if a record cannot be decoded.
func CheckRecords(ctx context.Context, from Store) error {
	_, err := read(ctx, from)
	return err
}

// Records returns what the store has unless a write has failed, by key.
func (t *Table) Records() (map[string]string, error) { return t.state.Load().encode() }

func read(ctx context.Context, from Store) (*state, error) {
	s := newState()
	for _, prefix := range prefixes {
		list, err := from.List(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			if err := s.decode(prefix, r); err != nil {
				return nil, err
			}
		}
	}
	return s, nil
}

func (s *state) decode(prefix string, r store.Record) (err error) {
	id := strings.TrimPrefix(r.Key, prefix)
	switch prefix {
	case fixedPrefix:
		var rec fixedRecord
		err = store.Decode(r.Key, r.Value, &rec)
		s.fixed[id] = rec.Subnets
	case GrantsPrefix:
		var rec grantsRecord
		err = store.Decode(r.Key, r.Value, &rec)
		s.grants[id] = rec.Grants
	case record.SavedPortsPrefix:
		var rec record.SavedPorts
		err = store.Decode(r.Key, r.Value, &rec)
		s.saved[id] = rec.Ports
	case record.RemovedNetworkPortsPrefix:
		var rec record.RemovedNetworkPorts
		err = store.Decode(r.Key, r.Value, &rec)
		if len(rec.Ports) > 0 { // Otherwise, it has a policy for package storedpolicy to convert.
			s.removed[r.Key] = rec
		}
	}
	return err
}

func (s *state) encode() (map[string]string, error) {
	records := map[string]any{}
	for id, subnets := range s.fixed {
		records[fixedPrefix+id] = fixedRecord{Version: store.RecordVersion, Subnets: subnets}
	}
	for name, grants := range s.grants {
		records[GrantsPrefix+name] = grantsRecord{Version: store.RecordVersion, Grants: grants}
	}
	for id, ports := range s.saved {
		records[record.SavedPortsPrefix+id] = record.SavedPorts{Version: store.RecordVersion, Ports: ports}
	}
	for key, k := range s.removed {
		records[key] = k
	}
	values := map[string]string{}
	for key, rec := range records {
		value, err := json.Marshal(rec)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", key, err)
		}
		values[key] = string(value)
	}
	return values, nil
}

// commitLocked makes s the table's state, and writes the records that differ. Deletions come last, so that a crash
// loses no port that moves between records.
// The caller holds t.mu.
func (t *Table) commitLocked(ctx context.Context, s *state) error {
	want, err := s.encode()
	if err != nil {
		return err
	}
	t.state.Store(s)
	for _, key := range writeOrder(want) {
		if t.stored[key] == want[key] {
			continue
		}
		t.stored[key] = ""
		if err := t.store.Set(ctx, key, []byte(want[key])); err != nil {
			return err
		}
		t.stored[key] = want[key]
	}
	for _, key := range slices.Backward(writeOrder(t.stored)) {
		if want[key] != "" {
			continue
		}
		t.stored[key] = ""
		if err := t.store.Delete(ctx, key); err != nil {
			return err
		}
		delete(t.stored, key)
	}
	return nil
}

func writeOrder(records map[string]string) (keys []string) {
	sorted := slices.Sorted(maps.Keys(records))
	for _, prefix := range prefixes {
		for _, key := range sorted {
			if strings.HasPrefix(key, prefix) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string {
	return []string{record.SavedPortsPrefix, record.RemovedNetworkPortsPrefix, GrantsPrefix, fixedPrefix}
}
