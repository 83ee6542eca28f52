package matrix

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/datapath"
)

// Question is a query whether From may open a connection to To. Both are a container's name or ID, a group, an address,
// or one of host, lan and internet.
type Question struct {
	From, To string
	Proto    datapath.Proto // the protocol, which is ICMP if the user names none
	Port     uint16         // the destination port
}

// Answer is the verdict of the networks' policies. Its JSON form is stable: fields are added, never renamed.
type Answer struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Network string `json:"network"` // the network whose policy decides
	Allowed bool   `json:"allowed"`
	By      string `json:"by"` // the rule or the option that decides
	// Notes say what else the user should know of the paths.
	Notes []string `json:"notes,omitempty"`
}

// ParsePorts parses the last arguments of a query: nothing, or a protocol and perhaps a port, such as "tcp 80".
func ParsePorts(words []string) (proto datapath.Proto, port uint16, err error) {
	if len(words) == 0 {
		return policy.ICMP, 0, nil
	}
	for _, p := range protocols {
		if policy.ProtocolName(p) == strings.ToLower(words[0]) {
			proto = p
		}
	}
	switch {
	case proto == 0:
		return 0, 0, fmt.Errorf("%s: not a protocol; choose from tcp, udp, sctp, icmp", words[0])
	case proto == policy.ICMP && len(words) == 1:
		return proto, 0, nil
	case proto == policy.ICMP || len(words) != 2:
		return 0, 0, fmt.Errorf("%s: write a protocol and a port, as tcp 80, or icmp", strings.Join(words, " "))
	}
	n, err := strconv.ParseUint(words[1], 10, 16)
	if err != nil || n == 0 {
		return 0, 0, fmt.Errorf("port %s: write a number from 1 to 65535", words[1])
	}
	return proto, uint16(n), nil
}

// side has the ends of a query as one network sees them.
type side struct {
	network  Network
	from, to policy.Party
}

// Ask evaluates a query against the policies of networks. If both ends are on one network, that network decides.
// Otherwise the packet crosses two networks, and both must allow it.
func Ask(list []Network, q Question) (Answer, error) {
	a := Answer{From: q.From, To: q.To}
	var together, apart []side
	for _, n := range list {
		from, isFrom := n.resolve(list, q.From)
		to, isTo := n.resolve(list, q.To)
		switch {
		case !isFrom || !isTo:
		case from.Member && to.Member:
			together = append(together, side{n, from, to})
		case from.Member || to.Member:
			apart = append(apart, side{n, from, to})
		}
	}
	if len(together) == 0 {
		together = apart
	}
	if len(together) == 0 {
		return a, unknownPeerError(list, q)
	}
	switch across, err := acrossOverlappingNetworks(together, q); {
	case err != nil:
		return a, err
	case across:
		a.Network, a.By = together[0].network.Title(), "the isolation of networks whose subnets overlap"
		return a, nil
	}
	for _, s := range together {
		if s.network.EgressGateway != "" && s.from.Member != s.to.Member {
			return a, s.network.errEgressGateway()
		}
		d, p, err := s.decideOnHosts(q)
		if err != nil {
			return a, err
		}
		if s.network.EgressAllow != "" && s.from.Member && !s.to.Member {
			if d, err = s.network.egressAllowVerdict(s.from, s.to, q); err != nil {
				return a, err
			}
		}
		if !d.Allowed {
			d.By += s.exceptions(p, q)
		}
		if s.bypassed(q) {
			d = engineEgressVerdict(s, together, q)
		}
		a.Network, a.Allowed, a.By = s.network.Title(), d.Allowed, d.By
		if !a.Allowed {
			return a, nil
		}
	}
	return a, nil
}

// egressAllowVerdict returns the verdict of egress_allow for an address. It cannot decide for listed host names,
// because the verdict then depends on the name that the program requests.
func (n Network) egressAllowVerdict(from, to policy.Party, q Question) (policy.Decision, error) {
	list, err := allowlist.Parse(n.EgressAllow)
	if err != nil {
		return policy.Decision{}, fmt.Errorf("egress_allow of network %s: %w", n.Title(), err)
	}
	list = list.For(from.Groups)
	a, port := to.Addr, uint16(0)
	if to.Host {
		a, _ = netip.ParseAddr(q.To) // the word "host" yields the zero Addr, which matches no listed address
	}
	if q.Proto == datapath.TCP {
		port = q.Port
	}
	if list.Reaches(a, port, to.Host) {
		return policy.Decision{Allowed: true, By: "egress_allow"}, nil
	}
	if port != 0 && !to.Host && list.NamesAt(port) {
		return policy.Decision{By: "egress_allow, unless the program asks for a name that it lists"}, nil
	}
	return policy.Decision{By: "egress_allow"}, nil
}

// resolve maps a word to a party of the network. A container of another network counts as an outside address.
func (n Network) resolve(list []Network, word string) (p policy.Party, ok bool) {
	if p, ok = n.find(word); ok {
		return p, true
	}
	for _, o := range list {
		for _, m := range o.Members {
			if o.ID != n.ID && m.Matches(word) && len(m.Addrs) > 0 {
				return policy.Party{Addr: m.Addrs[0]}, true
			}
		}
	}
	return p, false
}

// Matches reports whether a word is the container's name, address or the start of its ID.
func (m Member) Matches(word string) bool {
	a, err := netip.ParseAddr(word)
	isID := m.Endpoint != "" && len(word) >= 4 && strings.HasPrefix(m.Endpoint, word)
	return slices.Contains(m.Names, word) || isID || err == nil && slices.Contains(m.Addrs, a)
}

// AdvertisesAliases reports whether a container of another host has further names. Its host then has Docker's socket.
func (m Member) AdvertisesAliases() bool { return m.Host != "" && len(m.Names) > 1 }

// IsIn reports whether a word is one of the container's groups.
func (m Member) IsIn(word string) bool { return slices.Contains(m.Groups, strings.ToLower(word)) }

// Outside returns the party for a word that stands for this host or for addresses outside all networks.
func Outside(list []Network, word string) (p policy.Party, isOutside bool) {
	for _, n := range list {
		found, known := n.find(word)
		if found.Member {
			return p, false
		}
		if known && (!isOutside || found.Host) {
			p, isOutside = found, true
		}
	}
	return p, isOutside
}

// Is reports whether a word is the network's name or the start of its ID.
func (n Network) Is(word string) bool { return n.Name == word || strings.HasPrefix(n.ID, word) }

// Title returns the network's name, or the start of its ID.
func (n Network) Title() string {
	if n.Name != "" {
		return n.Name
	}
	return n.ID[:min(len(n.ID), 12)]
}

// unknownPeerError returns an error that names the source or destination of the query that no network knows.
func unknownPeerError(list []Network, q Question) error {
	for _, word := range []string{q.From, q.To} {
		if !slices.ContainsFunc(list, func(n Network) bool { _, ok := n.find(word); return ok }) {
			return fmt.Errorf("%s: not a container, group or address of any network on this host; see weft policy show NETWORK", word)
		}
	}
	return errors.New("neither is a container or a group of a network; name one, or a group of its policy")
}

// find resolves a word to a party of the network. A container wins over a group with the same name.
func (n Network) find(word string) (p policy.Party, ok bool) {
	for _, m := range n.Members {
		if m.Matches(word) {
			return policy.Party{Member: !m.IsHost, Groups: m.Groups, Host: m.IsHost}, true
		}
	}
	a, err := netip.ParseAddr(word)
	pol, _ := policy.Parse(n.Policy) // Ask reports a policy that does not parse
	switch group := strings.ToLower(word); {
	case word == "host", slices.Contains(n.HostAddrs, a):
		return policy.Party{Host: true}, true
	case err == nil:
		return policy.Party{Addr: a}, true
	case word == "lan", word == "internet":
		return policy.Party{Addr: sampleAddr(pol, word == "lan")}, true
	case slices.Contains(pol.Groups(), group), slices.ContainsFunc(n.Members, func(m Member) bool { return m.IsIn(group) }):
		return policy.Party{Member: true, Groups: []string{group}}, true
	}
	return p, false
}
