package overlay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/overlay/internal/ipsec"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// Networks with encrypted=ipsec use an XFRM interface instead of the WireGuard device. Otherwise they work like
// WireGuard networks.

// admitIPsec creates the XFRM interface before the first IPsec network, so that a host that cannot encrypt fails the
// request.
func (c *Cluster) admitIPsec(ctx context.Context) error {
	if c.has(record.EncryptIPsec) {
		return nil // a failure with one peer is no reason to reject a further network
	}
	return c.syncIPsec(ctx, true)
}

// syncIPsec reconciles the XFRM interface, its states and its policies with the advertisements of all hosts. It removes
// them if this host has no IPsec network, unless creating reports that such a network is being created. It replaces old
// and lost keys, and advertises new keys once the kernel has them.
func (c *Cluster) syncIPsec(ctx context.Context, creating bool) error {
	c.encrypting.Lock()
	defer c.encrypting.Unlock()
	peers := c.table.IPsecPeers()
	c.mu.Lock()
	u, authErr := c.activeUnderlay, c.c.Authentic(c.join)
	creating, c.ipsecPeers = creating || c.hasLocked(record.EncryptIPsec), peers
	c.mu.Unlock()
	if !creating {
		lines, err := c.c.IPsec.EnsureIPsec(ctx, datapath.IPsec{})
		if len(lines) > 0 { // deleted SAs are never recreated, so the next network needs new keys
			c.keys = ipsec.New(c.ipsec, time.Now())
		}
		return err
	}
	if !u.Addr.IsValid() { // there is no underlay yet, so no peer can be reached
		return nil
	}
	have, err := c.c.IPsec.IPsecStates(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.associations = have
	c.mu.Unlock()
	var hosts []ipsec.Peer
	var familyErr error
	for _, p := range peers {
		at := p.Endpoint.Addr()
		if at.Is4() != u.Addr.Is4() {
			familyErr = fmt.Errorf("host %s has the address %s, and this one %s: IPsec needs one version of IP on all hosts; set UNDERLAY", p.Name, at, u.Addr)
		} else if authErr == nil {
			hosts = append(hosts, ipsec.Peer{Key: p.Key, Epoch: p.Epoch, Outside: at})
		}
	}
	want := datapath.IPsec{
		Inside:  c.ipsec.Public().Addr(),
		Outside: u.Addr,
		MTU:     tunnelmon.EncryptedMTU(u.MTU),
		Peers:   c.keys.Plan(u.Addr, hosts, have, time.Now()),
	}
	lines, err := c.c.IPsec.EnsureIPsec(ctx, want)
	for _, l := range lines {
		c.c.Log.Info(l)
	}
	// If the setup failed only for a single peer, the other peers still need the new keys.
	if hostErr := new(datapath.HostError); err != nil && !errors.As(err, &hostErr) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch := c.keys.Epoch(); epoch != c.epoch {
		c.c.Log.Info("ipsec: new keys")
		c.epoch = epoch
		for _, n := range c.networks {
			if n.rec.Options.Encrypted == record.EncryptIPsec {
				c.advertise(n)
			}
		}
	}
	return errors.Join(err, authErr, familyErr)
}

// watchKeys rotates the IPsec keys when they are due, and restores SAs and policies that other programs have removed.
func (c *Cluster) watchKeys(ctx context.Context) error {
	for {
		if c.has(record.EncryptIPsec) {
			c.syncEncryption(ctx)
		}
		if !supervise.Sleep(ctx, checkInterval) {
			return nil
		}
	}
}

// addIPsecStatus adds the SA counters from the last syncIPsec to the peers.
func (c *Cluster) addIPsecStatus(peers []cluster.Peer) {
	c.mu.Lock()
	list := c.associations
	c.mu.Unlock()
	for _, s := range list {
		i := slices.IndexFunc(peers, func(p cluster.Peer) bool { return p.IPsec != nil && p.IPsec.Key.Addr() == s.Inside })
		switch {
		case i < 0:
		case s.In:
			peers[i].IPsec.Received += s.Bytes
		default:
			peers[i].IPsec.Sent, peers[i].IPsec.Handshake = s.Bytes, s.Since
		}
	}
}
