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
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/overlay/ipsec"
)

// Networks with encrypted=ipsec use an XFRM interface instead of the WireGuard device. The rest is the same.

// admitIPsec creates the interface before the first such network, so that a host that cannot encrypt fails the
// request.
func (c *Cluster) admitIPsec(ctx context.Context) error {
	if c.has(record.EncryptIPsec) {
		return nil // an error with one of the hosts is no reason to refuse a network
	}
	return c.syncIPsec(ctx, true)
}

// syncIPsec reconciles the XFRM interface, its states and its policies with the advertisements of all hosts. It
// removes them if this host has no IPsec network, unless coming says that one is being created. It replaces old and
// lost keys, and advertises new ones once the kernel has them.
func (c *Cluster) syncIPsec(ctx context.Context, coming bool) error {
	c.encrypting.Lock()
	defer c.encrypting.Unlock()
	peers := c.table.IPsecPeers()
	c.mu.Lock()
	u, unsafe := c.carrier, c.c.Authentic(c.join)
	coming, c.ipsecPeers = coming || c.hasLocked(record.EncryptIPsec), peers
	c.mu.Unlock()
	if !coming {
		lines, err := c.c.IPsec.EnsureIPsec(ctx, datapath.IPsec{})
		if len(lines) > 0 { // deleted SAs are never recreated, so the next network needs new keys
			c.keys = ipsec.New(c.ipsec, time.Now())
		}
		return err
	}
	if !u.Addr.IsValid() { // nobody can be reached yet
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
	var apart error
	for _, p := range peers {
		at := p.Endpoint.Addr()
		if at.Is4() != u.Addr.Is4() {
			apart = fmt.Errorf("host %s has the address %s, and this one %s: IPsec needs one version of IP on all hosts; set UNDERLAY", p.Name, at, u.Addr)
		} else if unsafe == nil {
			hosts = append(hosts, ipsec.Peer{Key: p.Key, Epoch: p.Epoch, Outside: at})
		}
	}
	want := datapath.IPsec{Inside: c.ipsec.Public().Addr(), Outside: u.Addr, MTU: encryptedMTU(u.MTU), Peers: c.keys.Plan(u.Addr, hosts, have, time.Now())}
	lines, err := c.c.IPsec.EnsureIPsec(ctx, want)
	for _, l := range lines {
		c.c.Log.Info(l)
	}
	// The other hosts must not wait for one that cannot be reached.
	if some := new(datapath.HostError); err != nil && !errors.As(err, &some) {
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
	return errors.Join(err, unsafe, apart)
}

// watchKeys replaces the IPsec keys in time, and restores what other programs have removed.
func (c *Cluster) watchKeys(ctx context.Context) error {
	for {
		if c.has(record.EncryptIPsec) {
			c.syncEncryption(ctx)
		}
		if !loops.Sleep(ctx, checkInterval) {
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
