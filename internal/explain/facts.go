package explain

import (
	"net/netip"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/look"
)

// Facts is everything that an answer is derived from.
type Facts struct {
	From, To Side
	WayOut   Side   // the container through which the packet must leave, if there is one
	Port     uint16 // 0: a ping
	UDP      bool   // Port is a UDP port
	// behindPort is set if the receiver is the container behind a published port of this host.
	behindPort bool
	timeouts   Timeouts
	Host       look.View  // towards the receiver
	Back       look.Route // from the host to the sender
	// Networks and Peers are what the plugins of this host know, and Endpoints the endpoints.
	Networks  []status.Network
	Endpoints []status.Endpoint
	Peers     []cluster.Peer
	Plugin    string // why no plugin answers, if none does

	Outcome look.Outcome
	Trace   string // the error if tracing failed
	// Seen has the trace in the namespaces of the sender, the host and the receiver.
	Seen map[Where][]look.Seen
	// Fits is the largest packet size that got through, if that is below Full, the MTU of the sender's interface.
	// It is 0 if all sizes pass or none was tried.
	Fits, Full int
}

// Where is one of the namespaces on a packet's path.
type Where string

// The namespaces. Those of the sender and the receiver may be the host's.
const (
	AtFrom Where = "from"
	AtHost Where = "host"
	AtTo   Where = "to"
	// AtWayOut is that of Facts.WayOut.
	AtWayOut Where = "way out"
)

// Kind says what one side is.
type Kind string

// The kinds of a side.
const (
	Container Kind = "container"
	ThisHost  Kind = "host"
	Address   Kind = "address" // neither this host's nor a local container's
)

// Side is the sender or the receiver.
type Side struct {
	Kind  Kind
	Name  string // of the container, this host, or the address
	Named bool   // the user wrote its name and not its address
	State string // of the container: running, exited, ...
	Addr  netip.Addr
	// Endpoints connect the container to its networks. There are none if it uses the host's network.
	Endpoints []engine.Endpoint
	View      look.View // towards the other side; empty for an address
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
