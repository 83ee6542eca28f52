package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/store"
)

// records is the driver's view of a store.
type records interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Get(ctx context.Context, key string) (store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// kernel is the driver's view of the kernel.
type kernel interface {
	Ensure(ctx context.Context, s datapath.State) ([]string, error)
	Remove(ctx context.Context, s datapath.State) error
	// Exchange adds elements and removes others, in one transaction.
	Exchange(ctx context.Context, add, remove []datapath.Element) error
	Owned(ctx context.Context) (datapath.State, error)
	// Renew replaces the firewall tables of another release with those of this release, which contain the elements of s
	// from the start.
	Renew(ctx context.Context, s datapath.State) error
	// Kept returns the elements of the firewall tables that the next change keeps, though the tables may be damaged or
	// of another release.
	Kept(ctx context.Context) ([]datapath.Element, error)
	// AllSubInterfaces returns the sub-interfaces on the host and in containers.
	AllSubInterfaces(ctx context.Context) ([]datapath.Sub, error)
	Reserve(ctx context.Context, r datapath.PortRequest) (uint16, error)
	LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error
	Guarded() (v4, v6 bool)
	// Refused returns the number of dropped frames from containers, by host link and reason.
	Refused(ctx context.Context) (map[string]map[string]uint64, error)
}

// host answers questions about the host's network.
type host interface {
	// DefaultRoute returns the interface of the host's default route, "" without one, and the
	// MTU for networks without a configured one.
	DefaultRoute(ctx context.Context) (link string, mtu int, err error)
	Link(ctx context.Context, name string) (datapath.LinkFacts, bool, error)
	// Addressed returns the host's addresses with their subnets, by interface: all, or those
	// whose subnet overlaps one of in.
	Addressed(ctx context.Context, in ...netip.Prefix) (map[string][]netip.Prefix, error)
	// Routers returns the routers of the host's default routes through a link.
	Routers(ctx context.Context, link string) ([]netip.Addr, error)
}

// egress serves the containers of networks with egress_allow, which may reach only the listed destinations.
type egress interface {
	// CheckEngineDNS returns an error if an engine before 28 would resolve names for containers outside their network.
	CheckEngineDNS(option string) error
	Open(n record.Network, bridge string) // may be repeated
	Close(id string)
}

// lan probes and announces addresses on the LAN behind a link of the host.
type lan interface {
	Probe(ctx context.Context, link string, a netip.Addr) (holder datapath.MAC, taken bool, err error)
	Announce(link string, a netip.Addr, mac datapath.MAC) error
	// Present reports whether the host has a link. WaitMACFree waits until the link can be set up.
	Present(link string) (bool, error)
	WaitMACFree(ctx context.Context, link string) error
}

// Config is the configuration of New. All fields are required unless they say otherwise.
type Config struct {
	// Networks must survive a reboot, Endpoints need not.
	Networks, Endpoints records
	Kernel              kernel
	Backends            map[string]mode.Backend // by the value of -o mode=
	Host                interface {
		host
		lan
	}
	// HostName selects this host's value of options that have one for each host.
	HostName string
	Cluster  cluster // nil if no mode spans hosts
	// Swarm is nil if networks are local to this host (scope local).
	Swarm allocator
	IPAM
	// Egress serves the containers of networks with egress_allow; nil if no mode supports that.
	Egress egress
	// Discovery serves the networks with that option; nil if no mode supports it.
	Discovery discovery
	// DNS answers for networks with dns=true; nil if nothing does.
	DNS nameServer
	// Names asks the engine for the running containers on a network; nil if the plugin does not have its socket.
	Names func(ctx context.Context, network string) ([]listing.Container, error)
	// RecordsLost reports that endpoint records of this boot existed and are lost. An address
	// without an endpoint may then belong to a running container.
	RecordsLost bool
	// Damaged receives a value when another program removed a part of weft's firewall. If nil,
	// only the periodic reconciliation finds damage.
	Damaged <-chan struct{}
	Log     logrus.FieldLogger
}

// IPAM connects the driver to the address management. Networks of several LANs may have one subnet,
// so lan names the network's: see [mode.Traits].
type IPAM struct {
	// MACOf returns the MAC address that belongs to an address of a subnet, if any.
	MACOf func(lan string, subnet netip.Prefix, a netip.Addr) (datapath.MAC, bool)
	// SetDHCPClient passes on the MAC address that the user chose for an address, zero if none, and
	// the data that the DHCP server is to receive.
	SetDHCPClient func(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr, mac datapath.MAC, dhcpOptions map[string]string) error
	// SetContainerName passes on the name of the container that has an address, for the DHCP server. It does not wait
	// for the server.
	SetContainerName func(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr, name string) error
	// DHCPSettings returns the settings that a DHCP server sent with an address of a subnet.
	DHCPSettings func(lan string, subnet netip.Prefix, a netip.Addr) (lease.Settings, bool)
	// Served reports whether an address server grants the addresses of a subnet; nil: none does. It does not block.
	Served func(subnet netip.Prefix) bool
	// Bind tells the address server, if there is one, who has an address of a subnet, and returns the labels.
	// chosenMAC means that the user gave the MAC address.
	Bind func(ctx context.Context, q ipamapi.Request, chosenMAC bool) (map[string]string, error)
	// Assigned passes on which endpoint has an address, and its MAC address unless that is
	// zero. It does not block.
	Assigned func(lan string, subnet netip.Prefix, a netip.Addr, endpointID string, mac datapath.MAC)
	// RequestedBy returns the name of the container for which the engine has just requested an address, or "" if the
	// engine did not say.
	RequestedBy func(lan string, subnet netip.Prefix, a netip.Addr) string
	// Chosen reports whether the subnet and the gateway of a network were chosen automatically.
	// ours is false if another IPAM assigned them.
	Chosen func(pool netip.Prefix, gateway netip.Addr) (subnet, address, ours bool)
	// Source returns the range of a pool from which only this host assigns addresses, and the pool's address space. The
	// range is zero if another IPAM assigns them, or if other hosts share the pool.
	Source func(pool netip.Prefix) (alone netip.Prefix, space string)
}

// New returns a Driver without networks. Recover loads them.
func New(c Config) (*Driver, error) {
	switch {
	case c.Networks == nil || c.Endpoints == nil:
		return nil, errors.New("network driver: a store is missing")
	case c.Kernel == nil:
		return nil, errors.New("network driver: the kernel is missing")
	case len(c.Backends) == 0:
		return nil, errors.New("network driver: there is no mode")
	case c.Host == nil || c.Log == nil:
		return nil, errors.New("network driver: Host and Log must be set")
	}
	for mode, b := range c.Backends {
		if c.Cluster == nil && b.Traits(record.Network{Mode: mode}).Spans {
			return nil, fmt.Errorf("network driver: mode %s needs a cluster", mode)
		}
	}
	return &Driver{
		nets: c.Networks, eps: c.Endpoints, kernel: c.Kernel, backends: c.Backends, host: c.Host, hostName: c.HostName, lan: c.Host, cluster: c.Cluster, swarm: c.Swarm, egress: c.Egress,
		ipam: c.IPAM, log: c.Log, damaged: c.Damaged, recordsLost: c.RecordsLost, now: time.Now, started: time.Now(),
		networks: map[string]*network{}, siblings: map[string][]*endpoint{}, lingers: map[datapath.MAC]time.Time{},
		announcements: make(chan announcement, maxAnnouncements), deletions: make(chan deletion, maxDeletions),
		discovery: c.Discovery, dns: c.DNS, names: c.Names, namesDue: make(chan struct{}, 1),
	}, nil
}
