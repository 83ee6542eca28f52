package gossip

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store"
)

// A host that Forget has removed stays out until Rejoin is called on it. Each host publishes how often it has rejoined,
// and a forgotten host is admitted once that count exceeds the one with which it was forgotten.

const (
	// forgottenPrefix begins the key of a forgotten host's record. The host's ID follows.
	forgottenPrefix = "forgotten/"
	// rejoinsKey is the key of this host's rejoinRecord.
	rejoinsKey = "rejoins"

	forgotThisHost = "it has forgotten this host"
)

// forgottenHost is the record of a host that this host keeps out.
type forgottenHost struct {
	Rejoins uint32    `json:"rejoins,omitempty"` // the host's last known count
	Since   time.Time `json:"since"`             // only decides which record goes when there are too many
}

// rejoinRecord is the record of how often this host has rejoined.
type rejoinRecord struct {
	Rejoins uint32 `json:"rejoins"`
}

// exclusion tells a host that the sender keeps it out until its count exceeds Rejoins.
type exclusion struct {
	Host    string
	Rejoins uint32
}

// loadForgotten reads the forgotten hosts, and this host's count. A damaged record has the count 0.
func (g *Gossip) loadForgotten(ctx context.Context) error {
	if g.store == nil || g.swarm {
		return nil
	}
	g.saving.Lock()
	defer g.saving.Unlock()
	records, err := g.store.List(ctx, forgottenPrefix)
	if err != nil {
		return fmt.Errorf("read the forgotten hosts: %w", err)
	}
	own, err := g.store.List(ctx, rejoinsKey)
	if err != nil {
		return fmt.Errorf("read record %s: %w", rejoinsKey, err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range records {
		var h forgottenHost
		_ = json.Unmarshal(r.Value, &h)
		id := r.Key[len(forgottenPrefix):]
		g.forgotten[id], g.savedForgotten[id] = h, h
	}
	for _, r := range own {
		var record rejoinRecord
		_ = json.Unmarshal(r.Value, &record)
		g.rejoins = record.Rejoins
	}
	return nil
}

// saveForgottenLocked makes the records equal to the list in memory. The caller holds saving.
func (g *Gossip) saveForgottenLocked(ctx context.Context) error {
	if g.store == nil {
		return nil
	}
	g.mu.Lock()
	want := maps.Clone(g.forgotten)
	g.mu.Unlock()
	for id, h := range want {
		if g.savedForgotten[id] == h {
			continue
		}
		if err := g.saveJSON(ctx, forgottenPrefix+id, h); err != nil {
			return err
		}
		g.savedForgotten[id] = h
	}
	for id := range g.savedForgotten {
		if _, stays := want[id]; stays {
			continue
		}
		if err := g.store.Delete(ctx, forgottenPrefix+id); err != nil && !errors.Is(err, store.ErrNotFound) {
			return fmt.Errorf("delete record %s: %w", forgottenPrefix+id, err)
		}
		delete(g.savedForgotten, id)
	}
	return nil
}

// keepOutLocked adds a host to the forgotten ones. Beyond the limit, it replaces the oldest.
func (g *Gossip) keepOutLocked(id string) {
	h := forgottenHost{Rejoins: max(g.former[id].Rejoins, g.forgotten[id].Rejoins), Since: time.Now().UTC()}
	if p := g.peers[id]; p != nil {
		h.Rejoins = max(h.Rejoins, p.rejoins)
	}
	g.admitLocked(id)
	if len(g.forgotten) >= maxPeers {
		byAge := func(a, b string) int { return g.forgotten[a].Since.Compare(g.forgotten[b].Since) }
		g.admitLocked(slices.MinFunc(slices.Collect(maps.Keys(g.forgotten)), byAge))
	}
	g.forgotten[id] = h
}

// admitLocked removes a host from the forgotten ones.
func (g *Gossip) admitLocked(id string) {
	delete(g.forgotten, id)
	delete(g.refused, id)
}

func (g *Gossip) isForgottenLocked(id string) bool {
	_, forgotten := g.forgotten[id]
	return forgotten
}

// refusesLocked reports whether a host is forgotten, and has not rejoined since.
func (g *Gossip) refusesLocked(m meta) bool {
	h, forgotten := g.forgotten[m.Host]
	if !forgotten || m.Rejoins > h.Rejoins {
		return false
	}
	if !g.refused[m.Host] {
		g.refused[m.Host] = true
		g.news = append(g.news, fmt.Sprintf("host %s is forgotten, and stays out; run there: weft doctor", m.Name))
	}
	return true
}

// exclusions returns the forgotten hosts, for the full state.
func (g *Gossip) exclusions() (list []exclusion) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, h := range g.forgotten {
		list = append(list, exclusion{Host: id, Rejoins: h.Rejoins})
	}
	return list
}

// withoutForgotten removes the advertisements of forgotten hosts, which other members may still pass on.
func (g *Gossip) withoutForgotten(m message) []cluster.Report {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isForgottenLocked(m.From) {
		return nil
	}
	return slices.DeleteFunc(m.Advertisements, func(k cluster.Report) bool { return g.isForgottenLocked(k.Advertisement.Host) })
}

// noteExclusionLocked records whether a member keeps this host out. Such a member sends it nothing but its full state,
// so any message that does not exclude this host shows that it is admitted.
func (g *Gossip) noteExclusionLocked(p *peer, m message) {
	i := slices.IndexFunc(m.Forgotten, func(e exclusion) bool { return e.Host == g.id })
	switch {
	case i < 0:
		p.excludesSince = time.Time{}
	case m.Forgotten[i].Rejoins < g.rejoins: // The member has yet to see the new count.
	default:
		p.excludedCount = m.Forgotten[i].Rejoins
		if !p.excludesThisHost() {
			p.excludesSince = time.Now()
			g.news = append(g.news, fmt.Sprintf("host %s has forgotten this host; run weft doctor", p.name))
		}
	}
}

// excludesThisHost reports whether the peer is a member that has forgotten this host.
func (p *peer) excludesThisHost() bool { return len(p.nodes) > 0 && !p.excludesSince.IsZero() }

// exclusionWarningsLocked returns a warning for each member that has forgotten this host.
func (g *Gossip) exclusionWarningsLocked() (list []cluster.Warning) {
	for id, p := range g.peers {
		if p.excludesThisHost() {
			list = append(list, cluster.Warning{
				Peer: "host " + p.name, ID: id, Since: p.excludesSince.UTC(), Forgotten: true, Reason: forgotThisHost, Remedy: cluster.ForgottenRemedy,
			})
		}
	}
	return list
}

// Rejoin asks the members that have forgotten this host to admit it, and clears its own list of forgotten hosts. It does
// nothing until another host with the same key has answered, so a wrong token changes nothing. The caller repeats it
// until no warning says that this host is forgotten.
func (g *Gossip) Rejoin(ctx context.Context) error {
	raised, err := g.raiseRejoins(ctx)
	if err != nil {
		return err
	}
	joined := g.joined()
	g.mu.Lock()
	if joined || len(g.refused) > 0 {
		clear(g.forgotten)
		clear(g.refused)
	}
	list := g.list
	g.mu.Unlock()
	if raised && list != nil {
		_ = list.UpdateNode(time.Second) // on failure, the next full exchange carries the metadata
	}
	g.saving.Lock()
	defer g.saving.Unlock()
	return g.saveForgottenLocked(ctx)
}

// raiseRejoins stores a count that each member admits, and reports whether the count has changed.
func (g *Gossip) raiseRejoins(ctx context.Context) (raised bool, err error) {
	g.saving.Lock()
	defer g.saving.Unlock()
	g.mu.Lock()
	before, count := g.rejoins, g.rejoins
	for _, p := range g.peers {
		if p.excludesThisHost() {
			count = max(count, p.excludedCount+1)
		}
	}
	g.mu.Unlock()
	if count == before {
		return false, nil
	}
	if err := g.saveJSON(ctx, rejoinsKey, rejoinRecord{Rejoins: count}); err != nil {
		return false, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rejoins = count
	return true, nil
}
