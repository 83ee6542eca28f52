package daemon

import (
	"context"
	"errors"

	"github.com/weftnet/weft/internal/cluster/gossip"
	"github.com/weftnet/weft/internal/store"
)

// newOpenClusterKey is the key of a record that exists once this host has started as a new member without a password.
// Its saved peers no longer show that after the hosts have met.
const newOpenClusterKey = "host/new-open-cluster"

// OpenClusterRisk says why PEERS needs SECRET.
const OpenClusterRisk = "PEERS needs SECRET, or any machine that reaches this host could join and reach its containers"

var errOpenCluster = errors.New("mode overlay: " + OpenClusterRisk + "; choose one password, and on all hosts run `weft set SECRET=-`")

// LacksPassword reports whether the settings make this host gossip without a password. A swarm generates a key.
func (s Settings) LacksPassword() bool {
	s.normalize()
	return s.peers != "" && s.secret == "" && s.join == "" && s.store.Endpoints == "" && s.scope != scopeGlobal
}

// isNewOpenCluster reports whether this host lacks a password, and did not run in a cluster without one before. `weft
// set` refuses such settings, but Docker and systemd pass them on unchecked. The host gossips all the same, because it
// may have lost its records, and need the other hosts to restore its networks.
func isNewOpenCluster(ctx context.Context, s Settings, records *store.Bolt) (bool, error) {
	if !s.LacksPassword() {
		return false, nil
	}
	_, err := records.Get(ctx, newOpenClusterKey)
	if !errors.Is(err, store.ErrNotFound) {
		return true, err
	}
	ranBefore, err := gossip.MetPeerWithoutKey(ctx, records)
	if err != nil || ranBefore {
		return false, err
	}
	return true, records.Set(ctx, newOpenClusterKey, []byte("true"))
}

// checkNewOverlay refuses the overlay networks of a new cluster without a password.
func (p *components) checkNewOverlay() error {
	if p.newOpenCluster {
		return errOpenCluster
	}
	return nil
}
