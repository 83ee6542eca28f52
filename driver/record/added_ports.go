package record

import (
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// Mapping is a port or range that `weft publish` added to a container. Unlike a [PublishedPort], it has no address of
// the container, so it applies to each of the container's endpoints.
type Mapping struct {
	Proto  datapath.Proto
	HostIP netip.Addr `json:",omitzero"` // the host address; zero selects the network's default
	// HostPort is 0 for any free port. With HostEnd, it is the start of a range to choose from. Once a port is chosen,
	// HostPort is that port and HostEnd is 0.
	HostPort uint16 `json:",omitempty"`
	HostEnd  uint16 `json:",omitempty"`
	Port     uint16 // the container's port
	// More is the number of further consecutive ports, both on the host and in the container.
	More uint16 `json:",omitempty"`
}

// String returns the mapping as users write it after -p.
func (m Mapping) String() string {
	host := ""
	if m.HostPort != 0 {
		host = span(m.HostPort, max(m.HostEnd, m.HostPort+m.More)) + ":"
	}
	switch {
	case m.HostIP.Is4() && host == "":
		host = m.HostIP.String() + "::"
	case m.HostIP.Is4():
		host = m.HostIP.String() + ":" + host
	case m.HostIP.Is6() && host == "":
		host = "[" + m.HostIP.String() + "]::"
	case m.HostIP.Is6():
		host = "[" + m.HostIP.String() + "]:" + host
	}
	return fmt.Sprintf("%s%s/%s", host, span(m.Port, m.Port+m.More), m.Proto)
}

func span(first, last uint16) string {
	if first == last {
		return strconv.Itoa(int(first))
	}
	return fmt.Sprintf("%d-%d", first, last)
}

// SavedPortsPrefix starts the key of a network's [SavedPorts] record. The network's ID follows.
const SavedPortsPrefix = "published/"

// RemovedNetworkPortsPrefix starts the keys of the saved ports of removed networks. The network's ID, the time of its
// creation and the container's name follow, with slashes between them.
const RemovedNetworkPortsPrefix = "kept-ports/"

// SavedPorts has a network's saved ports, which containers get again when they start. It is a record of its own, which
// releases without `weft publish` ignore.
type SavedPorts struct {
	Version int
	Ports   map[string][]Mapping // the saved mappings by container name
}

// Exposure has the options of a network that decide at which addresses a [Mapping] is open.
type Exposure struct {
	Routed4, Routed6 bool       `json:",omitempty"` // in gateway mode routed, ports are open at the container's address, not at the host's
	HostBinding      netip.Addr `json:",omitzero"`  // the default host address; zero for all addresses
}

// Exposure returns the options that decide at which addresses a [Mapping] is open.
func (o Options) Exposure() Exposure {
	e := Exposure{Routed4: o.Gateway4 == GatewayRouted, Routed6: o.Gateway6 == GatewayRouted}
	if !o.HostBinding.IsUnspecified() {
		e.HostBinding = o.HostBinding
	}
	return e
}

// RemovedNetworkPorts is the record of the ports that a removed network had saved for a container name. Without a name
// and ports, it only notes that the network had a policy from `weft policy set`.
type RemovedNetworkPorts struct {
	Version  int
	Name     string // the container's name
	Ports    []Mapping
	Subnets  []netip.Prefix
	Parent   string   `json:",omitempty"` // the LAN's interface
	Exposure Exposure `json:",omitzero"`
	// Policy is only in the records of 1.4.0 and earlier releases, and is ignored.
	Policy           string `json:",omitempty"`
	Removed, Expires time.Time
}
