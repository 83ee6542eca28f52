package leases

import (
	"bytes"
	"context"
	"fmt"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
)

// replacedKey is the key of the DUIDs that this host had before it adopted another.
const replacedKey = "ipam/replaced-duids"

// AdoptDUID makes another host's DUID this host's. Running containers keep their clients until they restart. It follows
// [Host.Identify], and only one call may run at a time.
func (h *Manager) AdoptDUID(ctx context.Context, id []byte) error {
	if bytes.Equal(id, h.DUID()) {
		return nil
	}
	h.duidMu.RLock()
	replaced := h.replaced.Without(id).With(h.duid)
	h.duidMu.RUnlock()
	records := []store.Record{{Key: duidKey, Value: id}, {Key: replacedKey, Value: replaced.Encode()}}
	if _, err := h.disk.Write(ctx, store.Batch{Set: records}); err != nil {
		return fmt.Errorf("record the DUID: %w", err)
	}
	h.setDUID(id, replaced)
	return nil
}

func (h *Manager) setDUID(id []byte, replaced dhcp.DUIDList) {
	h.duidMu.Lock()
	defer h.duidMu.Unlock()
	h.duid = id
	h.replaced = replaced
}

// Replaced reports whether this host got a lease before it adopted its present DUID.
func (h *Manager) Replaced(r Record) bool {
	h.duidMu.RLock()
	defer h.duidMu.RUnlock()
	return len(h.replaced) > 0 && h.replaced.Contains(r.Identity.DUID)
}

// retireReplacedLeases makes the saved leases of replaced DUIDs due for release. Their clients never return, and the
// server would refuse their addresses to the adopted ones. It takes the pool's lock.
func (b *Table) retireReplacedLeases() {
	b.Lock()
	defer b.Unlock()
	for a, r := range b.saved {
		if b.manager.Replaced(r.Record) {
			r.releaseDue = true
			b.saved[a] = r
		}
	}
}
