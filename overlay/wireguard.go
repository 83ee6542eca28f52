package overlay

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/overlay/internal/paths"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// The VXLAN tunnels of encrypted networks run between addresses that are routed only through the WireGuard device. One
// device serves all networks. Its peers are the hosts that advertise one of these networks with their public key. See
// ipsec.go for IPsec.

// privateKey and ipsecKey name the records that hold this host's private keys. Other users cannot read the state
// directory.
const (
	privateKey = "host/wireguard"
	ipsecKey   = "host/ipsec"
)

// loadPrivateKey returns a private key of this host, and creates it with the first call.
func loadPrivateKey(ctx context.Context, s disk, record string) (datapath.PrivateKey, error) {
	secret, err := loadOrCreate(ctx, s, record, func() []byte { return newKey(32) })
	if err != nil {
		return datapath.PrivateKey{}, err
	}
	return datapath.NewPrivateKey(secret)
}

func newKey(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // rand.Read never fails
	return b
}

// tunnelAddr returns this host's address of a network's tunnels.
func (c *Cluster) tunnelAddr(n record.Network, underlay netip.Addr) netip.Addr {
	switch n.Options.Encrypted {
	case "":
		return c.plainTunnelAddr(underlay)
	case record.EncryptIPsec:
		return c.ipsec.Public().Addr()
	default:
		return c.key.Public().Addr()
	}
}

// advertisedKeys returns the keys and the endpoint that this host advertises for a network; c.mu is held.
func (c *Cluster) advertisedKeys(n record.Network) cluster.EncryptionPeer {
	switch n.Options.Encrypted {
	case "":
		return cluster.EncryptionPeer{}
	case record.EncryptIPsec:
		return cluster.EncryptionPeer{Key: c.ipsec.Public(), Endpoint: netip.AddrPortFrom(c.activeUnderlay.Addr, 0), Epoch: c.epoch}
	default:
		return cluster.EncryptionPeer{Key: c.key.Public(), Endpoint: netip.AddrPortFrom(c.activeUnderlay.Addr, c.c.WireGuardPort)}
	}
}

// admitEncrypted sets the tunnel address and port of an encrypted network. It creates the device before the first such
// network, so that a host that cannot encrypt fails the request.
func (c *Cluster) admitEncrypted(ctx context.Context, n *record.Network, u datapath.Underlay) error {
	if n.Options.Port != 0 {
		return fmt.Errorf("remove the option port: all encrypted networks share one transport, WireGuard at UDP %d or IPsec", c.c.WireGuardPort)
	}
	if u.MTU < tunnelmon.MinUnderlayMTU {
		return fmt.Errorf("%s carries packets of %d bytes, and encryption needs %d", u.Link, u.MTU, tunnelmon.MinUnderlayMTU)
	}
	c.mu.Lock()
	err := c.c.Authentic(c.join)
	if err == nil {
		c.activeUnderlay = u
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	n.Underlay, n.Port = c.tunnelAddr(*n, u.Addr), datapath.EncryptedPort
	if n.Options.Encrypted == record.EncryptIPsec {
		return c.admitIPsec(ctx)
	}
	return c.syncWireGuard(ctx, true)
}

// syncWireGuard reconciles the WireGuard device with the advertisements of all hosts. It removes the device if this
// host has no WireGuard network, unless creating reports that such a network is being created.
func (c *Cluster) syncWireGuard(ctx context.Context, creating bool) error {
	c.encrypting.Lock()
	defer c.encrypting.Unlock()
	c.mu.Lock()
	u, authErr := c.activeUnderlay, c.c.Authentic(c.join)
	creating = creating || c.hasLocked(record.EncryptWireGuard)
	c.mu.Unlock()
	var want datapath.WireGuardConfig
	if creating {
		if !u.Addr.IsValid() { // there is no underlay yet, so no peer can be reached
			return nil
		}
		want = datapath.WireGuardConfig{Key: c.key, Port: c.c.WireGuardPort, MTU: tunnelmon.EncryptedMTU(u.MTU)}
	}
	peers := c.table.WireGuardPeers()
	c.mu.Lock()
	c.wireGuardPeers = peers
	subnets := c.subnets()
	c.mu.Unlock()
	if creating && authErr == nil {
		for _, p := range peers {
			want.Peers = append(want.Peers, datapath.WireGuardPeer{Key: p.Key, Endpoint: paths.PreferredEndpoint(p, subnets)})
		}
	}
	lines, err := c.c.Sealer.Encrypt(ctx, want)
	for _, l := range lines {
		c.c.Log.Info(l)
	}
	if err == nil && creating {
		err = authErr
	}
	return err
}

// subnets returns the subnets of this host's underlays, in order of preference; mu is held.
func (c *Cluster) subnets() (list []netip.Prefix) {
	for _, u := range c.upUnderlays {
		list = append(list, u.Net)
	}
	return list
}

// has reports whether this host has a network with the given encryption.
func (c *Cluster) has(how record.Encryption) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasLocked(how)
}

func (c *Cluster) hasLocked(how record.Encryption) bool {
	for _, n := range c.networks {
		if n.rec.Options.Encrypted == how {
			return true
		}
	}
	return false
}

// syncEncryption reconciles WireGuard and IPsec. It records a failure for the status, and logs it once.
func (c *Cluster) syncEncryption(ctx context.Context) {
	err := errors.Join(c.syncWireGuard(ctx, false), c.syncIPsec(ctx, false))
	if ctx.Err() != nil {
		return
	}
	text := ""
	if err != nil {
		text = err.Error()
	}
	c.mu.Lock()
	before := c.encryptionErr
	if before.Reason != text {
		c.encryptionErr = cluster.Warning{
			Peer:   "this host",
			Reason: text,
			Remedy: "fix the error; until then, no traffic of encrypted networks leaves this host",
			Since:  time.Now().UTC(),
		}
	}
	c.mu.Unlock()
	if text != "" && before.Reason != text {
		c.c.Log.WithError(err).Warn("encrypted networks cannot reach other hosts")
	}
}

// followEncryptedPeers calls syncEncryption if the encrypted peers or their advertisements have changed.
func (c *Cluster) followEncryptedPeers(ctx context.Context) {
	peers, others := c.table.WireGuardPeers(), c.table.IPsecPeers()
	c.mu.Lock()
	same := slices.EqualFunc(peers, c.wireGuardPeers, cluster.EncryptedPeer.Same) && slices.EqualFunc(others, c.ipsecPeers, cluster.EncryptedPeer.Same)
	c.mu.Unlock()
	if !same {
		c.syncEncryption(ctx)
		supervise.Wake(c.pathsChanged)
	}
}

// deviceStateTimeout limits how long Status waits for the WireGuard device's state. An incomplete status is better than
// none.
const deviceStateTimeout = time.Second

// addEncryptionStatus adds the kernel's WireGuard and IPsec state to the peers.
func (c *Cluster) addEncryptionStatus(peers []cluster.Peer) {
	c.addIPsecStatus(peers)
	if !slices.ContainsFunc(peers, func(p cluster.Peer) bool { return p.WireGuard != nil }) {
		return
	}
	type answer struct {
		list []datapath.PeerState
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		list, err := c.c.Sealer.WireGuardPeers()
		answers <- answer{list, err}
	}()
	a := answer{err: errors.New("the kernel does not answer")}
	select {
	case a = <-answers:
	case <-time.After(deviceStateTimeout):
	}
	if a.err != nil {
		c.c.Log.WithError(a.err).Debug("read the state of encrypted tunnels")
	}
	for n, p := range peers {
		if p.WireGuard == nil {
			continue
		}
		if i := slices.IndexFunc(a.list, func(s datapath.PeerState) bool { return s.Key == p.WireGuard.Key }); i >= 0 {
			*p.WireGuard = a.list[i]
		}
		peers[n].Relay = c.ways.Detour(p.WireGuard.Key, peers)
	}
}
