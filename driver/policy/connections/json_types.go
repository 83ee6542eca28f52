package connections

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// Network is what one host has recorded on a network. Its JSON form is stable: fields are added, never renamed.
type Network struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // the network's name in the engine
	VNI  uint32 `json:"vni,omitempty"`
	Host string `json:"host"` // the name of the host that has recorded
	// Recording is set while the network records. The list of an ended recording stays.
	Recording bool `json:"recording"`
	// Since is the start of the recording, or zero if there has been none. Until is its end, or zero on a network that
	// records because it has a policy.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// FastPathOff is set while the recording keeps the network's frames off the fast path.
	FastPathOff bool `json:"fastPathOff,omitempty"`
	// Unseen describes the traffic that the list lacks.
	Unseen []string `json:"unseen,omitempty"`
	// LimitedClients have opened more different connections than weft records for one client, as a port scan does.
	// LimitedServers have had more clients than it records for one server.
	LimitedClients []End `json:"limitedClients,omitempty"`
	LimitedServers []End `json:"limitedServers,omitempty"`
	// OnlyRefused is set in the output of --refused, which lacks the allowed connections.
	OnlyRefused bool `json:"onlyRefused,omitempty"`
	// Refused counts the refused attempts since the plugin's start, also those that have left the list.
	Refused     uint64       `json:"refused"`
	Connections []Connection `json:"connections"`
	Context
}

// Context has what the verdicts on a network depend on, apart from its policy.
type Context struct {
	// OwnDNS is set on a network with dns=true, and EgressAllow on one with that option.
	OwnDNS      bool `json:"ownDNS,omitempty"`
	EgressAllow bool `json:"egressAllow,omitempty"`
	// RoutedSubnets has the subnets of a network in mode routed. SharesGroups is set if its groups hold across hosts.
	RoutedSubnets []netip.Prefix `json:"routedSubnets,omitempty"`
	SharesGroups  bool           `json:"sharesGroups,omitempty"`
	// OnLink has the host's public on-link IPv6 prefixes.
	OnLink []netip.Prefix `json:"onLink,omitempty"`
}

// Is reports whether a word is the network's name or the start of its ID.
func (n Network) Is(word string) bool { return n.Name == word || strings.HasPrefix(n.ID, word) }

// Title returns the network's name, or the start of its ID.
func (n Network) Title() string { return cmp.Or(n.Name, n.ID[:min(len(n.ID), 12)]) }

// SetNames adds the names from Docker. The maps are keyed by network ID and by endpoint ID.
func (n *Network) SetNames(networks, containers map[string]string) {
	n.Name = cmp.Or(networks[n.ID], n.Name)
	setName := func(e *End) { e.Name = cmp.Or(containers[e.Endpoint], e.Name) }
	for i := range n.Connections {
		setName(&n.Connections[i].From)
		setName(&n.Connections[i].To)
	}
	for i := range n.LimitedClients {
		setName(&n.LimitedClients[i])
	}
	for i := range n.LimitedServers {
		setName(&n.LimitedServers[i])
	}
}

// ChangedSince returns the connections that an earlier list of the network lacks, or has with fewer attempts.
func (n Network) ChangedSince(earlier Network) (changed []Connection) {
	type key struct {
		from, to netip.Addr
		service  string
		allowed  bool
	}
	keyOf := func(c Connection) key { return key{c.From.Address, c.To.Address, c.Service(), c.Allowed} }
	counts := map[key][]uint64{} // Containers that have had the same address in turn have one count each.
	for _, c := range earlier.Connections {
		counts[keyOf(c)] = append(counts[keyOf(c)], c.Count)
	}
	for _, c := range n.Connections {
		if !slices.Contains(counts[keyOf(c)], c.Count) {
			changed = append(changed, c)
		}
	}
	return changed
}

// Connection stands for all connections from one client to one port of a server that got the same verdict.
type Connection struct {
	From     End      `json:"from"`
	To       End      `json:"to"`
	Protocol Protocol `json:"protocol"`
	Port     uint16   `json:"port,omitempty"` // the server's port, not the published one; 0 if the protocol has none
	// Count is a lower bound of the attempts: SYNs, or for other protocols the packets that may start a flow. It is 0
	// for a connection that was open before the recording began.
	Count uint64 `json:"count"`
	// Established is set if a TCP client got past the handshake.
	Established bool      `json:"established,omitempty"`
	First       time.Time `json:"first"`
	Last        time.Time `json:"last"`
	Allowed     bool      `json:"allowed"`
	By          string    `json:"by"` // the rule or the option that decides
	// Probe is set if only `weft explain`, `weft ping` or `weft test` has sent these packets. Only the client's host knows.
	Probe bool `json:"probe,omitempty"`
}

// Service returns the protocol and the port as a rule has them, such as "tcp 80" or "icmp".
func (c Connection) Service() string {
	if c.Port == 0 {
		return c.Protocol.String()
	}
	return fmt.Sprintf("%s %d", c.Protocol, c.Port)
}

// Kind says what an End is to the network.
type Kind string

// These are the kinds of End.
const (
	Container Kind = "container" // a container of the network, on any host
	Host      Kind = "host"      // the recording host, or the address of `weft expose` on another host
	Gateway   Kind = "gateway"   // the recording host as a server, at its address on the network's bridge
	Outside   Kind = "outside"   // any other address, also that of a container on another network
	Unknown   Kind = "unknown"   // an address in the network's own subnets that no known container has
)

// End is the client or the server of a connection, as it was when the connection was recorded.
type End struct {
	Kind    Kind       `json:"kind"`
	Address netip.Addr `json:"address"`
	// Name is the name of the container, also of one on another network, if it is known.
	Name     string   `json:"name,omitempty"`
	Endpoint string   `json:"endpoint,omitempty"` // the endpoint ID; set only for containers of the recording host, on any network
	Groups   []string `json:"groups,omitempty"`
	Host     string   `json:"host,omitempty"` // the host that has the address; "" for the recording host
}

// Title returns the container's name, the word host, or else the address.
func (e End) Title() string {
	if e.Kind == Host || e.Kind == Gateway {
		return "host"
	}
	return cmp.Or(e.Name, e.Address.String())
}

// Zone returns the word by which a rule names an end that is no container of the network: host, lan or internet. It
// returns "" for containers and unknown addresses.
func (e End) Zone() string {
	switch e.Kind {
	case Host, Gateway:
		return "host"
	case Outside:
		if policy.Private(e.Address) {
			return "lan"
		}
		return "internet"
	default:
		return ""
	}
}

// Protocol is an IP protocol. Its text is tcp, udp, sctp, icmp (also for ICMPv6), or else its number.
type Protocol datapath.Proto

// namedProtocols has the protocols that rules can name.
var namedProtocols = []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP, policy.ICMP}

func (p Protocol) String() string {
	for _, named := range namedProtocols {
		if Protocol(named) == p {
			return policy.ProtocolName(named)
		}
	}
	return strconv.Itoa(int(p))
}

// MarshalText implements encoding.TextMarshaler.
func (p Protocol) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Protocol) UnmarshalText(text []byte) error {
	for _, named := range namedProtocols {
		if policy.ProtocolName(named) == string(text) {
			*p = Protocol(named)
			return nil
		}
	}
	number, err := strconv.ParseUint(string(text), 10, 8)
	if err != nil {
		return fmt.Errorf("protocol %q: write tcp, udp, sctp, icmp or a number up to 255", text)
	}
	*p = Protocol(number)
	return nil
}
