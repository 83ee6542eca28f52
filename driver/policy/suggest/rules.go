package suggest

import (
	"maps"
	"math"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// rulesFor returns one rule for each pair of sides, with the ports of its connections. The rule has no ports if a
// connection has a protocol that rules cannot name.
func (n naming) rulesFor(list []seen) (rules []policy.Rule) {
	sides := map[string]policy.Rule{}
	bySides := map[string][]seen{}
	for _, c := range list {
		if c.toPortZero() {
			continue
		}
		r := policy.Rule{From: n.peers(c.From, c.list), To: n.peers(c.To, c.list)}
		key := r.String()
		sides[key] = r
		bySides[key] = append(bySides[key], c)
	}
	for _, key := range slices.Sorted(maps.Keys(sides)) {
		r := sides[key]
		if !slices.ContainsFunc(bySides[key], seen.hasOtherProtocol) {
			r.Ports = usedPorts(bySides[key])
		}
		rules = append(rules, r)
	}
	return rules
}

// hasOtherProtocol reports whether no rule can name a connection's protocol, such as GRE.
func (c seen) hasOtherProtocol() bool {
	return c.proto() != policy.ICMP && !slices.Contains(portProtocols, c.proto())
}

func (c seen) isPing() bool { return c.proto() == policy.ICMP }

func wholeProtocol(proto datapath.Proto) policy.Ports {
	return policy.Ports{Proto: proto, Last: math.MaxUint16}
}

// usedPorts returns the ports of connections.
func usedPorts(list []seen) (ports []policy.Ports) {
	for _, proto := range portProtocols {
		ports = append(ports, portRanges(list, proto)...)
	}
	if slices.ContainsFunc(list, seen.isPing) {
		ports = append(ports, wholeProtocol(policy.ICMP))
	}
	return ports
}

// unusedPorts returns all that rules can name, except the ports of connections.
func unusedPorts(list []seen) (ports []policy.Ports) {
	var whole []policy.Ports // They come last, because "udp tcp 80" would be ambiguous.
	for _, proto := range portProtocols {
		used := portRanges(list, proto)
		if len(used) == 0 {
			whole = append(whole, wholeProtocol(proto))
			continue
		}
		next := 1
		for _, r := range used {
			if int(r.First) > next {
				ports = append(ports, policy.Ports{Proto: proto, First: uint16(next), Last: r.First - 1})
			}
			next = int(r.Last) + 1
		}
		if next <= math.MaxUint16 {
			ports = append(ports, policy.Ports{Proto: proto, First: uint16(next), Last: math.MaxUint16})
		}
	}
	if !slices.ContainsFunc(list, seen.isPing) {
		whole = append(whole, wholeProtocol(policy.ICMP))
	}
	return append(ports, whole...)
}

// portRanges returns the ports of the connections with one protocol, sorted, with adjacent ones as a range.
func portRanges(list []seen, proto datapath.Proto) (ranges []policy.Ports) {
	used := map[uint16]bool{}
	for _, c := range list {
		if c.proto() == proto {
			used[c.Port] = true
		}
	}
	for _, port := range slices.Sorted(maps.Keys(used)) {
		if last := len(ranges) - 1; last >= 0 && ranges[last].Last == port-1 {
			ranges[last].Last = port
		} else {
			ranges = append(ranges, policy.Ports{Proto: proto, First: port, Last: port})
		}
	}
	return ranges
}
