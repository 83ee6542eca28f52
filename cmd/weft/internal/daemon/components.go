package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/cmd/weft/internal/manage/hostdns"
	"github.com/weftnet/weft/cmd/weft/internal/proxy/discovery"
	"github.com/weftnet/weft/cmd/weft/internal/proxy/dns"
	"github.com/weftnet/weft/cmd/weft/internal/proxy/egress"
	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/overlay"
)

// components holds the databases and subsystems that the daemon opens during recovery.
type components struct {
	hostID    string
	lock      *kernel.Lock
	weft, run *store.Bolt
	kernel    *kernel.Kernel
	driver    *driver.Driver
	ipam      *ipam.IPAM
	cluster   *overlay.Cluster
	egress    *egress.Gate
	discovery *discovery.Relay
	dns       *dns.Server
	shared    *store.Etcd // shared is nil unless STORE is set.
	copied    atomic.Bool // copied is true while the records are an unused copy from a backup: see copiesKey.

	rareSubnets atomic.Bool // rareSubnets is true if the state has rareSubnetsKey.
}

// recoverComponents opens the stores and restores the state from them and the kernel. For yieldLock, see lockInstance.
func recoverComponents(ctx context.Context, s Settings, yieldLock func(), log *logrus.Logger) (p *components, err error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	pools, _ := s.poolRanges() // Settings.warnings reports an invalid POOLS.
	if s.scope == scopeGlobal {
		pools = options.ForSwarm(pools)
	}
	history, _ := s.historyTime() // Settings.warnings reports an invalid HISTORY.
	boot, err := bootID()
	if err != nil {
		return nil, err
	}
	p = &components{}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close())
			p = nil
		}
	}()
	if err := p.lockInstance(ctx, s, boot, yieldLock, log); err != nil {
		return p, err
	}
	if p.run, err = store.OpenBoot(filepath.Join(s.state, "run.db"), boot); err != nil {
		return p, err
	}
	if err := p.restoreBackup(ctx, s.instance, boot, log); err != nil {
		return p, err
	}
	copies, err := readCopies(ctx, p.weft)
	if err != nil {
		return p, err
	}
	p.copied.Store(copies > 0)
	// Recovery stops before it changes anything if a newer release wrote a record.
	if err := cmp.Or(driver.Readable(ctx, p.weft, p.run), ipam.Readable(ctx, p.weft)); err != nil {
		return p, err
	}
	// Releases from before the setting INSTANCE had no source address check, so their networks stay unchecked.
	if _, err := p.weft.Get(ctx, instanceKey); errors.Is(err, store.ErrNotFound) {
		if err := driver.KeepUnchecked(ctx, p.weft); err != nil {
			return p, err
		}
	}
	if err := checkStateOwner(ctx, p.weft, s, log); err != nil {
		return p, err
	}
	if err := p.loadSubnetOrder(ctx); err != nil {
		return p, err
	}
	if err := checkMachine(ctx, p.weft, kernel.Machine(), log); err != nil {
		return p, err
	}
	admits := func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) bool {
		return p.driver.Admits(client, proto, to) // p.driver is set below, before any port is published
	}
	ovsdb := filepath.Join(s.state, "ovsdb.sock")
	onHost := ovsdb
	if id := managedPluginID(s.state); id != "" {
		onHost = "$(docker info -f '{{.DockerRootDir}}')/plugins/" + id + "/propagated-mount/ovsdb.sock"
	}
	p.kernel, err = kernel.New(kernel.Config{
		Instance: s.instance, Unguarded: s.guard == "off", Admits: admits, OVSDB: ovsdb, OVSDBOnHost: onHost, Log: log,
	})
	if err != nil {
		return p, err
	}
	rebooted, lost, err := p.enterBoot(ctx, boot, log)
	if err != nil {
		return p, err
	}
	if s.store.Endpoints != "" {
		s.store.Log = log
		if p.shared, err = store.OpenEtcd(s.store); err != nil {
			return p, fmt.Errorf("setting STORE: %w", err)
		}
	}
	id, err := overlay.Identity(ctx, p.weft)
	if err != nil {
		return p, fmt.Errorf("read this host's ID: %w", err)
	}
	p.hostID = id
	name, err := os.Hostname()
	if err != nil {
		return p, fmt.Errorf("read the host's name: %w", err)
	}
	if p.cluster, err = newCluster(ctx, s, p, id, name, log); err != nil {
		return p, err
	}
	p.egress = egress.New(egress.Config{Local: p.kernel.Local, Enter: p.kernel.Enter, Log: log})
	if p.dns, err = newNameServer(p, s.instance, log); err != nil {
		return p, err
	}
	c := driver.Config{
		Egress:   p.egress,
		DNS:      p.dns,
		Networks: p.weft, Endpoints: p.run, RecordsLost: lost, Kernel: p.kernel, Damaged: p.kernel.Damaged(), HasAddress: p.kernel.Bindable,
		Host: p.kernel, Links: p.kernel.Links, HostName: name, Cluster: p.cluster, RoutedGroups: p.cluster, Log: log,
		HookDue: p.kernel.HookDue(), HostFirewall: s.hostFirewall == "true", RemoveSubInterface: p.kernel.RemoveSubInterface,
		BootID: boot, EngineRunning: engineRunning,
		PacedLAN: p.kernel,
		IPAM: driver.IPAM{
			LocalSpace: ipam.Spaces.LocalDefaultAddressSpace,
			SolePool:   func(lan string, subnet netip.Prefix) string { return p.ipam.SolePool(lan, subnet) },
			PoolOfAddress: func(lan string, subnet netip.Prefix, a netip.Addr) string {
				return p.ipam.PoolOfAddress(lan, subnet, a)
			},
			ReleaseForgottenPool: func(ctx context.Context, poolID string, auxiliary []netip.Addr) ([]string, bool) {
				return p.ipam.ReleaseForgottenPool(ctx, poolID, auxiliary)
			},
			RestoreReservation: func(ctx context.Context, poolID, reservation string) {
				p.ipam.RestoreReservation(ctx, poolID, reservation)
			},
			EndingReservations: func(poolID string) []string { return p.ipam.EndingReservations(poolID) },
			TenantOfNewNetwork: p.tenantOfNewNetwork, PoolsOf: p.poolsOf,
			MACOf: func(lan string, subnet netip.Prefix, a netip.Addr) (datapath.MAC, bool) {
				mac, ok := p.ipam.MACOf(lan, subnet, a) // p.ipam is set below, before the driver's first call.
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
			Served: func(subnet netip.Prefix) bool { return p.ipam.StockOf(subnet, netip.Addr{}) != nil },
			ServerGateway: func(subnet netip.Prefix) netip.Addr {
				return p.ipam.ServerGateway(subnet)
			},
			Bind: func(ctx context.Context, q ipamapi.Request, chosenMAC bool) (map[string]string, error) {
				return p.ipam.Bind(ctx, q, chosenMAC)
			},
			RequestedBy: func(lan string, subnet netip.Prefix, a netip.Addr) string { return p.ipam.RequestedBy(lan, subnet, a) },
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
		},
		Backends: map[string]mode.Backend{
			"bridge": mode.Bridge{}, "macvlan": mode.Parent{Kind: "macvlan"}, "ipvlan": mode.Parent{Kind: "ipvlan"},
			record.ModeOverlay: overlay.Backend{}, record.ModeRouted: mode.Routed{},
		},
	}
	p.discovery = discovery.New(discovery.Config{
		Host: p.kernel, HostName: name, Log: log,
		Published: func(network string, a netip.Addr) []record.PublishedPort {
			return p.driver.PublishedBy(network, a) // p.driver is set below, before the relay runs.
		},
		Policy: func(network string, a netip.Addr) (policy.Policy, []policy.Party) {
			return p.driver.PolicyOf(network, a)
		},
	})
	c.Discovery = p.discovery
	if s.scope == scopeGlobal {
		c.Swarm = p.cluster
	}
	if hasEngineSocket() {
		c.Names = (&engine.Names{Socket: engineSocket}).On
	}
	if p.driver, err = driver.New(c); err != nil {
		return p, err
	}
	a := ipam.Config{
		State: s.state, Label: p.driver.SetLabels, OwnershipChanged: p.driver.OwnershipChanged, OnlyOverlays: p.driver.OnlyOverlays,
		Led: s.scope == scopeGlobal, Parents: p.driver.LinksWith,
		Store: p.weft, HostID: id, HostName: name, Host: p.kernel.InUse,
		Holders: p.driver.Subnets, CheckFree: p.driver.CheckFree,
		Used: p.driver.Used, Holds: p.driver.Holds, Lost: p.driver.Lost, Elsewhere: p.driver.Elsewhere,
		DHCP:      &dhcp.Client{Locate: p.driver.LinkToLAN, MayAwaitLink: p.driver.MayAwaitLink, MayUseClientMAC: p.driver.MaySendAsContainer},
		LinkToLAN: p.driver.LinkToLAN, Pools: pools, PreferRareSubnets: p.rareSubnets.Load, Log: log, History: history,
		Auxiliary: p.driver.Auxiliary, Gateways: p.driver.Gateways, Rebooted: rebooted, Tenants: p.networksOf, PoolUsers: p.driver.PoolUsers,
		AcceptsPlaceholder: p.driver.AcceptsPlaceholder,
		Addressed: func(ctx context.Context, link string) ([]netip.Prefix, error) {
			f, _, err := p.kernel.Link(ctx, link)
			return f.Addrs, err
		},
		LANInterface: p.kernel.LANInterface,
		DeriveDUID:   func() []byte { return deriveDUID(kernel.BoardID(), s) },
		Probe: func(ctx context.Context, link string, a netip.Addr) (string, bool, error) {
			mac, taken, err := p.kernel.Probe(ctx, link, a)
			return mac.String(), taken, err
		},
	}
	if p.shared != nil {
		a.Shared = p.shared
	} else if s.scope != scopeGlobal {
		a.Peers, a.Boot = p.cluster, p.run
	}
	if p.ipam, err = ipam.New(a); err != nil {
		return p, err
	}
	if err := p.driver.Recover(ctx); err != nil {
		return p, err
	}
	if err := p.ipam.Load(ctx); err != nil {
		return p, err
	}
	p.driver.AssignAll()
	if err := p.driver.RecordGroups(ctx, p.ipam.NameOf); err != nil {
		log.WithError(err).Warn("could not record the groups of running containers")
	}
	if err := p.driver.DropForgottenNetworks(ctx, s.beforeEngine); err != nil {
		return p, err
	}
	if rebooted && s.scope == scopeGlobal { // No allocator outlives a boot, so the next one repeats all that it knows.
		p.ipam.Elected()
		p.cluster.Elected()
	}
	if copies > 0 {
		p.logMissingStateFiles(ctx, s.state, log)
	}
	deleteBackup(s.instance, log)
	return p, nil
}

// loops returns the loops that run as long as the process.
func (p *components) loops() map[string]func(context.Context) error {
	all := map[string]func(context.Context) error{
		"repair":                         p.driver.Run,
		"following the host's firewall":  p.driver.FollowForwardChains,
		"watching the firewall":          p.kernel.Watch,
		"announcing containers":          p.driver.Announce,
		"probing addresses again":        p.driver.Reprobe,
		"deleting what containers leave": p.driver.Sweep,
		"asking for containers' names":   p.driver.WatchNames,
		"asking for containers' health":  p.driver.WatchHealth,
		"following address ownership":    p.driver.FollowOwnership,
		"relaying discovery":             p.discovery.Run,
		"egress by name":                 p.egress.Run,
		"answering DNS questions":        p.dns.Run,
	}
	maps.Copy(all, p.ipam.Loops())
	maps.Copy(all, p.cluster.Loops(p.driver))
	return all
}

// close closes files and sockets; it changes nothing in the kernel.
func (p *components) close() error {
	var errs []error
	if p.kernel != nil {
		p.kernel.Close()
	}
	if p.shared != nil {
		errs = append(errs, p.shared.Close())
	}
	for _, s := range []*store.Bolt{p.run, p.weft} {
		if s != nil {
			errs = append(errs, s.Close())
		}
	}
	if p.lock != nil {
		p.lock.Close()
	}
	return errors.Join(errs...)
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

// newNameServer returns the DNS server for networks with dns=true. p.driver may still be nil: the server reads it only
// later.
func newNameServer(p *components, instance string, log logrus.FieldLogger) (*dns.Server, error) {
	in, err := datapath.InstanceOf(instance)
	if err != nil {
		return nil, err
	}
	directory := func(n record.Network) dns.Directory {
		if n.Mode == record.ModeOverlay {
			return p.cluster
		}
		return p.driver
	}
	attached := func(network string, a netip.Addr, other string) bool { return p.driver.Attached(network, a, other) }
	return dns.New(dns.Config{Host: hostdns.Address(in), Log: log, Directory: directory, Attached: attached}), nil
}
