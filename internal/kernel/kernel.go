package kernel

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
	"github.com/weftnet/weft/internal/kernel/neigh"
	"github.com/weftnet/weft/internal/kernel/netdev"
	"github.com/weftnet/weft/internal/kernel/nft"
	"github.com/weftnet/weft/internal/kernel/ovs"
	"github.com/weftnet/weft/internal/kernel/ports"
	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/kernel/sysctl"
	"github.com/weftnet/weft/internal/kernel/wireguard"
	"github.com/weftnet/weft/internal/kernel/xfrm"
	"github.com/weftnet/weft/internal/supervise"
)

// Config is the configuration of a Kernel.
type Config struct {
	Instance string // the instance's name; empty means DefaultInstance
	// Unguarded lets the host forward for everyone if weft turns on forwarding.
	Unguarded bool
	// Admits reports whether the policies let a client other than this host connect to a container. If it is nil,
	// all clients may. It may be called while Exchange runs.
	Admits func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) bool
	// CountProxied is called once for each connection of such a client to the proxy of a published port. It may be nil.
	CountProxied func(client netip.Addr, proto datapath.Proto, to netip.AddrPort)
	// OVSDB is the path at which the plugin sees the socket of Open vSwitch's database, and OVSDBOnHost its path on the
	// host.
	OVSDB, OVSDBOnHost string
	Log                logrus.FieldLogger
}

// Kernel gives access to the kernel. Its methods may be called concurrently; the package comment
// says which calls must not overlap.
type Kernel struct {
	log       logrus.FieldLogger
	instance  datapath.Instance
	links     *rtnl.Links
	neigh     *neigh.Tables
	sysctl    *sysctl.Settings
	lan       *lan.Socket
	sockets   *ports.Sockets
	flows     *flows
	firewall  *nft.Firewall
	fastPaths *netdev.FastPaths
	services  *netdev.Services
	returns   *netdev.ReturnPaths
	markers   *netdev.Markers
	ovs       *ovs.Switch
	hook      *nft.Hook
	wgDevice  *wireguard.Device
	ipsec     *xfrm.Interface

	lanRate         lan.RateLimit
	neighborProxies lan.NeighborProxies
	addressWatches  lan.AddressWatches
	ownMACs         ownMACs
	sourceFilters   *netdev.SourceFilters
	hostRedirects   *netdev.HostRedirects

	resolvConf    string        // the path of resolv.conf; tests change it
	probeInterval time.Duration // the wait between address probes; tests change it

	unguarded bool
	damaged   chan struct{} // Watch signals on this channel, of capacity 1, that the firewall was deleted
	hookDue   chan struct{} // see HookDue
	moved     chan struct{} // Watch signals on this channel, of capacity 1, that a host link changed

	closed atomic.Bool

	exemptions exemptions

	listening        atomic.Bool   // whether Watch is receiving link notifications
	moves, movesSeen atomic.Uint64 // the number of link changes reported by Moved: in total, and at the last refreshUplinks

	mu      sync.Mutex // mu is held while forwarding is switched on or off, or its guard or uplinks change
	uplinks []string   // the uplinks that were last written to the firewall
	// forwarding4 and forwarding6 turn IP forwarding on and off.
	forwarding4, forwarding6 forwarding

	clientLinksMu sync.Mutex // clientLinksMu keeps an older list of links from replacing a newer one

	vethsChanged   chan struct{} // wakes followForeignPorts
	foreignPortsMu sync.Mutex    // foreignPortsMu does for FollowForeignPorts what clientLinksMu does
}

// New opens the sockets to the kernel, in the calling thread's network namespace. It changes
// nothing.
func New(c Config) (_ *Kernel, err error) {
	if c.Log == nil {
		return nil, errors.New("kernel needs a logger")
	}
	in, err := datapath.InstanceOf(c.Instance)
	if err != nil {
		return nil, err
	}
	k := &Kernel{
		instance:      in,
		unguarded:     c.Unguarded,
		log:           c.Log,
		sysctl:        sysctl.New(),
		hook:          nft.NewHook(c.Log, in.Table),
		wgDevice:      &wireguard.Device{Name: in.WireGuardLink()},
		ipsec:         &xfrm.Interface{ID: in.Group},
		resolvConf:    "/etc/resolv.conf",
		probeInterval: lan.ProbeInterval,
		damaged:       make(chan struct{}, 1),
		hookDue:       make(chan struct{}, 1),
		moved:         make(chan struct{}, 1),
	}
	k.forwarding4 = forwarding{k: k, family: sysctl.IPv4}
	k.forwarding6 = forwarding{k: k, family: sysctl.IPv6}
	k.exemptions.bridges = map[string][]netip.Prefix{}
	if k.links, err = rtnl.NewLinks(c.Log, in.Group, k.sysctl); err != nil {
		return nil, err
	}
	if k.neigh, err = neigh.Open(k.links.Index); err != nil {
		k.links.Close()
		return nil, err
	}
	if k.lan, err = lan.Open(); err != nil {
		k.neigh.Close()
		k.links.Close()
		return nil, err
	}
	k.ovs = &ovs.Switch{Socket: c.OVSDB, OnHost: c.OVSDBOnHost, Instance: in.Name, Index: k.links.Index, NoOffload: k.links.NoOffload}
	k.sockets = ports.NewSockets(ports.Config{
		Log: c.Log, Admits: k.admits(c.Admits), Count: c.CountProxied, AdmitsBroadcasts: k.admitsBroadcasts, NeedsPortTag: k.needsPortTag,
	})
	k.flows = newFlows(c.Log, k.links.AddressesOf)
	// Packets that arrived while the table was missing went to the listening sockets, so their conntrack entries are
	// deleted when the table is restored.
	if k.firewall, err = nft.NewFirewall(c.Log, in.Table, k.forgetRestored); err != nil {
		k.flows.close()
		k.lan.Close()
		k.neigh.Close()
		k.links.Close()
		return nil, err
	}
	k.fastPaths, k.services, k.returns, k.markers = netdev.New(c.Log, in.Table, k.firewall.Namespace)
	k.hostRedirects = k.returns.HostRedirects()
	k.sourceFilters = k.returns.SourceFilters()
	k.links.BeforeHostChildUp = k.filterSource
	k.vethsChanged = make(chan struct{}, 1)
	k.links.AfterVethChange = func() { supervise.Wake(k.vethsChanged) }
	return k, nil
}

// Close ends the proxies, releases the held ports and closes all sockets. Kernel objects stay:
// containers continue to work. A second call does nothing: by then, the numbers of the closed
// descriptors may belong to other files.
func (k *Kernel) Close() {
	if k.closed.Swap(true) {
		return
	}
	k.sockets.Close()
	k.flows.close()
	k.fastPaths.Close()
	k.firewall.Close()
	k.wgDevice.Close()
	k.ipsec.Close()
	k.neighborProxies.Close()
	k.lan.Close()
	k.neigh.Close()
	k.links.Close()
}

// Refused returns how many frames of each port the table bridge weft dropped, by reason.
func (k *Kernel) Refused(ctx context.Context) (map[string]map[string]uint64, error) {
	return k.firewall.Refused(ctx)
}

// Attempts returns the connections that the firewall has recorded lately.
func (k *Kernel) Attempts(ctx context.Context) (map[datapath.Attempt]datapath.AttemptCount, error) {
	return k.firewall.Attempts(ctx)
}

// WritesPackets reports whether the kernel accepts nftables rules that write into packets. Newer kernels refuse them
// outside the first user namespace.
//
// Upstream: Linux 7.2.13 (not 6.1.195): net/netfilter/nft_payload.c, nft_payload_set_init.
func (k *Kernel) WritesPackets() bool { return k.firewall.WritesPackets() }

// HasAddress reports whether the host accepts packets to an address as its own.
func (k *Kernel) HasAddress(a netip.Addr) bool {
	return a.IsLoopback() || k.hasRouteOfType(a, unix.RTN_LOCAL)
}

// Bindable reports whether a port need not wait for an address: it is the host's own, one of its broadcast addresses,
// or a multicast group.
func (k *Kernel) Bindable(a netip.Addr) bool {
	limitedBroadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	return a.IsMulticast() || a == limitedBroadcast || k.HasAddress(a) || k.hasRouteOfType(a, unix.RTN_BROADCAST)
}

func (k *Kernel) hasRouteOfType(a netip.Addr, routeType int) bool {
	routes, err := k.links.RouteTo(a) // never fails for an address of the host
	return err == nil && len(routes) > 0 && routes[0].Type == routeType
}

// admits returns the policy check for the proxies of published ports; see [ports.Config].
func (k *Kernel) admits(policy func(netip.Addr, datapath.Proto, netip.AddrPort) bool) func(netip.Addr, datapath.Proto, netip.AddrPort) (own, ok bool) {
	return func(client netip.Addr, proto datapath.Proto, to netip.AddrPort) (own, ok bool) {
		own = k.HasAddress(client)
		return own, own || policy == nil || policy(client, proto, to)
	}
}

// needsPortTag is [ports.Config.NeedsPortTag].
func (k *Kernel) needsPortTag(container netip.Addr) bool { return k.firewall.PortsOnly(container) }

// RecordCopy returns the nftables storage in which an instance leaves a copy of its records while it is stopped.
func RecordCopy(instance string) (nft.Copy, error) {
	in, err := datapath.InstanceOf(instance)
	return nft.CopyOf(in.Table), err
}
