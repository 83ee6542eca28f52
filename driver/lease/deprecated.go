package lease

import (
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
)

// ApplyMTU is [ApplyServerMTU] for a network that `weft network update` can change.
//
// Deprecated: Use [ApplyServerMTU], whose advice also suits a network with an address server.
func ApplyMTU(n record.Network, e *record.Endpoint, mtu int, onParent bool) (note string) {
	advise := func(n record.Network, options ...string) string { return remedy.SetOption(n.ID, options...) }
	return ApplyServerMTU(n, e, mtu, onParent, advise)
}
