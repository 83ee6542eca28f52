package dhcpclients

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/leases"
)

// ClientsOf returns copies of the clients of a name.
func (t *Table) ClientsOf(name string) []Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.names[name].copies()
}

// copies returns copies of the clients. r may be nil.
func (r *record) copies() (list []Client) {
	if r == nil {
		return nil
	}
	for _, stored := range r.Clients {
		c := *stored
		c.Addresses = slices.Clone(c.Addresses)
		c.SavedLeases = slices.Clone(c.SavedLeases)
		list = append(list, c)
	}
	return list
}

// Rename hands the clients of a name to another name, which loses its own on the same links and in the given spaces.
// The change applies only if its write succeeds. The first name keeps an empty record, so that no unrecorded client is
// assumed for it.
func (t *Table) Rename(ctx context.Context, from, to string, spaces []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	handed := t.names[from].copies()
	if len(handed) == 0 {
		return nil
	}
	heir := new(record)
	for _, c := range handed {
		c.Origin = leases.Seed(c.Origin, leases.NameKey(from))
		c.Origin = strings.TrimSuffix(c.Origin, ","+leases.NameKey(to)) // the client may be returning to its first name
		for n, l := range c.SavedLeases {
			c.SavedLeases[n] = l.WithKey(leases.NameKey(to))
		}
		heir.Clients = append(heir.Clients, &c)
	}
	for _, own := range t.names[to].copies() {
		sameLink := func(c Client) bool { return linkOf(&c) == linkOf(&own) }
		if !slices.ContainsFunc(handed, sameLink) && !slices.Contains(spaces, own.Space) {
			heir.Clients = append(heir.Clients, &own)
		}
	}
	emptied := new(record)
	for _, r := range []*record{emptied, heir} {
		r.Version, r.Changed = store.RecordVersion, t.now().UTC()
		r.saved, _ = json.Marshal(r) // a record has nothing that JSON cannot encode
	}
	records := []store.Record{{Key: prefix + from, Value: emptied.saved}, {Key: prefix + to, Value: heir.saved}}
	if _, err := t.store.Write(ctx, store.Batch{Set: records}); err != nil {
		return err
	}
	t.names[from], t.names[to] = emptied, heir
	return nil
}

// handedOverLocked reports whether another name has the client that a name would derive from an origin. t.mu is held.
func (t *Table) handedOverLocked(name, origin string) bool {
	seed := leases.Seed(origin, leases.NameKey(name))
	for _, r := range t.names {
		if r.withOrigin(seed) != nil {
			return true
		}
	}
	return false
}
