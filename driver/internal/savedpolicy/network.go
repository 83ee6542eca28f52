package savedpolicy

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// Network is an existing network that can have a policy.
type Network struct {
	record.Network
	Scope  string         // the tenant and the LAN's interface
	Chosen []netip.Prefix // the subnets that the user chose, as far as the IPAM shows that
	// OtherIPAM is set if a subnet in Chosen may still be from the automatic pools of another IPAM than weft's.
	OtherIPAM bool
	Idle      bool // Idle is set if no container runs on the network.
}

// Networks has the existing networks that can have a policy, by ID.
type Networks map[string]Network

// keyOf returns what identifies a network. Its ID is not enough, because a swarm creates its networks on a node again.
func keyOf(n record.Network) string { return fmt.Sprintf("%s/%d", n.ID, n.Created.UnixNano()) }

func (n Network) key() string { return keyOf(n.Network) }

func idOf(key string) string {
	id, _, _ := strings.Cut(key, "/")
	return id
}

func (all Networks) has(key string) bool {
	n, exists := all[idOf(key)]
	return exists && n.key() == key
}

// fingerprint has digests of what the user wrote about a network.
type fingerprint struct {
	Settings string // all but the policy
	// Policy is the policy of the options. It is "" if `weft policy set` had replaced that before it was recorded.
	Policy string `json:",omitempty"`
}

func (f fingerprint) samePolicy(other fingerprint) bool {
	return f.Policy == "" || other.Policy == "" || f.Policy == other.Policy
}

func (f fingerprint) matches(other fingerprint) bool {
	return f.Settings == other.Settings && f.samePolicy(other)
}

// fingerprintLocked returns the fingerprint of an existing network.
// The caller holds t.mu.
func (t *Table) fingerprintLocked(n Network) fingerprint {
	if e, tracked := t.entries[n.key()]; tracked {
		return e.Fingerprint
	}
	options := n.Options
	options.Policy = policy.Policy{}
	options.NoAntispoof = false // A command can change it.
	// Records have the same values, so they can be encoded.
	settings, _ := json.Marshal([]any{n.Mode, n.Internal, n.Scope, len(n.Subnets), n.Chosen, options})
	f := fingerprint{Settings: digest(settings)}
	if n.PolicySet == 0 {
		f.Policy = policyDigest(n.Options.Policy)
	}
	return f
}

// policyDigest is the same for a policy whether or not it names its default egress_policy.
func policyDigest(p policy.Policy) string {
	p.Egress = p.Leaving()
	return digest([]byte(p.String()))
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}
