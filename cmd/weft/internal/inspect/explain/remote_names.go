package explain

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// remoteReceivers returns the containers of other hosts that have the receiver's name, on the first of the sender's
// networks that has any. As in weft's DNS, those of unreachable hosts count only if there are no others.
func (src Sources) remoteReceivers(q Question) []matrix.Member {
	if !q.hasName() {
		return nil
	}
	sender, _, _ := resolveSide(src.Engine, q.From) // Collect reports a wrong sender
	var reachable, unreachable []matrix.Member
	for _, n := range src.Policies {
		at := slices.IndexFunc(sender.Endpoints, func(e engine.Endpoint) bool { return e.Network == n.ID })
		if at < 0 || n.VNI == 0 {
			continue
		}
		for _, m := range n.Members {
			switch {
			case len(m.Addrs) == 0 || !advertisesName(m, dnsName(q.To)):
			case !inSubnets(src.networksOf(sender.Endpoints[at:at+1]), m.Addrs): // Another host must not direct probes out of the network.
			case m.Unreachable && hasSuccessor(n, m):
			case m.Unreachable:
				unreachable = append(unreachable, m)
			default:
				reachable = append(reachable, m)
			}
		}
		if len(reachable) > 0 {
			return reachable
		}
	}
	return unreachable
}

// inSubnets reports whether each address is in a subnet of one of the networks.
func inSubnets(networks []status.Network, addrs []netip.Addr) bool {
	var subnets []status.Subnet
	for _, n := range networks {
		subnets = append(subnets, n.Subnets...)
	}
	for _, a := range addrs {
		if !slices.ContainsFunc(subnets, func(s status.Subnet) bool { return s.Pool.Contains(a) }) {
			return false
		}
	}
	return true
}

// hasSuccessor reports whether a container of a reachable host has the address that an unreachable one last had.
func hasSuccessor(n matrix.Network, lost matrix.Member) bool {
	return slices.ContainsFunc(n.Members, func(m matrix.Member) bool { return !m.Unreachable && slices.Contains(m.Addrs, lost.Addrs[0]) })
}

// advertisesName reports whether a container has a name, which may be NAME.HOST.
func advertisesName(m matrix.Member, name string) bool {
	unqualified := strings.TrimSuffix(name, "."+strings.ToLower(m.Host))
	return slices.Contains(m.Names, name) || slices.Contains(m.Names, unqualified)
}

// remoteAddress returns the address of the receiver if it runs only on other hosts, or else the zero Addr.
func (src Sources) remoteAddress(q Question) netip.Addr {
	list := src.remoteReceivers(q)
	if len(list) == 0 || src.runsHere(q.To) {
		return netip.Addr{}
	}
	addrs := list[0].Addrs
	preferred := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.Is6() == q.IPv6 })
	return addrs[max(preferred, 0)]
}

// withRemoteSender replaces the name of a sender with its address, if it is a container of another host on one of the
// receiver's networks.
func (src Sources) withRemoteSender(q Question) Question {
	if _, _, err := resolveSide(src.Engine, q.From); !errors.Is(err, errNoContainer) {
		return q
	}
	if a := src.remoteAddress(Question{From: q.To, To: q.From, IPv6: q.IPv6}); a.IsValid() {
		q.From = a.WithZone("").String()
	}
	return q
}

// runsHere reports whether a container of this host has a name, and has not stopped.
func (src Sources) runsHere(name string) bool {
	return slices.ContainsFunc(src.Engine.Containers, func(c engine.Container) bool {
		return (c.Name == name || c.Service == name) && (c.State.Status == "running" || c.State.Status == "paused")
	})
}

// duplicateNameNote names the hosts if several containers have the receiver's name, or returns "".
func (src Sources) duplicateNameNote(q Question) string {
	var places []string
	effect := "connections can go to any of them"
	if src.runsHere(q.To) {
		places = append(places, "on this host")
		effect = "each host prefers its own"
	}
	for _, m := range src.remoteReceivers(q) {
		if !m.Unreachable {
			places = append(places, fmt.Sprintf("on %s (%s)", terminal.Word(m.Host), m.Addrs[0].WithZone("")))
		}
	}
	if len(places) < 2 {
		return ""
	}
	return fmt.Sprintf("%s runs %s, and %s; if that is not meant, stop all but one", q.To, strings.Join(places, " and "), effect)
}

// aliasHint returns clauses that say why weft's DNS lacks a container's name, or "" if it serves no names of other hosts.
func (l *lookup) aliasHint() string {
	if l.advertised || !slices.ContainsFunc(l.networks, status.Network.SharesNames) {
		return ""
	}
	hint := fmt.Sprintf("; no host runs a container that is known as %s; `weft cluster ps` lists those that run", l.name)
	const grant = ", run weft install --docker-socket, " + remedy.SocketRisk
	if endsInNetwork(dnsName(l.name), l.sender.Endpoints) {
		return hint + "; NAME.NETWORK needs Docker's socket; on each host" + grant
	}
	if strings.Contains(l.name, ".") { // It is more likely a site.
		return ""
	}
	if hosts := l.hostsWithoutAliases(); len(hosts) > 0 {
		return hint + "; aliases and Compose's service names need Docker's socket, and some hosts show none; on " + strings.Join(hosts, " and ") + grant
	}
	return hint
}

// hostsWithoutAliases returns the other hosts that run containers on the sender's networks, and advertise no alias.
func (l *lookup) hostsWithoutAliases() (hosts []string) {
	hasAliases := map[string]bool{}
	for _, n := range l.networks {
		for _, m := range l.facts.policyOf(n).Members {
			if n.SharesNames() && m.Host != "" && !m.IsHost {
				hasAliases[m.Host] = hasAliases[m.Host] || m.AdvertisesAliases()
			}
		}
	}
	for _, host := range slices.Sorted(maps.Keys(hasAliases)) {
		if !hasAliases[host] {
			hosts = append(hosts, terminal.Word(host))
		}
	}
	return hosts
}

// overlayHint returns a clause about the sender's first overlay network without weft's DNS, or "" if it has none.
func (l *lookup) overlayHint(src Sources) string {
	for _, n := range l.networks {
		if n.Mode == record.ModeOverlay && n.Options["dns"] != "true" {
			return "; for the names of other hosts' containers, on each host: " + netchange.AdviceFor(src.Engine, n, "-o dns=true")
		}
	}
	return ""
}
