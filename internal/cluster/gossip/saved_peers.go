package gossip

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
)

const (
	peerPrefix = "peer/"
	maxPeers   = 256                 // the maximum number of saved peers, and of configured peers
	peerAge    = 30 * 24 * time.Hour // how long the record of an absent host stays
	peerFresh  = 24 * time.Hour      // the minimum time before an unchanged peer record is rewritten
)

// peerStore holds former peers. *store.Bolt satisfies it.
type peerStore interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// pastPeer is a host that was a member once.
type pastPeer struct {
	Addr netip.AddrPort `json:"addr"`
	Name string         `json:"name"`
	Seen time.Time      `json:"seen"`
	Also []netip.Addr   `json:"also,omitempty"` // the host's addresses on further underlays
	// Key is the fingerprint of the key with which this host encrypted when it saved the record.
	Key string `json:"key,omitempty"`
	// Rejoins is how often the host has rejoined after it was forgotten.
	Rejoins uint32 `json:"rejoins,omitempty"`
}

func fingerprint(key []byte) string {
	if len(key) == 0 {
		return ""
	}
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:8])
}

// load reads the former peers and the retired seeds.
func (g *Gossip) load(ctx context.Context) error {
	if g.store == nil {
		return nil
	}
	if err := g.loadPeers(ctx); err != nil {
		return err
	}
	return g.loadSeeds(ctx)
}

// loadPeers reads the former peers, and deletes those of another cluster.
func (g *Gossip) loadPeers(ctx context.Context) error {
	records, err := g.store.List(ctx, peerPrefix)
	if err != nil {
		return err
	}
	for _, r := range records {
		id := r.Key[len(peerPrefix):]
		var k pastPeer
		if err := json.Unmarshal(r.Value, &k); err != nil || !k.Addr.IsValid() {
			g.forget(ctx, id)
			continue
		}
		g.mu.Lock()
		g.former[id] = k
		g.mu.Unlock()
	}
	var gone []string
	g.mu.Lock()
	if g.changedCluster() {
		gone = slices.Collect(maps.Keys(g.former))
		clear(g.former)
	}
	g.mu.Unlock()
	for _, id := range gone {
		g.forget(ctx, id)
	}
	return nil
}

// isThisCluster reports whether a record with this key fingerprint may be of the present cluster.
func (g *Gossip) isThisCluster(saved string) bool {
	return saved == "" || slices.ContainsFunc(g.ring.GetKeys(), func(key []byte) bool { return fingerprint(key) == saved })
}

// changedCluster reports whether this host has moved to another cluster: its settings name none of its former peers,
// and it no longer has a password that it used with them; mu is held.
func (g *Gossip) changedCluster() bool {
	for _, k := range g.former {
		if g.isThisCluster(k.Key) {
			return false
		}
		for _, s := range g.seeds {
			if a, _ := netip.ParseAddr(s.host); s.host == k.Name || a == k.Addr.Addr() || slices.Contains(k.Also, a) {
				return false
			}
		}
	}
	return len(g.seeds) > 0
}

// saveMembers saves the current members and retires their seeds. It deletes the records of hosts that were absent for
// long, unless this host is alone, because its clock may be wrong.
func (g *Gossip) saveMembers(ctx context.Context) {
	g.saving.Lock()
	defer g.saving.Unlock()
	now, key := clock.Now(), fingerprint(g.ring.GetPrimaryKey())
	alone, changed, gone := true, map[string]pastPeer{}, []string{}
	g.mu.Lock()
	for id, p := range g.peers {
		if len(p.nodes) == 0 || p.isDeparting() {
			continue
		}
		alone = false
		k, addr := g.former[id], addrOf(p.nodes[len(p.nodes)-1])
		differs := k.Addr != addr || k.Name != p.name || !slices.Equal(k.Also, p.also) || k.Key != key || k.Rejoins != p.rejoins
		if differs || now.Sub(k.Seen).Abs() > peerFresh {
			changed[id] = pastPeer{Addr: addr, Name: p.name, Seen: now, Also: p.also, Key: key, Rejoins: p.rejoins}
			g.former[id] = changed[id]
		}
	}
	g.retireKnownSeeds()
	oldest := slices.SortedFunc(maps.Keys(g.former), func(a, b string) int { return g.former[a].Seen.Compare(g.former[b].Seen) })
	for _, id := range oldest {
		if !alone && !g.isMember(id) && (len(g.former) > maxPeers || now.Sub(g.former[id].Seen) > peerAge) {
			delete(g.former, id)
			gone = append(gone, id)
		}
	}
	g.mu.Unlock()
	for id, k := range changed {
		if err := g.saveJSON(ctx, peerPrefix+id, k); err != nil {
			g.logSaveError(ctx, err)
		}
	}
	if err := errors.Join(g.saveSeeds(ctx), g.saveForgottenLocked(ctx)); err != nil {
		g.logSaveError(ctx, err)
	}
	for _, id := range gone {
		g.forget(ctx, id)
	}
}

func (g *Gossip) logSaveError(ctx context.Context, err error) {
	if ctx.Err() == nil && g.shouldLog("save") {
		g.log.Warnf("%v", err)
	}
}

// SavedPeers returns the names of the other hosts of which a store has records.
func SavedPeers(ctx context.Context, s peerStore) (names []string, err error) {
	records, err := s.List(ctx, peerPrefix)
	if err != nil {
		return nil, fmt.Errorf("list peers: %w", err)
	}
	for _, r := range records {
		var k pastPeer
		if json.Unmarshal(r.Value, &k) == nil {
			names = append(names, cmp.Or(k.Name, r.Key[len(peerPrefix):]))
		}
	}
	return names, nil
}

// MetPeerWithoutKey reports whether a store has the record of a host with which this one gossiped without a password.
func MetPeerWithoutKey(ctx context.Context, s peerStore) (bool, error) {
	records, err := s.List(ctx, peerPrefix)
	if err != nil {
		return false, fmt.Errorf("list peers: %w", err)
	}
	return slices.ContainsFunc(records, func(r store.Record) bool {
		var k pastPeer
		return json.Unmarshal(r.Value, &k) == nil && k.Key == ""
	}), nil
}

// DeletePeers deletes all records of other hosts. No transport may run on the store.
func DeletePeers(ctx context.Context, s peerStore) error {
	for _, prefix := range []string{seedPrefix, peerPrefix, forgottenPrefix} {
		records, err := s.List(ctx, prefix)
		if err != nil {
			return fmt.Errorf("list peers: %w", err)
		}
		for _, r := range records {
			if err := s.Delete(ctx, r.Key); err != nil {
				return fmt.Errorf("delete peer: %w", err)
			}
		}
	}
	return nil
}

func (g *Gossip) saveJSON(ctx context.Context, key string, record any) error {
	if g.store == nil {
		return nil
	}
	value, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("encode record %s: %w", key, err)
	}
	if err := g.store.Set(ctx, key, value); err != nil {
		return fmt.Errorf("save record %s: %w", key, err)
	}
	return nil
}

func (g *Gossip) forget(ctx context.Context, id string) {
	if g.store == nil {
		return
	}
	if err := g.store.Delete(ctx, peerPrefix+id); err != nil && !errors.Is(err, store.ErrNotFound) && ctx.Err() == nil && g.shouldLog("forget") {
		g.log.Warnf("delete peer: %v", err)
	}
}
