package cluster

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// EncryptionPeer is the WireGuard or IPsec peer configuration that a host advertises: its public key, and the underlay
// address and UDP port at which it receives encrypted packets. It is zero for an unencrypted network.
type EncryptionPeer struct {
	Key      datapath.Key   `json:"key"`
	Endpoint netip.AddrPort `json:"endpoint"` // the port is 0 for IPsec, which has none
	// Epoch is the host's ephemeral public key for IPsec; Key is the static one. Epoch is zero for WireGuard.
	Epoch datapath.Key `json:"epoch,omitzero"`
}

// IPsec reports whether c belongs to a network with encrypted=ipsec.
func (c EncryptionPeer) IPsec() bool { return c.Epoch != datapath.Key{} }

// checkEncryption rejects an invalid endpoint, and a tunnel address that is not derived from the key. With such an
// address, a host could receive another host's traffic.
func (p Advertisement) checkEncryption() error {
	switch e := p.Encryption.Endpoint; {
	case p.Encryption == (EncryptionPeer{}):
		return nil
	case p.VTEP != p.Encryption.Key.Addr():
		return fmt.Errorf("advertisement of %s: %s does not belong to the key %s", p.Host, p.VTEP, p.Encryption.Key)
	case p.Encryption.IPsec() && e.Port() != 0, !validEndpoint(p.Encryption.at()):
		return fmt.Errorf("advertisement of %s: %s is not a valid endpoint for encrypted packets", p.Host, e)
	}
	return nil
}

func (p Advertisement) encryption() string {
	if p.Encryption == (EncryptionPeer{}) {
		return "none"
	}
	if p.Encryption.IPsec() {
		return "ipsec"
	}
	return "wireguard"
}

// at returns c.Endpoint for validation. IPsec has no port, so a placeholder port is filled in.
func (c EncryptionPeer) at() netip.AddrPort {
	if c.IPsec() {
		return netip.AddrPortFrom(c.Endpoint.Addr(), 1)
	}
	return c.Endpoint
}

// underlay returns the host's address on the underlay.
func (p Advertisement) underlay() netip.Addr {
	if p.Encryption != (EncryptionPeer{}) {
		return p.Encryption.Endpoint.Addr()
	}
	return p.VTEP
}

// joins reports whether two hosts can exchange a network's traffic: port, encryption, subnets and tenant are equal.
// Other settings may differ.
func (p Advertisement) joins(o Advertisement) bool {
	return p.Port == o.Port && p.encryption() == o.encryption() && slices.Equal(p.Subnets, o.Subnets) && p.checkTenant(o) == nil
}
