package daemon

import (
	"context"
	"net/netip"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/overlay"
)

// driverConfig connects the driver to the other components. All but p.driver and p.ipam must be set.
func (p *components) driverConfig(s Settings, hostName, boot string, recordsLost bool, log *logrus.Logger) driver.Config {
	c := driver.Config{
		Egress:   p.egress,
		DNS:      p.dns,
		Networks: p.weft, Endpoints: p.run, RecordsLost: recordsLost, Kernel: p.kernel, Damaged: p.kernel.Damaged(), HasAddress: p.kernel.Bindable,
		Host: p.kernel, Links: p.kernel.Links, HostName: hostName, Cluster: p.cluster, RoutedGroups: p.cluster, Log: log,
		PublishSavedPolicies: p.cluster.PublishSavedPolicies,
		HookDue:              p.kernel.HookDue(), HostFirewall: s.hostFirewall == "true", RemoveSubInterface: p.kernel.RemoveSubInterface,
		BootID: boot, EngineRunning: engineRunning, DNSDefaultRoute: s.dnsDefaultRoute == "true",
		PacedLAN: p.kernel, CheckNewOverlay: p.checkNewOverlay,
		IPAM:      p.ipamCalls(),
		Discovery: p.discovery, OnLinkPrefixes: p.kernel.OnLinkPrefixes,
		Backends: map[string]mode.Backend{
			"bridge": mode.Bridge{}, "macvlan": mode.Parent{Kind: "macvlan"}, "ipvlan": mode.Parent{Kind: "ipvlan"},
			record.ModeOverlay: overlay.Backend{}, record.ModeRouted: mode.Routed{},
		},
	}
	c.HostBinding, _ = s.defaultBinding() // The plugin does not start with an invalid value.
	if s.scope == scopeGlobal {
		c.Swarm = p.cluster
	}
	if hasEngineSocket() {
		c.Names = (&engine.Names{Socket: engineSocket}).On
	}
	return c
}

// ipamCalls returns the driver's calls to the IPAM. p.ipam is set only after the driver is created, so each function
// reads it when it is called. A method value such as p.ipam.Bind would keep the nil pointer.
func (p *components) ipamCalls() driver.IPAM {
	return driver.IPAM{
		LocalSpace: ipam.Spaces.LocalDefaultAddressSpace,
		SolePool:   func(lan string, subnet netip.Prefix) string { return p.ipam.SolePool(lan, subnet) },
		PoolOfAddress: func(lan string, subnet netip.Prefix, a netip.Addr) string {
			return p.ipam.PoolOfAddress(lan, subnet, a)
		},
		ReleaseStalePool: func(ctx context.Context, poolID string, auxiliary []netip.Addr) ([]string, bool) {
			return p.ipam.ReleaseStalePool(ctx, poolID, auxiliary)
		},
		RestoreReservation: func(ctx context.Context, poolID, reservation string) {
			p.ipam.RestoreReservation(ctx, poolID, reservation)
		},
		EndingReservations: func(poolID string) []string { return p.ipam.EndingReservations(poolID) },
		TenantOfNewNetwork: p.tenantOfNewNetwork, PoolsOf: p.poolsOf,
		MACOf: func(lan string, subnet netip.Prefix, a netip.Addr) (datapath.MAC, bool) {
			mac, ok := p.ipam.MACOf(lan, subnet, a)
			return mac, ok
		},
		DHCPSettings: func(lan string, subnet netip.Prefix, a netip.Addr) (lease.Settings, bool) {
			return dhcpSettings(p.ipam.Lease(lan, subnet, a))
		},
		LeaseState: func(lan string, subnet netip.Prefix, a netip.Addr) probehint.LeaseState {
			return p.ipam.LeaseState(lan, subnet, a)
		},
		Assigned: func(lan string, subnet netip.Prefix, a netip.Addr, endpoint string, mac datapath.MAC) {
			p.ipam.Assigned(lan, subnet, a, endpoint, mac)
		},
		Ownership: func(lan string, subnet netip.Prefix, a netip.Addr) (string, bool) {
			return p.ipam.Ownership(lan, subnet, a)
		},
		Served: func(subnet netip.Prefix) bool { return p.ipam.PrefetchPool(subnet, netip.Addr{}) != nil },
		ServerGateway: func(subnet netip.Prefix) netip.Addr {
			return p.ipam.ServerGateway(subnet)
		},
		Bind: func(ctx context.Context, q ipamapi.Request, chosenMAC bool) (map[string]string, error) {
			return p.ipam.Bind(ctx, q, chosenMAC)
		},
		RequestedBy: func(lan string, subnet netip.Prefix, a netip.Addr) string { return p.ipam.RequestedBy(lan, subnet, a) },
		NameOf:      func(lan string, subnet netip.Prefix, a netip.Addr) string { return p.ipam.NameOf(lan, subnet, a) },
		KeepTime:    func(lan string, subnet netip.Prefix) (time.Duration, bool) { return p.ipam.KeepTime(lan, subnet) },
		Chosen: func(subnet netip.Prefix, gateway netip.Addr) (bool, bool, bool) {
			return p.ipam.Chosen(subnet, gateway)
		},
		CheckNewNetwork: func(addressSpace, lan string, subnet netip.Prefix) error {
			return p.ipam.CheckNewNetwork(addressSpace, lan, subnet)
		},
		Source: func(pool netip.Prefix) (netip.Prefix, string) { return p.ipam.Source(pool) },
		SetDHCPClient: func(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr, mac datapath.MAC, told map[string]string) error {
			return p.ipam.SetDHCPClient(ctx, lan, subnet, a, mac, told)
		},
		LeasePending: func(lan string, subnet netip.Prefix, a netip.Addr) bool { return p.ipam.LeasePending(lan, subnet, a) },
		SetContainerName: func(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr, name string) error {
			return p.ipam.SetContainerName(ctx, lan, subnet, a, name)
		},
	}
}

// dhcpSettings converts the MTU and routes of a lease to the driver's type.
func dhcpSettings(l dhcp.Lease, ok bool) (lease.Settings, bool) {
	out := lease.Settings{MTU: l.MTU, More: l.MoreRoutes}
	for _, r := range l.Routes {
		to := record.Route{Destination: r.To}
		if !r.Via.IsUnspecified() {
			to.NextHop = r.Via
		}
		out.Routes = append(out.Routes, to)
	}
	return out, ok
}
