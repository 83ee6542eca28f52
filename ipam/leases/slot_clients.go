package leases

import (
	"bytes"
	"crypto/sha256"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/dhcp"
)

// slotOriginPrefix starts the result of SlotOrigin. No address space begins with it.
const slotOriginPrefix = "swarm="

// SlotOrigin takes the place of the space in [Manager.Client] for a slot of a swarm's service. It names the subnet,
// because the nodes' interfaces may have different names.
func SlotOrigin(subnet netip.Prefix) string { return slotOriginPrefix + subnet.String() }

// IsSlotOrigin reports whether SlotOrigin has returned the text.
func IsSlotOrigin(origin string) bool { return strings.HasPrefix(origin, slotOriginPrefix) }

// slotDUID returns the DUID that all hosts use for the slot with a client key.
func slotDUID(key string) []byte {
	sum := sha256.Sum256([]byte(slotOriginPrefix + key))
	return dhcp.DUID([16]byte(sum[:16]))
}

// OfSlot reports whether the client of a lease is the one that all nodes use for a slot.
func (r Record) OfSlot() bool { return bytes.Equal(r.Identity.DUID, slotDUID(r.Key)) }

// mayReuse reports whether the client of a lease is one of this host or of a slot.
func (m *Manager) mayReuse(r Record) bool {
	return bytes.Equal(r.Identity.DUID, m.DUID()) || r.OfSlot()
}
