package record

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestSwarmNetworkStaysCompatible(t *testing.T) {
	compattest.Stored(t, "swarm-network", SwarmNetwork{})
}
