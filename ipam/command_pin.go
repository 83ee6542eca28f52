package ipam

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// pinned reports whether an address of the pool is pinned.
func (p *pool) pinned(a netip.Addr) bool {
	_, ok := p.pins.In(p.Pool)[a]
	return ok
}

// commandPin pins the address that a container has, or had until it stopped. It may be repeated.
func (i *IPAM) commandPin(ctx context.Context, o Order) (string, error) {
	p, err := i.poolToPin(o)
	if err != nil {
		return "", err
	}
	pin, exists := i.pins.In(p.Pool)[o.Address]
	if !exists { // An existing record keeps its key, which may have another name of the link.
		pin.Pool, pin.Address = p.Pool, o.Address
	}
	pin.Name = o.Name
	pin.Manual = o.Manual && (pin.Manual || !exists)
	p.mu.Lock()
	lease, leased := p.leases.Last(o.Address)
	p.mu.Unlock()
	switch {
	case p.DHCP() == "", !leased && i.declaredStatic(ctx, p, o.Address):
		mac, _ := net.ParseMAC(o.MAC) // a container on an ipvlan network has none
		copy(pin.MAC[:], mac)
	case !leased && !exists:
		return "", fmt.Errorf("address %s of %s: not leased, as from %s; restart the container while the DHCP server answers, and try again",
			o.Address, o.Name, options.Fallback)
	case leased && leases.NameOf(lease.Key) == "": // a reservation keeps the client of its name
		pin.Client, pin.ClientKey = lease.Identity, lease.Key
	}
	if err := i.pins.Put(ctx, pin); err != nil {
		return "", err
	}
	return fmt.Sprintf("address %s of pool %s is pinned for %s", o.Address, p.Prefix, o.Name), nil
}

// poolToPin returns the pool of the order's address. Several networks of a LAN may have its subnet.
func (i *IPAM) poolToPin(o Order) (*pool, error) {
	preferences := []func(*pool) bool{
		func(p *pool) bool { return p.Taken(o.Address) },
		func(p *pool) bool { return p.pinned(o.Address) },
		func(p *pool) bool {
			_, leased := p.leases.Last(o.Address)
			return leased
		},
		func(p *pool) bool { return p.DHCP() == "" && p.Prefix.Contains(o.Address) },
	}
	for _, preferred := range preferences {
		for _, p := range i.poolsOnLAN(o.LAN, o.Pool) {
			p.mu.Lock()
			found := preferred(p)
			p.mu.Unlock()
			if found {
				return p, nil
			}
		}
	}
	return nil, fmt.Errorf("address %s: no container has it; start %s, and try again", o.Address, o.Name)
}

// commandUnpin ends the pin of an address in a network. It may be repeated.
func (i *IPAM) commandUnpin(ctx context.Context, o Order) (string, error) {
	var list []pins.Pin
	for _, p := range i.poolsOnLAN(o.LAN, o.Pool) {
		if pin, ok := i.pins.In(p.Pool)[o.Address]; ok {
			list = append(list, pin)
		}
	}
	return i.endPins(ctx, list)
}

// pinsToForget returns the pins that a `weft address forget` command refers to.
func (i *IPAM) pinsToForget(o Order) []pins.Pin {
	return slices.DeleteFunc(i.pins.List(), func(p pins.Pin) bool {
		return !o.matchesPool(p.Pool) || p.Name != o.Name && p.Address != o.Address
	})
}

// forgetPins ends pins, unless one is in use, or two are in one pool. Those two were made for different containers
// that had the same name.
func (i *IPAM) forgetPins(ctx context.Context, list []pins.Pin) (string, error) {
	seen := map[space.Pool]netip.Addr{}
	for _, pin := range list {
		if other, found := seen[pin.Pool]; found {
			return "", fmt.Errorf("name %s: both %s and %s are pinned for it; run `weft address forget ADDRESS` with the one that no container needs",
				pin.Name, other, pin.Address)
		}
		seen[pin.Pool] = pin.Address
	}
	if at := slices.IndexFunc(list, i.pinInUse); at >= 0 {
		return "", fmt.Errorf("address %s: pinned for %s, and in use; run `weft address pin --undo %[2]s`, or remove the container first",
			list[at].Address, list[at].Name)
	}
	done, err := i.endPins(ctx, list)
	if err != nil {
		return "", err
	}
	return done + "\na stopped container keeps its --ip, and a Compose file its ipv4_address; " +
		"create the container again without that, or it cannot start while another has the address", nil
}

// pinInUse reports whether a pinned address is taken in any of the pools that share the pin.
func (i *IPAM) pinInUse(pin pins.Pin) bool {
	return slices.ContainsFunc(i.poolsWhere(every), func(p *pool) bool {
		if i.pins.In(p.Pool)[pin.Address].Pool != pin.Pool {
			return false
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.Taken(pin.Address)
	})
}

// endPins deletes pins, and the bindings that their containers have left by requesting the addresses.
func (i *IPAM) endPins(ctx context.Context, list []pins.Pin) (string, error) {
	var lines []string
	for _, pin := range list {
		if err := i.pins.Delete(ctx, pin); err != nil {
			return "", err
		}
		if p := i.pool(pin.Pool); p != nil && p.heldForExplicit(pin.Address) {
			i.unbind(ctx, space.ID{Pool: pin.Pool}, pin.Address)
		}
		lines = append(lines, fmt.Sprintf("address %s of pool %s is no longer pinned for %s", pin.Address, pin.Pool.Prefix, pin.Name))
	}
	return strings.Join(lines, "\n"), nil
}

// heldForExplicit reports whether an address is held for the next --ip, rather than bound to a container's name.
func (p *pool) heldForExplicit(a netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return allocator.IsNumber(p.At(a).Name)
}

// pinsStatus lists the pinned addresses.
func (i *IPAM) pinsStatus() (list []poolstatus.Pin) {
	for _, p := range i.pins.List() {
		list = append(list, poolstatus.Pin{Name: p.Name, Address: p.Address, Pool: p.Pool.Prefix.String(), Space: p.Pool.SpaceName(), Manual: p.Manual})
	}
	return list
}
