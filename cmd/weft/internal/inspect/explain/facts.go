package explain

import (
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

// Facts is everything that a verdict is derived from.
type Facts struct {
	From, To      Side
	EgressGateway Side   // the egress gateway container, if the packet must leave through one
	Port          uint16 // the destination port, or 0 for a ping
	UDP           bool   // whether Port is a UDP port
	// behindPort is set if the receiver is the container behind a published port of this host.
	behindPort bool
	lookedUp   bool // whether the receiver's address comes from a lookup in the sender
	timeouts   Timeouts
	Host       nettrace.View  // the host's namespace, with its route to the receiver
	Back       nettrace.Route // the host's route to the sender
	// Networks, Endpoints and Peers come from the status of this host's plugins.
	Networks  []status.Network
	Endpoints []status.Endpoint
	Peers     []cluster.Peer
	Plugin    string // the error if no plugin responds

	// engineNetworks has all of Docker's networks, whatever their driver.
	engineNetworks []engine.Network

	// enginePorts has the ports that the engine publishes for the receiver, if that is in a tenant's network.
	enginePorts []engine.Port

	// publisher is the container behind the receiver's published port, if the sender is a container too.
	publisher        Side
	sourceKept       bool // whether the publisher sees the sender's own address
	senderWithoutNAT bool // whether the options of the sender's network rule out masquerading

	// similar is set if the receiver is a port of this host that is not published, and a similar one is.
	similar *similarPort

	// mainRoutes has the entries of the host's main routing table for the two addresses, if the probe failed.
	mainRoutes map[netip.Addr]nettrace.MainRoute

	// policies has each network's policy and containers.
	policies []matrix.Network

	// clusterWarnings has what the plugins report about other hosts.
	clusterWarnings []cluster.Warning

	// blockedTunnel is set if probes do not pass the tunnel to the host of one side.
	blockedTunnel *cause

	// macFilter is set if the LAN drops the frames of the side that is a container.
	macFilter *cause

	// router is set if the sender is a LAN container that got no reply through its router.
	router nettrace.FirstHop

	// gatewayAdvice is set if the sender's egress gateway is missing.
	gatewayAdvice string

	// GatewayFlows has the egress gateway's conntrack entries from the sender to the receiver.
	GatewayFlows []nettrace.Flow

	Probe   nettrace.Probe
	Outcome nettrace.Outcome
	Trace   string // the error if tracing failed
	// Seen has the trace in the namespaces of the sender, the host and the receiver.
	Seen map[Where][]nettrace.Seen
	// Fits is the largest packet size that got through, if that is below Full, the MTU of the sender's interface.
	// It is 0 if all sizes pass or none was tried.
	Fits, Full int
}

// Where is one of the namespaces on a packet's path.
type Where string

// These are the namespaces on the path. The sender's or the receiver's namespace may be the host's.
const (
	AtFrom Where = "from"
	AtHost Where = "host"
	AtTo   Where = "to"
	// AtGateway is the namespace of the egress gateway.
	AtGateway Where = "egress gateway"
)

// Kind says whether a sender or receiver is a container, this host or an address.
type Kind string

// These are the kinds of senders and receivers.
const (
	Container Kind = "container"
	ThisHost  Kind = "host"
	Address   Kind = "address" // an address of neither this host nor a local container
)

// Side is the sender or the receiver.
type Side struct {
	Kind  Kind
	Name  string // the container's name, "host", or the address
	Named bool   // whether the user gave a name instead of an address
	State string // the container's state: running, exited, ...
	Addr  netip.Addr
	// startError is Docker's error if the container's last start has failed.
	startError string
	// detachedService is set for a container of a Compose service that has lost all its networks.
	detachedService bool
	autoRemove      bool   // whether the running container has --rm
	publishes       bool   // whether the running container has -p or -P
	project         string // the container's Compose project, or ""
	alias           string // the container's Compose service, unless other containers have that name too
	// owner is set for a sidecar: the container whose network it shares, or the zero value if that was removed.
	owner *engine.Container
	// stranded is set if the owner has left the sidecar's network namespace.
	stranded *cause
	// Endpoints connect the container to its networks. There are none if it uses the host's network.
	Endpoints []engine.Endpoint
	View      nettrace.View // the side's namespace, with its route to the other side; empty if the side is only an address
}

// endpoint returns the side's endpoint with its address.
func (s Side) endpoint() (engine.Endpoint, bool) {
	for _, e := range s.Endpoints {
		if s.Addr.IsValid() && (e.IPv4 == s.Addr || e.IPv6 == s.Addr) {
			return e, true
		}
	}
	return engine.Endpoint{}, false
}

// commonNetworks returns the names of the networks that both sides are on.
func (f *Facts) commonNetworks() (names []string) {
	for _, a := range f.From.Endpoints {
		for _, b := range f.To.Endpoints {
			if a.Network == b.Network {
				names = append(names, a.NetworkName)
			}
		}
	}
	return names
}

// proto returns the port's protocol as the kernel and the engine write it.
func (f *Facts) proto() string {
	if f.UDP {
		return "udp"
	}
	return "tcp"
}

// network returns what the plugins know of a network.
func (f *Facts) network(id string) (status.Network, bool) {
	for _, n := range f.Networks {
		if n.ID == id {
			return n, true
		}
	}
	return status.Network{}, false
}
