package gossip

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

// This test pins the JSON formats. TestMessageEncodingMatchesGoldenFile pins the binary messages.
func TestJSONFormatsStayCompatible(t *testing.T) {
	compattest.Stored(t, "peer", pastPeer{})
	compattest.Stored(t, "member", meta{})
	compattest.Stored(t, "seed", retiredSeed{})
	compattest.Stored(t, "forgotten", forgottenHost{})
	compattest.Stored(t, "rejoins", rejoinRecord{})
}
