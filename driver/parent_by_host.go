package driver

import (
	"context"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/swarm"
)

// parentAsStored returns the value of parent= from which this host chooses its link. The value differs from the user's
// if the user's list names this host inexactly, such as H11 for h11. An existing network with such a list may be on the
// list's default link (*). A swarm's network keeps the default link. A restored network keeps the default link if the
// link listed for this host is missing.
func (d *Driver) parentAsStored(ctx context.Context, n record.Network, req wire.CreateNetworkRequest) (string, error) {
	option := n.Options.Parent
	inexact, ok := input.FindInexactHost(option, d.hostName)
	_, exists := d.networkRecord(n.ID) // For an existing network, chooseParent uses the recorded link.
	if !ok || exists {
		return option, nil
	}
	keep := swarm.IsNetwork(n.ID)
	if !keep && !d.isNewNetwork(req) && inexact.Value != "auto" {
		_, present, err := d.host.Link(ctx, inexact.Value)
		if err != nil {
			return "", err
		}
		keep = !present
	}
	if !keep {
		return option, nil
	}
	d.log.WithField("network", n.ID).Warnf("option parent: %v", inexact.Missed(d.hostName))
	return inexact.Others, nil
}
