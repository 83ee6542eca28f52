package create

import (
	"fmt"
	"maps"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/enginedefaults"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

// withEngineDefaults adds Docker's default options for bridges to a bridge network, and says so.
func (c Command) withEngineDefaults(n network) network {
	if c.ForSwarm { // The network is an overlay.
		return n
	}
	if c.EngineConfigErr != nil {
		c.Warn(fmt.Sprintf("Docker may have default-network-opts that %s does not get: %v", n.name, c.EngineConfigErr))
	}
	planned := engine.Settings{Internal: n.internal, Options: map[string]string{}}
	planned.IPAM.Options = n.ipam
	maps.Copy(planned.Options, c.EngineConfig.NetworkOptions[c.Driver]) // Docker adds these itself.
	maps.Copy(planned.Options, n.options)
	n = n.clone()
	for _, o := range enginedefaults.Missing(c.EngineConfig, record.ModeBridge, planned) {
		switch {
		case o.Conflict == nil:
			n.options[o.Key] = o.Value
			c.Warn(fmt.Sprintf("%s takes %s from Docker's default-network-opts", n.name, o))
		case o.Restricts():
			c.Warn(fmt.Sprintf("%s is more open than Docker's bridges, which have %s: %v", n.name, o, o.Conflict))
		default:
			c.Warn(fmt.Sprintf("%s differs from Docker's bridges, which have %s: %v", n.name, o, o.Conflict))
		}
	}
	return n
}
