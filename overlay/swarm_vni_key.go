package overlay

import (
	"context"
	"errors"
	"fmt"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

var errEncryptionNeedsSecret = errors.New("option encrypted: needs SECRET, or `docker network inspect` would show the cluster's key; " +
	"choose one password, and on all nodes run `weft set SECRET=-`")

// Allocate assigns a swarm network its VNI on the leader, and returns the join option for the nodes. Without a SECRET,
// the leader generates a key and distributes it in that option, as swarm does for its own overlay. Whoever can read
// the network's options can read the key, so a new network is encrypted only with a SECRET.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/drivers/remote/driver.go, DiscoverNew.
func (c *Cluster) Allocate(ctx context.Context, n record.Network) (vni uint32, join string, err error) {
	if err := checkDNS(n); err != nil {
		return 0, "", err
	}
	if n.Options.Join == "" && c.Encryption(n) != "" && c.sharesKeyByOption() {
		return 0, "", errEncryptionNeedsSecret
	}
	c.vnis.Confirm(n.ID)
	if n.Options.Join != "" { // the option comes from an earlier response of this leader or a previous one
		if err := c.mergeJoinOption(ctx, n.Options.Join); err != nil {
			return 0, "", err
		}
	}
	u, err := c.currentUnderlay(ctx)
	if err != nil {
		return 0, "", fmt.Errorf("find the underlay: %w", err)
	}
	mine := JoinConfig{Peers: []string{u.Addr.String()}}
	vni, none := c.vnis.Of(n.ID)
	c.mu.Lock()
	// A generated key expires with the last network, so the first network after that gets a new key.
	needsKey := !c.join.HasKey() || !c.configured.HasKey() && none && n.Options.Join == ""
	c.mu.Unlock()
	if needsKey {
		mine.Keys = [][]byte{newKey(cluster.KeyLen)}
	}
	if err := c.mergeJoin(ctx, mine); err != nil {
		return 0, "", err
	}
	switch {
	case n.Options.VNI != 0:
		vni = n.Options.VNI
	case vni == 0:
		if vni, err = c.chooseVNI(ctx); err != nil {
			return 0, "", err
		}
	}
	if err := c.vnis.Assign(ctx, n.ID, vni); err != nil {
		return 0, "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.configured.HasKey() { // every node has the SECRET
		return vni, JoinConfig{Peers: c.join.Peers}.String(), nil
	}
	return vni, c.join.String(), nil
}

// sharesKeyByOption reports whether the key of the gossip is in the options of the swarm's networks.
func (c *Cluster) sharesKeyByOption() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.c.Swarm && !c.configured.HasKey() && c.transportUsesKey()
}

// Encryption returns the encryption of a swarm network. The leader's ENCRYPT applies to all nodes.
func (c *Cluster) Encryption(n record.Network) record.Encryption {
	return n.Options.Encrypted.Or(c.c.Encrypt)
}

// Elected notes that a swarm allocator started on this node.
func (c *Cluster) Elected() { c.vnis.Elected() }

// Free releases the VNI of a swarm network.
func (c *Cluster) Free(ctx context.Context, networkID string) error {
	return c.vnis.Free(ctx, networkID)
}
