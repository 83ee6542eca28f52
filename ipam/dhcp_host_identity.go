package ipam

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/leases"
)

// HostIdentity has all from which a host derives the MAC addresses and client identifiers of its DHCP clients. Users
// keep it as a file, so its JSON form is stable.
type HostIdentity struct {
	DUID string `json:"duid"`
	// Clients has the DHCP clients of each container name.
	Clients map[string][]dhcpclients.Exported `json:"clients,omitempty"`
}

// HostIdentity returns this host's identity, and creates its DUID if it has none yet.
func (i *IPAM) HostIdentity(ctx context.Context) (HostIdentity, error) {
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return HostIdentity{}, err
	}
	defer release()
	if err := i.dhcp.Identify(ctx); err != nil {
		return HostIdentity{}, err
	}
	return HostIdentity{DUID: dhcp.FormatDUID(i.dhcp.DUID()), Clients: i.clients.Export()}, nil
}

// AdoptHostIdentity takes over the identity of a host that is off. It returns the addresses of the running containers
// that get it only at their next start. It may be repeated.
func (i *IPAM) AdoptHostIdentity(ctx context.Context, other HostIdentity) ([]netip.Addr, error) {
	id, err := dhcp.ParseDUID(other.DUID)
	if err != nil {
		return nil, err
	}
	if err := dhcpclients.CheckExported(other.Clients); err != nil {
		return nil, fmt.Errorf("%w; use the unchanged output of weft identity --json", err)
	}
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := i.dhcp.Identify(ctx); err != nil {
		return nil, err
	}
	formerMACs := i.ownMACs()
	if err := i.dhcp.AdoptDUID(ctx, id); err != nil {
		return nil, err
	}
	err = i.clients.Import(ctx, other.Clients)
	i.moveChosenMACs(ctx, formerMACs) // also after a failure: a repeated call no longer knows the former addresses
	if err != nil {
		return nil, fmt.Errorf("record the DHCP clients: %w; repeat the command", err)
	}
	var inUse []leases.Record
	for _, table := range i.leaseTables() {
		table.Lock()
		for _, l := range table.All() {
			inUse = append(inUse, l.Record)
		}
		table.Unlock()
	}
	var outdated []netip.Addr
	for _, l := range inUse {
		if !l.OfSlot() && !i.hasClientOf(l) {
			outdated = append(outdated, l.Lease.Address.Addr())
		}
	}
	slices.SortFunc(outdated, netip.Addr.Compare)
	return outdated, nil
}

// hasClientOf reports whether the client of a lease belongs to this host's present identity. No pool may be locked.
func (i *IPAM) hasClientOf(l leases.Record) bool {
	if !slices.Equal(l.Identity.DUID, i.dhcp.DUID()) {
		return false
	}
	name := leases.NameOf(l.Key)
	hasLease := func(c dhcpclients.Client) bool { return leases.IAID(c.Origin, l.Key) == l.Identity.IAID }
	return name == "" || slices.ContainsFunc(i.clients.ClientsOf(name), hasLease)
}

// checkSharedIdentity returns an error if the device that uses a leased address has the MAC address that this host has
// derived for the name. Another host then has the same DUID, and the lease is that host's, so it is neither declined nor
// released. conflict is the result of the probe.
func (i *IPAM) checkSharedIdentity(p *pool, r addressRequest, a netip.Addr, conflict error) error {
	var device allocation.InUseError
	if !errors.As(conflict, &device) || r.forSlot() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases.At(a)
	if l == nil || l.Identity.MAC != device.MAC {
		return nil
	}
	name := leases.NameOf(l.Key)
	reservation, _ := p.Reservation(name)
	if name == "" || reservation.MAC == device.MAC || l.OwnMAC != [6]byte{} {
		return nil
	}
	// If the container had the address before, the reply may be from the ARP cache of a switch or an access point.
	_, refusedBefore := i.sharedMACs.Load(device.MAC)
	if (l.SameAddress || l.Unconfirmed()) && !refusedBefore {
		return nil
	}
	i.sharedMACs.Store(device.MAC, true)
	i.history.Void(p.historyKey(a))
	l.Void = true
	return fmt.Errorf("address %s: another host with this host's identity runs %s, with the same MAC address %s; "+
		"switch that host off, or run `weft cluster new-id` and `weft set --restart` here", a, name, net.HardwareAddr(device.MAC[:]))
}
