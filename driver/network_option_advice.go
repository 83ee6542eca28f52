package driver

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
)

// adviseOptions says how to give a network options. weft network update refuses a network with an address server.
func (d *Driver) adviseOptions(n record.Network, options ...string) string {
	if d.served(n) {
		return remedy.RecreateWith(options...)
	}
	return remedy.SetOption(n.ID, options...)
}

// hostIsGatewayError says that the host has the gateway's address of an overlay, and so can have no other. It advises
// other options only if the network would accept them.
func (d *Driver) hostIsGatewayError(n record.Network) error {
	changed := n
	changed.Subnets = slices.Clone(n.Subnets) // Validate may complete them.
	var cause, effects string
	var options []string
	if n.Options.DNS {
		cause = "with dns=true, the host answers DNS at the gateway's address, and has no other on the network"
		effects = "ends weft's DNS there"
		options = append(options, "dns=false")
		if len(n.Options.Names) > 0 {
			options = append(options, "names=")
		}
		changed.Options.DNS, changed.Options.Names = false, nil
	}
	if n.Options.Egress == record.EgressDriver {
		cause = "with egress=driver, the host has the gateway's address on the network"
		if effects != "" {
			effects += ", and "
		}
		effects += "leaves published ports and traffic to the outside to Docker"
		options = append(options, "egress=engine")
		changed.Options.Egress = record.EgressEngine
	}
	if d.backends[n.Mode].Validate(&changed) != nil || mode.CheckEngineEgress(changed) != nil {
		return errors.New(cause + "; other options of the network depend on that, so use the gateway's address")
	}
	return fmt.Errorf("%s; use that address, or change the network, which %s; for that, %s", cause, effects, d.adviseOptions(n, options...))
}
