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
	"github.com/weftnet/weft/overlay/ways"
)

// The tunnels of encrypted networks run between addresses that only this host's WireGuard device leads to. One device
// serves all of them. Its peers are the hosts that advertise such a network too, with their keys. See protect.go for IPsec.

// privateKey and ipsecKey are the keys of the records with this host's private keys. The state directory is closed to others.
const (
	privateKey = "host/wireguard"
	ipsecKey   = "host/ipsec"
)

// loadPrivateKey returns a private key of this host, and creates it with the first call.
func loadPrivateKey(ctx context.Context, s disk, record string) (datapath.PrivateKey, error) {
	secret, err := once(ctx, s, record, func() []byte { return newKey(32) })
	if err != nil {
		return datapath.PrivateKey{}, err
	}
	return datapath.NewPrivateKey(secret)
}

func newKey(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

// tunnelAddr returns this host's address of a network's tunnels.
func (c *Cluster) tunnelAddr(n record.Network, underlay netip.Addr) netip.Addr {
	switch n.Options.Encrypted {
	case "":
		return underlay
	case record.EncryptIPsec:
		return c.ipsec.Public().Addr()
	default:
		return c.key.Public().Addr()
	}
}

// cipherMTU returns the MTU of the WireGuard device on an underlay with an MTU in bytes. WireGuard adds a header of 16
// bytes and a tag of 16 bytes, and the packet a UDP header and one of IPv6, or of IPv4, which is shorter. IPsec adds no
// more: a header and a counter of 8 bytes each, at most 5 bytes to fill up, and a tag of 16.
func cipherMTU(underlay int) int { return max(leastCipherMTU, underlay-40-8-16-16) }

// leastCipherMTU is the lowest MTU of a link with an IPv6 address (RFC 8200, 5).
const leastCipherMTU = 1280

// leastCarrier is the lowest MTU of an underlay for encryption.
const leastCarrier = leastCipherMTU + 80

// mostMTU returns the highest MTU that containers of a network can have on an underlay.
func mostMTU(n record.Network, u datapath.Underlay) int {
	if n.Options.Encrypted != "" {
		return cipherMTU(u.MTU) - overhead(netip.IPv6Unspecified())
	}
	return u.MTU - overhead(u.Addr)
}

// cipher returns how other hosts encrypt for this one; c.mu is held.
func (c *Cluster) cipher(n record.Network) cluster.Cipher {
	switch n.Options.Encrypted {
	case "":
		return cluster.Cipher{}
	case record.EncryptIPsec:
		return cluster.Cipher{Key: c.ipsec.Public(), Endpoint: netip.AddrPortFrom(c.carrier.Addr, 0), Epoch: c.epoch}
	default:
		return cluster.Cipher{Key: c.key.Public(), Endpoint: netip.AddrPortFrom(c.carrier.Addr, c.c.CipherPort)}
	}
}

// admitEncrypted completes an encrypted network. It makes the device before the first one, so that a host that cannot
// encrypt says so then.
func (c *Cluster) admitEncrypted(ctx context.Context, n *record.Network, u datapath.Underlay) error {
	if n.Options.Port != 0 {
		return fmt.Errorf("remove the option port: all encrypted networks share what carries them, WireGuard at UDP %d or IPsec", c.c.CipherPort)
	}
	if u.MTU < leastCarrier {
		return fmt.Errorf("%s carries packets of %d bytes, and encryption needs %d", u.Link, u.MTU, leastCarrier)
	}
	c.mu.Lock()
	err := c.c.Authentic(c.join)
	if err == nil {
		c.carrier = u
	}
	c.mu.Unlock()
	if err != nil {
		return err
	}
	n.Underlay, n.Port = c.tunnelAddr(*n, u.Addr), datapath.EncryptedPort
	if n.Options.Encrypted == record.EncryptIPsec {
		return c.admitIPsec(ctx)
	}
	return c.encrypt(ctx, true)
}

// encrypt makes the device equal to what the networks of all hosts need now. There is none without an encrypted
// network here, unless one is about to come.
func (c *Cluster) encrypt(ctx context.Context, coming bool) error {
	c.encrypting.Lock()
	defer c.encrypting.Unlock()
	c.mu.Lock()
	u, unsafe := c.carrier, c.c.Authentic(c.join)
	coming = coming || c.hasLocked(record.EncryptWireGuard)
	c.mu.Unlock()
	var want datapath.Cipher
	if coming {
		if !u.Addr.IsValid() { // nobody can be reached yet
			return nil
		}
		want = datapath.Cipher{Key: c.key, Port: c.c.CipherPort, MTU: cipherMTU(u.MTU)}
	}
	peers := c.table.Sealed()
	c.mu.Lock()
	c.sealed = peers
	subnets := c.subnets()
	c.mu.Unlock()
	if coming && unsafe == nil {
		for _, p := range peers {
			want.Peers = append(want.Peers, datapath.CipherPeer{Key: p.Key, Endpoint: ways.Place(p, subnets)})
		}
	}
	lines, err := c.c.Sealer.Encrypt(ctx, want)
	for _, l := range lines {
		c.c.Log.Info(l)
	}
	if err == nil && coming {
		err = unsafe
	}
	return err
}

// subnets returns those of this host's underlays, the preferred one first; mu is held.
func (c *Cluster) subnets() (list []netip.Prefix) {
	for _, u := range c.carriers {
		list = append(list, u.Net)
	}
	return list
}

// has reports whether this host has a network that is encrypted in this way.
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

// keepEncrypting repairs what encrypts, and tells once why it cannot.
func (c *Cluster) keepEncrypting(ctx context.Context) {
	err := errors.Join(c.encrypt(ctx, false), c.protect(ctx, false))
	if ctx.Err() != nil {
		return
	}
	text := ""
	if err != nil {
		text = err.Error()
	}
	c.mu.Lock()
	before := c.unencrypted
	if before.Reason != text {
		c.unencrypted = cluster.Trouble{Peer: "this host", Reason: text, Remedy: "mend what the error names; until then, nothing of encrypted networks leaves this host", Since: time.Now().UTC()}
	}
	c.mu.Unlock()
	if text != "" && before.Reason != text {
		c.c.Log.WithError(err).Warn("encrypted networks have no way to other hosts")
	}
}

// followCiphers changes the device if its peers have changed, or say something new.
func (c *Cluster) followCiphers(ctx context.Context) {
	peers, others := c.table.Sealed(), c.table.SealedByIPsec()
	c.mu.Lock()
	same := slices.EqualFunc(peers, c.sealed, cluster.Sealed.Same) && slices.EqualFunc(others, c.protected, cluster.Sealed.Same)
	c.mu.Unlock()
	if !same {
		c.keepEncrypting(ctx)
		cluster.Wake(c.said)
	}
}

// showTime bounds the wait for the kernel's lock: a status without the state of the device is better than none.
const showTime = time.Second

// showCiphers completes the peers with what the kernel knows.
func (c *Cluster) showCiphers(peers []cluster.Peer) {
	c.showIPsec(peers)
	if !slices.ContainsFunc(peers, func(p cluster.Peer) bool { return p.Cipher != nil }) {
		return
	}
	type answer struct {
		list []datapath.CipherState
		err  error
	}
	answers := make(chan answer, 1)
	go func() {
		list, err := c.c.Sealer.CipherPeers()
		answers <- answer{list, err}
	}()
	a := answer{err: errors.New("the kernel does not answer")}
	select {
	case a = <-answers:
	case <-time.After(showTime):
	}
	if a.err != nil {
		c.c.Log.WithError(a.err).Debug("read the state of encrypted tunnels")
	}
	for n, p := range peers {
		if p.Cipher == nil {
			continue
		}
		if i := slices.IndexFunc(a.list, func(s datapath.CipherState) bool { return s.Key == p.Cipher.Key }); i >= 0 {
			*p.Cipher = a.list[i]
		}
		peers[n].Relay = c.ways.Detour(p.Cipher.Key, peers)
	}
}
