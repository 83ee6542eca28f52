package matrix

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// Network is a network with its policy and the containers that this host knows. Its JSON form is stable: fields are
// added, never renamed.
type Network struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // the network's name in the engine
	VNI  uint32 `json:"vni,omitempty"`
	// Tenant is the NAME of --ipam-opt tenant=NAME.
	Tenant string `json:"tenant,omitempty"`
	// EngineEgress is set if containers reach the host and the outside through docker_gwbridge, past the policy.
	EngineEgress bool `json:"engineEgress,omitempty"`
	// Policy is the policy's text, as [policy.Parse] reads it.
	Policy string `json:"policy"`
	// Set is when `weft policy set` last changed the policy. It is zero if the policy still comes from the network's
	// options.
	Set time.Time `json:"set,omitzero"`
	// PolicyName is the value of the option policy_name.
	PolicyName string `json:"policyName,omitempty"`
	// EgressAllow is the value of the option egress_allow. If set, it alone decides which traffic leaves the network.
	EgressAllow string `json:"egressAllow,omitempty"`
	// LocalGroups is set if groups apply only to local containers. Rules then treat containers on other hosts as
	// outside addresses.
	LocalGroups bool `json:"localGroups,omitempty"`
	// RoutedSubnets has the subnets of a network in mode routed.
	RoutedSubnets []netip.Prefix `json:"routedSubnets,omitempty"`
	// OnLink has the host's public on-link IPv6 prefixes, if the policy tells lan from internet.
	OnLink []netip.Prefix `json:"onLink,omitempty"`
	// EgressGateway is the value of the option egress if traffic leaves through an egress gateway container. Such a
	// network has no policy.
	EgressGateway string   `json:"wayOut,omitempty"`
	Members       []Member `json:"members"`
	// HostAddrs has this host's addresses, if a command has asked for them.
	HostAddrs []netip.Addr `json:"hostAddresses,omitempty"`
	// Twins has the IDs of the overlapping networks, which use the same addresses on other Ethernet segments.
	Twins []string `json:"twins,omitempty"`
	// OtherPolicies has the policies that other hosts of an overlay apply in place of Policy.
	OtherPolicies []OtherPolicy `json:"otherPolicies,omitempty"`
}

// Member is a container of a network, or the host itself.
type Member struct {
	Endpoint string       `json:"endpoint,omitempty"` // the endpoint ID; set only for local containers
	Names    []string     `json:"names,omitempty"`
	Groups   []string     `json:"groups,omitempty"`
	Addrs    []netip.Addr `json:"addresses"`
	Host     string       `json:"host,omitempty"` // the host that runs the container; "" for this host
	IsHost   bool         `json:"isHost,omitempty"`
	// EngineEgress is set for a local container that started before its network changed to egress=driver.
	EngineEgress bool `json:"engineEgress,omitempty"`
	// Unreachable is set on an overlay while this host has no contact with Host.
	Unreachable bool `json:"unreachable,omitempty"`
}

// Cell is the traffic that one party may send to another: "all", "none", a list of ports, or "egress_allow" or
// "egress=engine" if that option decides.
type Cell struct {
	From string `json:"from"`
	To   string `json:"to"`
	May  string `json:"may"`
}

// party is a row or a column of the matrix.
type party struct {
	name string
	policy.Party
}

// noGroup stands for the containers without a group.
const noGroup = "(no group)"

// Matrix returns a cell for each pair of parties: the groups that containers or rules have, this host, and the
// addresses outside the network. There are no cells between two outside parties.
func (n Network) Matrix() ([]Cell, error) {
	if n.EgressGateway != "" {
		return nil, n.errEgressGateway()
	}
	p, err := policy.Parse(n.Policy)
	if err != nil {
		return nil, fmt.Errorf("the policy of the network: %w", err)
	}
	p = p.WithOnLink(n.OnLink)
	var cells []Cell
	all := n.parties(p)
	for _, from := range all {
		for _, to := range all {
			switch {
			case n.EgressAllow != "" && from.Member && !to.Member:
				cells = append(cells, Cell{from.name, to.name, "egress_allow"})
			case n.bypassed(from.Party, to.Party, func(m Member) bool { return m.hasGroupsOf(from.Party, to.Party) }):
				cells = append(cells, Cell{from.name, to.name, "egress=engine"})
			case from.Member || to.Member:
				cells = append(cells, Cell{from.name, to.name, allowedTraffic(p, from.Party, to.Party)})
			}
		}
	}
	return cells, nil
}

// errEgressGateway returns the error for a query about traffic that routes and the egress gateway control, instead of a
// policy.
func (n Network) errEgressGateway() error {
	return fmt.Errorf("network %s: has no policy, because with egress=%s the host and the LAN are closed and that container decides the rest; "+
		"use weft explain FROM TO", n.Title(), n.EgressGateway)
}

// parties returns the rows of the matrix: each group, each combination of groups that a container has, and then the
// parties outside the network.
func (n Network) parties(p policy.Policy) []party {
	sets := p.Groups()
	for _, m := range n.Members {
		if !m.IsHost {
			sets = append(sets, strings.Join(m.Groups, ","))
		}
	}
	slices.Sort(sets)
	var all []party
	for _, s := range slices.Compact(sets) {
		x := party{cmp.Or(s, noGroup), policy.Party{Member: true}}
		if s != "" {
			x.Groups = strings.Split(s, ",")
		}
		all = append(all, x)
	}
	all = append(all,
		party{"host", policy.Party{Host: true}},
		party{"lan", policy.Party{Addr: sampleAddr(p, true)}},
		party{"internet", policy.Party{Addr: sampleAddr(p, false)}},
	)
	subnets := slices.Concat(p.Subnets(), n.OnLink)
	slices.SortFunc(subnets, netip.Prefix.Compare)
	for _, s := range slices.Compact(subnets) {
		all = append(all, party{s.String(), policy.Party{Addr: s.Addr()}})
	}
	return all
}

// Empty returns the groups that rules name and no container has. They may be misspelled.
func (n Network) Empty() ([]string, error) {
	p, err := policy.Parse(n.Policy)
	return slices.DeleteFunc(p.Groups(), func(g string) bool {
		return slices.ContainsFunc(n.Members, func(m Member) bool { return slices.Contains(m.Groups, g) })
	}), err
}

// sampleAddr returns a private or a public address that is in no subnet that rules name, if there is one.
func sampleAddr(p policy.Policy, private bool) netip.Addr {
	first, named := netip.MustParseAddr("8.8.8.8"), p.Subnets()
	list := []string{"8.8.8.8", "1.1.1.1", "9.9.9.9", "2620:fe::fe"}
	if private {
		first, list = netip.MustParseAddr("192.168.1.1"), []string{"192.168.1.1", "10.0.0.1", "172.16.0.1", "fd00::1"}
	}
	for _, s := range list {
		a := netip.MustParseAddr(s)
		if !slices.ContainsFunc(named, func(n netip.Prefix) bool { return n.Contains(a) }) {
			return a
		}
	}
	return first
}

// protocols has the protocols that rules can name. otherProto stands for all others.
var protocols = []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP, policy.ICMP}

const otherProto datapath.Proto = 47 // IP protocol 47 is GRE

// allowedTraffic returns the traffic that one party may send to another, in the syntax of the rules.
func allowedTraffic(p policy.Policy, from, to policy.Party) string {
	p = between(p, from, to)
	rest := p.Decide(from, to, otherProto, 0).Allowed
	var but []string // the ports whose verdict differs from that of other traffic
	for _, proto := range protocols {
		if ports, ok := differing(p, from, to, proto, rest); ok {
			but = append(but, strings.TrimSpace(policy.ProtocolName(proto)+" "+ports))
		}
	}
	text := strings.Join(but, " ")
	switch {
	case rest && text == "":
		return "all"
	case rest:
		return "all but " + text
	}
	return cmp.Or(text, "none")
}

// between returns a policy with only the rules that cover two parties.
func between(p policy.Policy, from, to policy.Party) policy.Policy {
	p.Egress = p.Leaving() // the effective egress depends on all rules, so compute it before filtering the rules
	p.Allow, p.Deny = rulesCovering(p, p.Allow, from, to), rulesCovering(p, p.Deny, from, to)
	return p
}

// rulesCovering returns those of a policy's rules that cover both parties.
func rulesCovering(p policy.Policy, rules []policy.Rule, from, to policy.Party) (list []policy.Rule) {
	p.Closed, p.Egress, p.Allow = false, policy.EgressAny, nil
	for _, r := range rules {
		p.Deny = []policy.Rule{{From: r.From, To: r.To}}
		if !p.Decide(from, to, otherProto, 0).Allowed {
			list = append(list, r)
		}
	}
	return list
}

// differing returns the ports whose verdict differs from the argument rest, and whether there are any. The result ""
// stands for all ports.
func differing(p policy.Policy, from, to policy.Party, proto datapath.Proto, rest bool) (ports string, ok bool) {
	cuts := []int{0, 1 << 16}
	for _, r := range slices.Concat(p.Allow, p.Deny) {
		for _, x := range r.Ports {
			if x.Proto == proto {
				cuts = append(cuts, int(x.First), int(x.Last)+1)
			}
		}
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	var parts []string
	for i := 0; i < len(cuts)-1; i++ {
		first := cuts[i]
		if p.Decide(from, to, proto, uint16(first)).Allowed == rest {
			continue
		}
		for i+2 < len(cuts) && p.Decide(from, to, proto, uint16(cuts[i+1])).Allowed != rest {
			i++
		}
		switch last := cuts[i+1] - 1; {
		case first == 0 && last == 1<<16-1:
			return "", true
		case last == first:
			parts = append(parts, fmt.Sprint(first))
		default:
			parts = append(parts, fmt.Sprintf("%d-%d", max(first, 1), last))
		}
	}
	return strings.Join(parts, ","), len(parts) > 0
}

// maxColumns is how many parties a table has side by side.
const maxColumns = 10

// Rows returns the cells as a table, with a row for each sender and a column for each receiver. With many parties, it
// returns a row for each cell instead, and omits the cells that are "none".
func Rows(cells []Cell) [][]string {
	var names []string
	for _, c := range cells {
		if !slices.Contains(names, c.From) {
			names = append(names, c.From)
		}
	}
	if len(names) > maxColumns {
		rows := [][]string{{"FROM", "TO", "MAY SEND"}}
		for _, c := range cells {
			if c.May != "none" {
				rows = append(rows, []string{c.From, c.To, c.May})
			}
		}
		return rows
	}
	at := map[[2]string]string{}
	for _, c := range cells {
		at[[2]string{c.From, c.To}] = c.May
	}
	rows := [][]string{append([]string{"FROM / TO"}, names...)}
	for _, from := range names {
		row := []string{from}
		for _, to := range names {
			row = append(row, cmp.Or(at[[2]string{from, to}], "-")) // "-" marks traffic that does not pass through the network
		}
		rows = append(rows, row)
	}
	return rows
}
