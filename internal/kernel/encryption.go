package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Encrypt makes the instance's WireGuard device equal to c, with its address inside the tunnels and the routes to its
// peers, or removes it if c has no port. It returns a line for each change. After an error, the next call continues. The
// first call opens a socket in the calling thread's network namespace.
func (k *Kernel) Encrypt(ctx context.Context, c datapath.Cipher) ([]string, error) {
	var d datapath.Done
	name := k.cipher.Name
	if c.Port == 0 {
		if _, err := k.links.Index(name); err != nil {
			return nil, nil //nolint:nilerr // there is none
		}
		return []string{fmt.Sprintf("wireguard %s: removed", name)}, k.links.RemoveCipher(ctx, name, rtnl.KindWireGuard)
	}
	err := k.links.Cipher(ctx, rtnl.CipherLink{Name: name, Kind: rtnl.KindWireGuard, MTU: c.MTU, Addr: c.Key.Public().Addr()}, func() error { return k.cipher.Set(c, &d) }, &d)
	if err != nil {
		return d.Lines, err
	}
	inside := make([]netip.Addr, len(c.Peers))
	for i, p := range c.Peers {
		inside[i] = p.Key.Addr()
	}
	err = k.links.CipherRoutes(ctx, name, inside, &d)
	return d.Lines, err
}

// CipherPeers returns what the kernel knows of the hosts to which this one encrypts.
func (k *Kernel) CipherPeers() ([]datapath.CipherState, error) { return k.cipher.Peers() }

// Knock sends an empty packet to each of these peers. Those with an Endpoint get their packets there from now on.
func (k *Kernel) Knock(peers []datapath.CipherPeer) error { return k.cipher.Knock(peers) }

// Protect makes the instance's XFRM interface, and the states and policies of IPsec that belong to it, equal to c, or
// removes them if c has no Inside address. It returns a line for each change. A kernel that cannot encrypt gets none of
// them. After an error, the next call continues.
func (k *Kernel) Protect(ctx context.Context, c datapath.IPsec) ([]string, error) {
	var d datapath.Done
	name := k.instance.IPsec()
	_, absent := k.links.Index(name)
	if !c.Inside.IsValid() {
		if absent != nil && !k.ipsec.Used() {
			return nil, nil
		}
		// The interface last: it shows the next process that there may be states.
		err := k.ipsec.Set(ctx, c, &d)
		if err == nil {
			err = k.links.RemoveCipher(ctx, name, rtnl.KindXFRM)
		}
		if err == nil {
			k.ipsec.Close()
		}
		return append(d.Lines, fmt.Sprintf("xfrm %s: removed", name)), err
	}
	if absent != nil {
		if err := k.ipsec.Try(c); err != nil {
			return nil, err
		}
	}
	link := rtnl.CipherLink{Name: name, Kind: rtnl.KindXFRM, ID: k.ipsec.ID, MTU: c.MTU, Addr: c.Inside}
	if err := k.links.Cipher(ctx, link, func() error { return nil }, &d); err != nil {
		return d.Lines, err
	}
	// One host that cannot be reached must not keep the others from it.
	err := k.ipsec.Set(ctx, c, &d)
	inside := make([]netip.Addr, len(c.Peers))
	for i, p := range c.Peers {
		inside[i] = p.Inside
	}
	err = errors.Join(err, k.links.CipherRoutes(ctx, name, inside, &d))
	return d.Lines, err
}

// Associations returns the states of IPsec that belong to the XFRM interface.
func (k *Kernel) Associations(ctx context.Context) ([]datapath.SAState, error) {
	return k.ipsec.States(ctx)
}
