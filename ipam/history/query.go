package history

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/store"
)

// Query selects tenures. Zero fields match all.
type Query struct {
	Address netip.Addr `json:",omitzero"`
	Who     string     `json:",omitempty"` // a container's name, a MAC address, or the beginning of an endpoint ID
	// Since and Until match tenures that overlap the time between them.
	Since time.Time `json:",omitzero"`
	Until time.Time `json:",omitzero"`
}

var errNoHistory = errors.New("history of addresses: turned off; run weft set HISTORY=720h")

// Find returns the tenures that match a query, the earliest first.
func (h *History) Find(ctx context.Context, q Query) ([]Tenure, error) {
	if h.keep == 0 {
		return nil, errNoHistory
	}
	prefix := keys
	if q.Address.IsValid() {
		prefix += q.Address.String() + "/"
	}
	list, err := h.disk.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	all := map[string]Tenure{}
	for _, r := range list {
		if t := readTenure(r); t != nil {
			all[r.Key] = *t
		}
	}
	h.mu.Lock()
	for key, v := range h.pending { // pending records are newer than those on disk
		delete(all, key)
		if t := readTenure(store.Record{Key: key, Value: v}); v != nil && t != nil && strings.HasPrefix(key, prefix) {
			all[key] = *t
		}
	}
	h.mu.Unlock()
	out := []Tenure{}
	for _, t := range all {
		if t.is(q.Who) && (q.Until.IsZero() || !t.From.After(q.Until)) && (t.To.IsZero() || t.To.After(q.Since)) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b Tenure) int { return cmp.Or(a.From.Compare(b.From), a.Address.Compare(b.Address)) })
	return out, nil
}
