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
// [Manager.Identify], and only one call may run at a time.
func (m *Manager) AdoptDUID(ctx context.Context, id []byte) error {
	if bytes.Equal(id, m.DUID()) {
		return nil
	}
	m.duidMu.RLock()
	replaced := m.replaced.Without(id).With(m.duid)
	m.duidMu.RUnlock()
	records := []store.Record{{Key: duidKey, Value: id}, {Key: replacedKey, Value: replaced.Encode()}}
	if _, err := m.disk.Write(ctx, store.Batch{Set: records}); err != nil {
		return fmt.Errorf("record the DUID: %w", err)
	}
	m.setDUID(id, replaced)
	return nil
}

func (m *Manager) setDUID(id []byte, replaced dhcp.DUIDList) {
	m.duidMu.Lock()
	defer m.duidMu.Unlock()
	m.duid = id
	m.replaced = replaced
}

// Replaced reports whether this host got a lease before it adopted its present DUID.
func (m *Manager) Replaced(r Record) bool {
	m.duidMu.RLock()
	defer m.duidMu.RUnlock()
	return len(m.replaced) > 0 && m.replaced.Contains(r.Identity.DUID)
}

// retireReplacedLeases makes the saved leases of replaced DUIDs due for release. Their clients never return, and the
// server would refuse their addresses to the adopted ones. It takes the pool's lock.
func (t *Table) retireReplacedLeases() {
	t.Lock()
	defer t.Unlock()
	for a, r := range t.saved {
		if t.manager.Replaced(r.Record) {
			r.releaseDue = true
			t.saved[a] = r
		}
	}
}
