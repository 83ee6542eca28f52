package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Cipher is how other hosts send encrypted packets to one: its public key, and the address and UDP port of its
// WireGuard device on the underlay. It is zero for a network that is not encrypted.
type Cipher struct {
	Key      datapath.Key   `json:"key"`
	Endpoint netip.AddrPort `json:"endpoint"` // IPsec has no port: 0
	// Epoch is the host's current key for IPsec, besides the lasting one. It is zero for WireGuard.
	Epoch datapath.Key `json:"epoch,omitzero"`
}

// IPsec reports whether it is that of a network with encrypted=ipsec.
func (c Cipher) IPsec() bool { return c.Epoch != datapath.Key{} }

// checkCipher rejects an address inside the tunnels that does not belong to the key: with it, a host could get
// what is meant for another one.
func (p Advertisement) checkCipher() error {
	switch e := p.Cipher.Endpoint; {
	case p.Cipher == (Cipher{}):
		return nil
	case p.VTEP != p.Cipher.Key.Addr():
		return fmt.Errorf("advertisement of %s: %s does not belong to the key %s", p.Host, p.VTEP, p.Cipher.Key)
	case p.Cipher.IPsec() && e.Port() != 0, !receives(p.Cipher.at()):
		return fmt.Errorf("advertisement of %s: %s is not where a host receives encrypted packets", p.Host, e)
	}
	return nil
}

func (p Advertisement) encryption() string {
	if p.Cipher == (Cipher{}) {
		return "none"
	}
	if p.Cipher.IPsec() {
		return "ipsec"
	}
	return "wireguard"
}

// at returns the Endpoint, with any port for IPsec.
func (c Cipher) at() netip.AddrPort {
	if c.IPsec() {
		return netip.AddrPortFrom(c.Endpoint.Addr(), 1)
	}
	return c.Endpoint
}

// underlay returns the host's address on the underlay.
func (p Advertisement) underlay() netip.Addr {
	if p.Cipher != (Cipher{}) {
		return p.Cipher.Endpoint.Addr()
	}
	return p.VTEP
}

// joins reports whether two hosts exchange the traffic of a network although their settings may differ.
func (p Advertisement) joins(o Advertisement) bool {
	return p.Port == o.Port && p.encryption() == o.encryption() && slices.Equal(p.Subnets, o.Subnets)
}
