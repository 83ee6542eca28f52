package driver

import (
	"context"

	"github.com/weftnet/weft/driver/internal/lastgroups"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// Portainer's Edit recreates a container without its endpoint options, and Compose 2.40 reconnects containers without
// them when it has recreated their network. Such a container stays under the deny rules of its last groups.
//
// Upstream: Compose 2.40.3: pkg/compose/create.go, resolveOrCreateNetwork, removeDivergedNetwork.

func forLastGroups(n record.Network) lastgroups.Network {
	return lastgroups.Network{ID: n.ID, Defaults: n.Options.Groups, Named: n.Options.Policy.Groups()}
}

func (d *Driver) hasNetwork(id string) bool {
	_, ok := d.networkRecord(id)
	return ok
}

// applyLastGroups records the option group of a new endpoint. Without that option, the endpoint gets the last groups of
// its container's name as former groups. No lock is held.
func (d *Driver) applyLastGroups(ctx context.Context, r *endpointRequest) error {
	if r.name == "" || r.n.traits.Parent || r.netRec.Options.OVS() != "" {
		return nil
	}
	last, err := d.lastGroups.Join(ctx, r.name, forLastGroups(r.netRec), r.options.Groups, d.now())
	if err != nil {
		return err
	}
	if len(r.options.Groups) == 0 && len(last) > 0 {
		r.rec.Groups = policy.ReturningGroups(last, r.netRec.Options.Groups)
	}
	return nil
}
