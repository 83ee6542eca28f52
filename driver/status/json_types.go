package status

import (
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Status is the driver's state and history. Its JSON form is stable: fields are added, never
// renamed.
type Status struct {
	Networks  []Network  `json:"networks"`
	Endpoints []Endpoint `json:"endpoints"`
	Drift     Drift      `json:"drift"`
	// Guard has the families (ipv4, ipv6) in which the host forwards only for containers,
	// because weft turned on forwarding.
	Guard []string `json:"guard"`
	// Unclaimed has the kernel objects that carry weft's mark and are in no record, as a user
	// would type them. weft leaves them unchanged.
	Unclaimed []string `json:"unclaimed"`
	// RemovedNetworkPorts has the ports of `weft publish` that removed networks had saved.
	RemovedNetworkPorts []RemovedNetworkPorts `json:"keptPorts,omitempty"`
	// RemovedPolicies has the policies that wait: their networks lacked the option policy_name, and are removed.
	RemovedPolicies []RemovedPolicy `json:"removedPolicies,omitempty"`
}

// RemovedPolicy is the policy that `weft policy set` had given the last removed network with a name.
type RemovedPolicy struct {
	Name   string `json:"name"`
	Policy string `json:"policy"`
	// InEffectOn has the IDs of the networks that have the same policy now.
	InEffectOn []string  `json:"inEffectOn,omitempty"`
	Expires    time.Time `json:"expires,omitzero"`
	// RefusesContainers is set if the containers of the network's successor do not start meanwhile.
	RefusesContainers bool `json:"refusesContainers,omitempty"`
}

// StoredPolicy is a policy that a host keeps by name.
type StoredPolicy struct {
	Name   string `json:"name"`
	Policy string `json:"policy"`
	// Network is the ID of the last network that had the policy. InUse is set if that still exists.
	Network string `json:"network,omitempty"`
	InUse   bool   `json:"inUse,omitempty"`
	// Waits is set for a [RemovedPolicy], whose fields follow.
	Waits             bool      `json:"waits,omitempty"`
	Expires           time.Time `json:"expires,omitzero"`
	RefusesContainers bool      `json:"refusesContainers,omitempty"`
}

// RemovedNetworkPorts are the ports that a removed network had saved for a container's name. They return when a
// container with the name starts on that network, created again with the same fixed subnet and no more open than
// before.
type RemovedNetworkPorts struct {
	Container string         `json:"container"`
	Ports     []string       `json:"ports"`
	Subnets   []netip.Prefix `json:"subnets"`
	Parent    string         `json:"parent,omitempty"`
	Expires   time.Time      `json:"expires"`
	// Network is the ID of a matching network, if one exists.
	Network string `json:"network,omitempty"`
	// LostPolicy is the policy that `weft policy set` had given the removed network. It is set while the ports stay
	// closed because the new network lacks that policy.
	LostPolicy string `json:"lostPolicy,omitempty"`
	// LostPolicyOf is the name of the network that had LostPolicy, if it is known.
	LostPolicyOf string `json:"lostPolicyOf,omitempty"`
}

// BlockedPort is a blocked port: a port of `weft publish` that stays closed, because it might admit further clients.
type BlockedPort struct {
	Port   string `json:"port"` // as written after -p
	Reason string `json:"reason"`
}

// Network is the status of one network.
type Network struct {
	ID string `json:"id"`
	// Name is set by the command `weft status`, if the engine provides it.
	Name     string        `json:"name,omitempty"`
	Mode     string        `json:"mode"`
	Link     string        `json:"link,omitempty"` // the bridge or parent
	Internal bool          `json:"internal"`
	Egress   record.Egress `json:"egress"`
	MTU      int           `json:"mtu"`
	// VNI, Port and Underlay are set for overlay networks.
	VNI      uint32     `json:"vni,omitempty"`
	Port     uint16     `json:"port,omitempty"`
	Underlay netip.Addr `json:"underlay,omitzero"`
	// Options has the options that differ from their defaults, by their short names.
	Options   map[string]string `json:"options"`
	Subnets   []Subnet          `json:"subnets"`
	Endpoints int               `json:"endpoints"`
	// Services has the service addresses that local containers can reach.
	Services []netip.Addr `json:"services,omitempty"`
	// Ports lists the ports that containers on other hosts publish on all hosts. A port that several containers publish
	// has several entries.
	Ports   []Port    `json:"ports,omitempty"`
	Created time.Time `json:"created"`
	// SavedPorts has the saved ports of `weft publish` that containers get when they start, by container name.
	SavedPorts map[string][]string `json:"remembered,omitempty"`
	// PolicyByCommand is set if the policy comes from `weft policy set`, and not from the network's options.
	PolicyByCommand bool `json:"policyByCommand,omitempty"`
	// PolicyAdopted is set if that command ran before the network was created: on another host, or on a removed network.
	PolicyAdopted bool `json:"policyAdopted,omitempty"`
	// PolicyStoredAs is the name under which that policy is stored. PolicyOverridesCompose is set if the network is a
	// Compose project's, whose file does not name it.
	PolicyStoredAs         string `json:"policyStoredAs,omitempty"`
	PolicyOverridesCompose bool   `json:"policyOverridesCompose,omitempty"`
	// LostPolicy is the waiting policy of a removed network with this one's name. Only commands know names, and set it.
	LostPolicy string `json:"lostPolicy,omitempty"`
	// LostPolicyOf is the name of the network that had LostPolicy, if it is known.
	LostPolicyOf string `json:"lostPolicyOf,omitempty"`
	// Unchecked is set if containers may send from any address because the network is older than anti-spoofing.
	Unchecked bool `json:"unchecked,omitempty"`
	// EgressGatewayMissing is set if containers run on the network, but its egress gateway container does not.
	EgressGatewayMissing bool `json:"wayOutMissing,omitempty"`
	// EmptyGroups lists the groups that the policy names and no container has. They may be misspelled.
	EmptyGroups []string `json:"emptyGroups,omitempty"`
	// SharedGroups is set in mode routed if the groups hold across the hosts of a cluster.
	SharedGroups bool `json:"sharedGroups,omitempty"`
	// Misreads has a line for each option that does not have the effect that it appears to have. Only a stored network
	// or a swarm network can have such options.
	Misreads []string `json:"misreads,omitempty"`
	// BypassedLimits has the options and rules of the policy that egress=engine bypasses. EngineEgressReason says why
	// that stays so. Without a reason, the network gets egress=driver when its next container starts.
	BypassedLimits     []string `json:"bypassedLimits,omitempty"`
	EngineEgressReason string   `json:"engineEgressReason,omitempty"`
	// SubnetOverlaps is set beside EngineEgressReason if an overlay needs another subnet for egress=driver.
	SubnetOverlaps bool `json:"subnetOverlaps,omitempty"`
	// Warning explains why containers cannot be reached although the kernel matches the
	// records.
	Warning string `json:"warning,omitempty"`
	// Renumbered is set if the Warning only says that the parent has moved to another subnet.
	Renumbered bool `json:"renumbered,omitempty"`
	// Remedy is what to do about the Warning, if that is known.
	Remedy string `json:"remedy,omitempty"`
}

// Subnet is the status of one subnet of a network.
type Subnet struct {
	Pool    netip.Prefix `json:"pool"`
	Gateway string       `json:"gateway,omitempty"`
	// FollowsRouter says whether starts take a new router. It is nil unless Gateway is an IPv4 router on a LAN.
	FollowsRouter *bool `json:"followsRouter,omitempty"`
}

// Endpoint is the status of one endpoint.
type Endpoint struct {
	ID string `json:"id"`
	// Container is the container's name. Like Network.Name, it is set by `weft status`.
	Container string         `json:"container,omitempty"`
	Network   string         `json:"network"`
	Link      string         `json:"link"` // the host's end of the veth pair, or the sub-interface on a parent
	Addrs     []netip.Prefix `json:"addresses"`
	MAC       datapath.MAC   `json:"mac"`
	// State is up, left (the container stopped), or lost (another program deleted its link).
	State   string    `json:"state"`
	Gateway bool      `json:"gateway"` // Gateway is set if the endpoint has the container's default route
	Ports   []Port    `json:"ports"`
	Created time.Time `json:"created"`
	// Router is the IPv4 gateway on a LAN that the container got at its start.
	Router netip.Addr `json:"router,omitzero"`
	// Conflicts has the devices on the LAN that have an address of the container too.
	Conflicts []Conflict `json:"conflicts,omitempty"`
	// ClosedPorts has the published ports that a disconnect from another network has closed, as written after -p.
	ClosedPorts []string `json:"closedPorts,omitempty"`
	// PublishedFor is the container name under which the ports of `weft publish` are saved.
	PublishedFor string `json:"publishedFor,omitempty"`
	// BlockedPorts has the ports of `weft publish` that stay closed on this network.
	BlockedPorts []BlockedPort `json:"withheldPorts,omitempty"`
	// MTU and Routes come from the DHCP or address server, as far as weft applies them. LeftOut has the
	// settings that it does not apply, with the reasons.
	MTU     int      `json:"mtu,omitempty"`
	Routes  []Route  `json:"routes,omitempty"`
	LeftOut []string `json:"leftOut,omitempty"`
	// Groups are the policy groups to which the container belongs.
	Groups []string `json:"groups,omitempty"`
	// FormerGroups is set if the container has returned without its option group. The deny rules of these groups apply to
	// it, and their allow rules do not.
	FormerGroups []string `json:"formerGroups,omitempty"`
	// DNSAfterRestart is DNSCloses or DNSOpens if the container's default route is still that of an earlier policy.
	DNSAfterRestart string `json:"dnsAfterRestart,omitempty"`
	// OutsideClients is ClientsUnanswered or ClientsMasqueraded if the container publishes ports without a default route.
	OutsideClients string `json:"outsideClients,omitempty"`
	// AllowedAddrs are the IP addresses and subnets of the option allowed_addresses.
	AllowedAddrs []netip.Prefix `json:"allowedAddresses,omitempty"`
	// EgressGateway is set if this container is the network's egress gateway.
	EgressGateway bool `json:"wayOut,omitempty"`
	// PrivateOnly is set if the container reaches only private addresses through this network, because it is behind the
	// egress gateway of another one.
	PrivateOnly bool `json:"privateOnly,omitempty"`
	// EngineEgress is set if the container started before its network changed from egress=engine to egress=driver.
	EngineEgress bool `json:"engineEgress,omitempty"`
	// Announcement is set on a routed network: announced, drained, or waiting (to start, or to be healthy).
	Announcement string `json:"announcement,omitempty"`
	// Rates has the endpoint's options for rate limits and packet marking.
	Rates string `json:"rates,omitempty"`
	// UnrecordedFlows counts the requests beyond the policy's limit of new flows, whose replies it has dropped.
	UnrecordedFlows uint64 `json:"unrecordedFlows,omitempty"`
	// Refused counts the frames that the container sent from addresses that are not its own, or that only a router or
	// server may send, by reason: mac, address, arp, neighbor, router, dhcp, type.
	Refused map[string]uint64 `json:"refused,omitempty"`
}

// Conflict is a device on the LAN that has the address of a container.
type Conflict struct {
	Address netip.Addr   `json:"address"`
	MAC     datapath.MAC `json:"mac"`
	// Copy is set if the device is a copy of the container, on the host whose card has the MAC address Host.
	Copy bool         `json:"copy,omitempty"`
	Host datapath.MAC `json:"host,omitzero"`
	// GaveWay is set while this host keeps its container off the LAN.
	GaveWay bool `json:"gaveWay,omitempty"`
}

// Options returns the endpoint's groups and rates, as users write them, and why it is not announced.
func (e Endpoint) Options() []string {
	list := strings.Fields(e.Rates)
	if len(e.Groups) > 0 {
		list = append([]string{"group=" + strings.Join(e.Groups, ",")}, list...)
	}
	if len(e.FormerGroups) > 0 {
		list = append(list, "former_group="+strings.Join(e.FormerGroups, ","))
	}
	if e.Announcement != "" && e.Announcement != record.Announced {
		list = append(list, "route="+e.Announcement)
	}
	return list
}

// Route is a route in a container. Without Via, it is a connected route.
type Route struct {
	To  netip.Prefix `json:"to"`
	Via netip.Addr   `json:"via,omitzero"`
}

// Port is one published port. Host is empty if the port is reached at the container's own
// address.
type Port struct {
	Proto     string         `json:"proto"`
	Host      string         `json:"host,omitempty"`
	Container netip.AddrPort `json:"container"`
	// More is the number of further consecutive ports, both on the host and in the container.
	More uint16 `json:"more,omitempty"`
	// Added is set if the port comes from `weft publish`.
	Added bool `json:"added,omitempty"`
	// Waiting is set while the host does not have the address in Host.
	Waiting bool `json:"waiting,omitempty"`
}

// Drift is the result of the last repairs.
type Drift struct {
	Checked    time.Time `json:"checked"`             // the time at which the last reconciliation ended
	Error      string    `json:"error,omitempty"`     // the errors that the last reconciliation could not repair
	Repaired   []string  `json:"repaired"`            // the objects that the most recent repair changed
	RepairedAt time.Time `json:"repairedAt,omitzero"` // the time of the most recent repair
	Repairs    uint64    `json:"repairs"`             // the number of repairs since the plugin started
	// Repeating has the repairs that weft has to make again and again.
	Repeating []string `json:"repeating,omitempty"`
}

// Tenant returns the NAME of --ipam-opt tenant=NAME, or "".
func (n Network) Tenant() string { return n.Options["tenant"] }

// These are the values of Endpoint.DNSAfterRestart.
const (
	DNSCloses = "closes" // the policy closes the container's DNS queries, but the engine still forwards them
	DNSOpens  = "opens"  // the container needs a default route, and has none
)

// These are the values of Endpoint.OutsideClients. A restart of the container ends both.
const (
	ClientsUnanswered  = "unanswered"  // it has gained its clients since its start, and cannot reply
	ClientsMasqueraded = "masqueraded" // it has started under 1.4.0, and sees all clients at the gateway's address
)
