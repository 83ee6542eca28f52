package rulediff

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
)

// withDockersRules returns the firewall with the rules that Docker writes for a network. Those of a running network
// are there already, and decide first. The others stand in for those of a network or container that Docker lacks.
func (f *Firewall) withDockersRules(fam family, n Network) *ruleset {
	rs := f.newRuleset(fam, n.Docker.Name)
	f.removeDirectAccessRules(rs, fam)
	for name, lines := range map[string][]string{"nat": dockersNATRules(fam, n), "filter": dockersFilterRules(fam, n)} {
		t := f.dockersTable(fam, name)
		if t == nil {
			t = f.separateTable(fam, name)
			rs.add(t)
		}
		f.insertDockersRules(rs, t, lines)
	}
	return rs
}

// removeDirectAccessRules leaves out Docker's rules in the table raw. They drop replies to connections without NAT, which
// docs/parity.md lists, and would hide the other differences of those.
func (f *Firewall) removeDirectAccessRules(rs *ruleset, fam family) {
	for _, t := range f.iptablesTables(fam, "raw") {
		rs.remove(t, func(r *rule) bool { return r.owner == docker })
	}
}

func dockersNATRules(fam family, n Network) (lines []string) {
	bridge := n.Docker.Name
	for _, p := range n.Ports {
		if p.isRouted() {
			continue
		}
		address := ""
		if !p.onAllAddresses() {
			address = "-d " + p.Host.Addr().String()
		}
		lines = append(lines, fmt.Sprintf("-A DOCKER %s ! -i %s -p %s --dport %d -j DNAT --to-destination %s", address, bridge, p.Protocol, p.Host.Port(), p.Container))
	}
	if !n.Docker.masquerades(fam) {
		return lines
	}
	target := "MASQUERADE"
	if source := n.Docker.Options[sourceOption(fam)]; source != "" {
		target = "SNAT --to-source " + source
	}
	for _, subnet := range n.Subnets {
		lines = append(lines, fmt.Sprintf("-A POSTROUTING -s %s ! -o %s -j %s", subnet, bridge, target))
	}
	return lines
}

func dockersFilterRules(fam family, n Network) []string {
	bridge := n.Docker.Name
	lines := []string{
		"-A DOCKER-CT -o " + bridge + " -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
		"-A DOCKER-BRIDGE -o " + bridge + " -j DOCKER",
		"-A DOCKER-FORWARD -i " + bridge + " -j ACCEPT",
	}
	for _, p := range n.Ports {
		lines = append(lines, fmt.Sprintf("-A DOCKER -d %s -o %s -p %s --dport %d -j ACCEPT", p.Container.Addr(), bridge, p.Protocol, p.Container.Port()))
	}
	if n.Docker.gatewayMode(fam) == record.GatewayUnprotected {
		return append(lines, "-A DOCKER -o "+bridge+" -j ACCEPT")
	}
	return append(lines, "-A DOCKER -o "+bridge+" -j DROP")
}

// separateTable stands for the table of Docker's nftables backend, which has the same priorities as those of iptables.
func (f *Firewall) separateTable(fam family, name string) *table {
	t := &table{program: "iptables", family: fam, name: name, created: f.created[string(fam)+" docker-bridges"]}
	t.declareChain("DOCKER", "-")
	if name == "filter" {
		t.declareChain("FORWARD", "ACCEPT")
		return t
	}
	t.declareChain("PREROUTING", "ACCEPT")
	t.declareChain("POSTROUTING", "ACCEPT")
	toPorts := f.iptablesRule(t, "-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER")
	toPorts.chain.rules = []*rule{toPorts}
	return t
}

// insertDockersRules adds rules to a table. Before Docker 28, FORWARD has those of the chains that it lacks.
func (f *Firewall) insertDockersRules(rs *ruleset, t *table, lines []string) {
	added := map[*chain][]*rule{}
	for _, line := range lines {
		if name := strings.Fields(line)[1]; t.chain(name) == nil && t.name == "filter" {
			line = strings.Replace(line, name, "FORWARD", 1)
		}
		r := f.iptablesRule(t, line)
		r.owner = docker
		added[r.chain] = append(added[r.chain], r)
	}
	for c, rules := range added {
		present := rs.rulesOf(c)
		rs.replaced[c] = slices.Insert(slices.Clone(present), dockersPlace(present, rs.bridge, c.name == "FORWARD"), rules...)
	}
}

// dockersPlace returns where a chain gets rules for a bridge: before Docker's last rule for that bridge, or else for any.
// So the administrator's rules above those of docker0 count as above those of every network. In FORWARD, where other
// programs insert their rules too, a bridge without rules comes first, as a new one does.
func dockersPlace(rules []*rule, bridge string, inForward bool) int {
	place := len(rules)
	for i, r := range slices.Backward(rules) {
		switch {
		case r.owner != docker:
		case slices.Contains(strings.Fields(r.line), bridge):
			return i
		case place < len(rules) && !inForward:
		case len(r.conditions) == 0 && r.verdict == jump: // Such jumps, as to DOCKER-USER, precede the rules for bridges.
			return min(place, i+1)
		default:
			place = i
		}
	}
	return place
}

// isDockersRuleFor reports whether a rule leaves with a network of Docker's.
func isDockersRuleFor(n Network, r *rule) bool {
	if r.owner != docker {
		return false
	}
	namesNetwork := func(word string) bool { return word == n.Docker.Name || n.contains(hostrules.ParsePrefix(word).Addr()) }
	return n.contains(r.to.Addr()) || slices.ContainsFunc(strings.Fields(r.line), namesNetwork)
}
