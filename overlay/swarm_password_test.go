package overlay

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

// swarmNetwork returns an IPsec network of a swarm, with the option that a leader has given it, if any.
func swarmNetwork(join string) record.Network {
	n := testNetwork(42)
	n.ID, n.Options.Encrypted, n.Options.Join = strings.Repeat("s", 25), record.EncryptIPsec, join
	return n
}

func newSwarmNode(t *testing.T, configured JoinConfig) *fakeHost {
	t.Helper()
	b := newFakeHost(t)
	b.swarm = true
	b.start(configured)
	return b
}

func TestNewEncryptedSwarmNetworkNeedsSecret(t *testing.T) {
	b := newSwarmNode(t, JoinConfig{})
	byDefault := swarmNetwork("")
	byDefault.Options.Encrypted = ""
	b.c.c.Encrypt = record.EncryptWireGuard
	for _, n := range []record.Network{swarmNetwork(""), byDefault} {
		if _, join, err := b.c.Allocate(t.Context(), n); err == nil || !strings.Contains(err.Error(), "weft set SECRET=") {
			t.Errorf("encrypted=%s: the option %q, %v", n.Options.Encrypted, join, err)
		}
	}
	b.start(settingsWith("password"))
	if _, join, err := b.c.Allocate(t.Context(), swarmNetwork("")); err != nil || !strings.HasPrefix(join, "@") {
		t.Errorf("with SECRET: the option %q, %v", join, err)
	}
}

// The network's option has a generated key. Once the node has SECRET, that key no longer lets anybody join, although
// the swarm still sends it.
func TestStoredEncryptedSwarmNetworkRunsWithoutSecret(t *testing.T) {
	join := JoinConfig{Keys: [][]byte{keyOf("generated")}, Peers: []string{"192.0.2.2"}}.String()
	b := newSwarmNode(t, JoinConfig{})
	for _, password := range []string{"", "password"} {
		wantKey := keyOf("generated")
		if password != "" {
			b.start(settingsWith(password))
			wantKey = keyOf(password)
		}
		n := swarmNetwork(join)
		if _, _, err := b.c.Allocate(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		if err := b.c.Admit(t.Context(), &n); err != nil {
			t.Fatal(err)
		}
		if keys := b.c.join.Keys; len(keys) != 1 || !slices.Equal(keys[0], wantKey) {
			t.Errorf("SECRET=%s: the node has the keys %x", password, keys)
		}
	}
}
