package gossip

import (
	"testing"

	"github.com/weftnet/weft/internal/compattest"
)

// TestCompatible covers the JSON formats. TestMessageBytes pins the binary messages.
func TestCompatible(t *testing.T) {
	compattest.Stored(t, "peer", pastPeer{})
	compattest.Stored(t, "member", meta{})
}
