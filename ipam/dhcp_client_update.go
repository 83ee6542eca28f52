package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// SetDHCPClient updates the lease of an address with settings that the engine sends only after the address was
// assigned: a MAC address (--mac-address) unless mac is zero, and the options for the server (client_id, hostname,
// register_dns, vendor_class). A server that identifies the client by an unchanged client identifier (RFC 4361) keeps
// the address. If the server has another address for the new settings, the error says how the container can get that
// address. Addresses that are not leased stay as they are; for them, dhcpOptions has to be empty. lan is the link of
// the network's LAN. A pending lease is requested again, and the error says if the server does not grant it.
func (i *IPAM) SetDHCPClient(ctx context.Context, lan string, prefix netip.Prefix, a netip.Addr, mac options.MAC, dhcpOptions map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, updateLeaseTime)
	defer cancel()
	t, err := options.ParseDHCPOptions(dhcpOptions)
	if err != nil {
		return err
	}
	for _, misread := range options.EndpointMisreads(dhcpOptions) {
		i.log.WithField("address", a.String()).Warn(misread)
	}
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		if len(dhcpOptions) == 0 {
			return nil
		}
		given := strings.Join(slices.Sorted(maps.Keys(dhcpOptions)), ", ")
		if name, ok := i.staticHolder(ctx, lan, prefix, a); ok {
			return fmt.Errorf("endpoint option %s: no DHCP server has leased %s, which is static; "+
				"run `weft address forget %s` and start without --ip, or leave the option out", given, a, name)
		}
		return fmt.Errorf("endpoint option %s: no DHCP server has leased %s; create the network with --ipam-opt dhcp=INTERFACE, or leave the option out",
			given, a)
	}
	// While the address is locked, its lease is neither released nor renewed.
	var l *leases.Lease
	b, err := p.lockAddress(ctx, a, func() bool { l = p.leases.At(a); return l != nil })
	if b == nil {
		return err
	}
	defer i.endLeaseUpdate(p, a, b)
	p.leases.StopExtending(l) // no other renewal can start while the address is locked
	p.mu.Lock()
	old, lease, unconfirmed := l.Identity, l.Lease, l.Unconfirmed()
	ownMAC := cmp.Or(l.OwnMAC, old.MAC)
	fixed := l.Explicit || p.ReservedFor(a) != "" && p.ReservedFor(a) == leases.NameOf(l.Key)
	standsIn := isStandIn(p.Requester(a), leases.NameOf(l.Key))
	l.EndpointOptions = t
	i.slotClientIDs.put(p.Prefix, p.Requester(a), t)
	t = t.Over(p.Options.DHCPOptionsFor(leases.NameOf(l.Key)))
	p.mu.Unlock()
	s := old
	s.MAC = cmp.Or([6]byte(mac), ownMAC)
	if a.Is4() && s.MAC != ownMAC {
		i.endIdleLeasesOfMAC(ctx, p, l.Key, s.MAC)
	}
	remembersMAC := a.Is4() && !standsIn // a stand-in says nothing about the next container of the name
	if remembersMAC {
		i.noteChosenMAC(ctx, p, l.Key, ownMAC, s.MAC)
	}
	if len(dhcpOptions) > 0 {
		t.Apply(&s, leases.NameOf(l.Key))
	}
	if l.Pending() {
		return i.completePendingLocked(ctx, p, l, s)
	}
	if reflect.DeepEqual(s, old) {
		return nil
	}
	if a.Is4() && !unconfirmed {
		client := s
		if fixed {
			client = insisting(s)
		}
		if lease, err = p.leases.Change(ctx, old, client, lease); err != nil {
			// With a fixed address, the next start would ask for the same one again.
			return i.explainFailedChange(p, l.Key, remembersMAC && !fixed, err)
		}
		i.dhcp.RecordGrant(ctx, a, s)
	}
	p.mu.Lock()
	before := l.Record
	l.Identity = s
	l.Took(lease)
	after := l.Record
	// Make the lease due, so that the next renewal carries the new settings. DHCPv6 knows neither MAC addresses nor
	// weft's client identifiers, and the server of an unconfirmed lease is unreachable now.
	if a.Is6() || unconfirmed {
		l.Next = i.now()
	}
	p.mu.Unlock()
	p.leases.LogChange(before, after)
	return p.leases.Put(ctx, l)
}

// insisting returns a client that requests its address despite another offer. It is for a fixed address that has
// already been probed.
func insisting(client dhcp.Identity) dhcp.Identity {
	client.Insist = func() bool { return true }
	return client
}

// explainFailedChange adds what to type, if the server has another address for the MAC address of a client's endpoint.
func (i *IPAM) explainFailedChange(p *pool, key string, remembersMAC bool, err error) error {
	other, ok := errors.AsType[*leases.OtherAddressError](err)
	if !ok {
		return err
	}
	container := ""
	if remembersMAC && i.mayReuseMAC(p, key) {
		container = leases.NameOf(key)
	}
	return adviseOnOtherAddress(other, container, p.Prefix)
}

// endLeaseUpdate ends the busy state of a leased address, whose next extension may now be due.
func (i *IPAM) endLeaseUpdate(p *pool, a netip.Addr, b *busy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(b.done)
	p.endWriteLocked(a, b)
	i.dhcp.Wake()
}

// DHCPSettings returns the MTU and the routes that a DHCP server or an address server sent with an address of a network.
// It returns false if no server has granted the address.
func (i *IPAM) DHCPSettings(lan string, prefix netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool) {
	p, l := i.leased(lan, prefix, a)
	if s := i.PrefetchPool(prefix, a); p == nil && s != nil && allocation.TenantOfScope(lan) == "" {
		settings := allocation.DHCPSettings{MTU: s.Settings().MTU}
		for _, r := range s.Settings().Routes {
			settings.Routes = append(settings.Routes, serverRoute(r.Destination, r.NextHop))
		}
		return settings, true
	}
	settings := allocation.DHCPSettings{MTU: l.MTU, MoreRoutes: l.MoreRoutes}
	for _, r := range l.Routes {
		settings.Routes = append(settings.Routes, serverRoute(r.To, r.Via))
	}
	return settings, p != nil
}

// serverRoute converts a server's route, in which an unspecified router means that the destination is on-link.
func serverRoute(to netip.Prefix, via netip.Addr) allocation.Route {
	if via.IsUnspecified() {
		return allocation.Route{Destination: to}
	}
	return allocation.Route{Destination: to, NextHop: via}
}

// updateLeaseTime limits SetDHCPClient: the engine gives up the call that it is part of after 10 s.
const updateLeaseTime = 8 * time.Second

// SetContainerName adds a container's host name to the lease of its address, if the name became known only after the
// address was leased. It does not wait for the server: it makes the lease due, and the renewal carries the name.
// Nothing else about the client changes. lan is the link of the network's LAN. An address server learns the name in the
// same way.
//
// The client stays the same even with client_id=name, because another identifier would get another address.
func (i *IPAM) SetContainerName(ctx context.Context, lan string, prefix netip.Prefix, a netip.Addr, name string) error {
	if s := i.PrefetchPool(prefix, a); s != nil && allocation.TenantOfScope(lan) == "" {
		return s.Name(ctx, a, name)
	}
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, updateLeaseTime)
	defer cancel()
	var l *leases.Lease
	var hostname string
	b, err := p.lockAddress(ctx, a, func() bool {
		l = p.leases.At(a)
		hostname = p.lateHostnameLocked(l, name)
		return hostname != ""
	})
	if b == nil {
		return err
	}
	defer i.endLeaseUpdate(p, a, b)
	p.leases.StopExtending(l) // a renewal in progress lacks the name, and its reply would postpone the next renewal
	p.mu.Lock()
	l.Identity.Name, l.Next = hostname, i.now()
	p.mu.Unlock()
	return p.leases.Put(ctx, l)
}

// lateHostnameLocked returns the host name to add to a lease for the named container, or "" if the lease stays as it
// is; p.mu is held. A lease stays if its key is a container name, because its options were already applied. It also
// stays if it was read from disk, because it is unknown whether its endpoint has hostname=none.
func (p *pool) lateHostnameLocked(l *leases.Lease, name string) string {
	if l == nil || l.Loaded || l.Identity.Name != "" || leases.NameOf(l.Key) != "" {
		return ""
	}
	return l.EndpointOptions.Over(p.Options.DHCPOptionsFor(name)).Hostname(name)
}
