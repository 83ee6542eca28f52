package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// Encrypt makes the instance's WireGuard device match c, including its inner address and the routes to its peers.
// If c has no port, it removes the device. It returns a line for each change. After an error, the next call
// completes the work. The first call opens a socket in the calling thread's network namespace.
func (k *Kernel) Encrypt(ctx context.Context, c datapath.WireGuardConfig) ([]string, error) {
	var d datapath.Done
	name := k.wgDevice.Name
	if c.Port == 0 {
		if _, err := k.links.Index(name); errors.Is(err, datapath.ErrAbsent) {
			return nil, k.firewall.SetEncrypting(ctx, name, false)
		}
		return []string{fmt.Sprintf("wireguard %s: removed", name)}, k.removeEncrypting(ctx, name, rtnl.KindWireGuard)
	}
	if err := k.firewall.SetEncrypting(ctx, name, true); err != nil {
		return nil, err
	}
	link := rtnl.EncryptedLink{Name: name, Kind: rtnl.KindWireGuard, MTU: c.MTU, Addr: c.Key.Public().Addr()}
	configure := func() error { return k.wgDevice.Set(c, &d) }
	err := k.links.EnsureEncrypted(ctx, link, configure, &d)
	if err != nil {
		return d.Lines, err
	}
	inside := make([]netip.Addr, len(c.Peers))
	for i, p := range c.Peers {
		inside[i] = p.Key.Addr()
	}
	err = k.links.SetEncryptedRoutes(ctx, name, inside, &d)
	return d.Lines, err
}

// removeEncrypting removes the WireGuard device or XFRM interface, and then releases the rules that confine it.
func (k *Kernel) removeEncrypting(ctx context.Context, name, kind string) error {
	if err := k.links.RemoveEncrypted(ctx, name, kind); err != nil {
		return err
	}
	return k.firewall.SetEncrypting(ctx, name, false)
}

// WireGuardPeers returns the kernel's state of each WireGuard peer.
func (k *Kernel) WireGuardPeers() ([]datapath.PeerState, error) { return k.wgDevice.Peers() }

// SendKeepalives sends a WireGuard keepalive to each peer. If a peer has an Endpoint, SendKeepalives sets that first.
func (k *Kernel) SendKeepalives(peers []datapath.WireGuardPeer) error {
	return k.wgDevice.SendKeepalives(peers)
}

// EnsureIPsec makes the instance's XFRM interface and its IPsec states and policies match c. If c has no Inside
// address, it removes them. It returns a line for each change. If the kernel does not support ESP, it creates
// nothing. After an error, the next call completes the work.
func (k *Kernel) EnsureIPsec(ctx context.Context, c datapath.IPsec) ([]string, error) {
	var d datapath.Done
	name := k.instance.IPsec()
	_, absent := k.links.Index(name)
	if !c.Inside.IsValid() {
		if errors.Is(absent, datapath.ErrAbsent) && !k.ipsec.Used() {
			return nil, k.firewall.SetEncrypting(ctx, name, false)
		}
		// Remove the interface last: it tells the next process that states may be left.
		err := k.ipsec.Set(ctx, c, &d)
		if err == nil {
			err = k.removeEncrypting(ctx, name, rtnl.KindXFRM)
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
	if err := k.firewall.SetEncrypting(ctx, name, true); err != nil {
		return nil, err
	}
	link := rtnl.EncryptedLink{Name: name, Kind: rtnl.KindXFRM, ID: k.ipsec.ID, MTU: c.MTU, Addr: c.Inside}
	if err := k.links.EnsureEncrypted(ctx, link, func() error { return nil }, &d); err != nil {
		return d.Lines, err
	}
	// Set the routes even after an error: one failed peer must not affect the others.
	err := k.ipsec.Set(ctx, c, &d)
	inside := make([]netip.Addr, len(c.Peers))
	for i, p := range c.Peers {
		inside[i] = p.Inside
	}
	err = errors.Join(err, k.links.SetEncryptedRoutes(ctx, name, inside, &d))
	return d.Lines, err
}

// IPsecStates returns the IPsec states (SAs) of the XFRM interface.
func (k *Kernel) IPsecStates(ctx context.Context) ([]datapath.SAState, error) {
	return k.ipsec.States(ctx)
}
