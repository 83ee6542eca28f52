package rulediff

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/record"
)

// withDockersRules returns the firewall with Docker's rules for a network. For what runs, those are the rules that the
// host has, whatever has become of them. Others stand in for those of a network or a port that Docker lacks.
func (f *Firewall) withDockersRules(fam family, n Network) *ruleset {
	rs := f.newRuleset(fam, n.Docker.Name)
	n.Ports = slices.DeleteFunc(slices.Clone(n.Ports), func(p Port) bool { return p.Open })
	rs.network = n
	for name, lines := range map[string][]string{"nat": dockersNATRules(fam, n), "filter": dockersFilterRules(fam, n)} {
		t := f.dockersTable(fam, name)
		switch {
		case len(lines) == 0:
			continue
		case t == nil && n.runs() && name == "filter":
			f.admitPortsInNftables(rs, fam)
			continue
		case t == nil:
			t = f.separateTable(fam, name)
			rs.add(t)
		}
		f.insertDockersRules(rs, t, lines)
	}
	return rs
}

// admitPortsInNftables adds rules for the ports of stopped containers to the table of Docker's nftables backend.
func (f *Firewall) admitPortsInNftables(rs *ruleset, fam family) {
	for _, t := range f.tables {
		c := t.chain("filter-forward-in__" + rs.bridge)
		if c == nil || t.family != fam {
			continue
		}
		for _, p := range rs.network.Ports {
			r := &rule{chain: c, owner: docker}
			nftTable{table: t}.parseRule(r, nftWords(fmt.Sprintf("%s daddr %s %s dport %d accept", fam, p.Container.Addr(), p.Protocol, p.Container.Port())))
			rs.replaced[c] = append([]*rule{r}, rs.rulesOf(c)...)
		}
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
	if n.runs() || !n.Docker.masquerades(fam) {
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

func dockersFilterRules(fam family, n Network) (lines []string) {
	bridge := n.Docker.Name
	for _, p := range n.Ports {
		lines = append(lines, fmt.Sprintf("-A DOCKER -d %s -o %s -p %s --dport %d -j ACCEPT", p.Container.Addr(), bridge, p.Protocol, p.Container.Port()))
	}
	if n.runs() {
		return lines
	}
	lines = slices.Insert(lines, 0,
		"-A DOCKER-CT -o "+bridge+" -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
		"-A DOCKER-BRIDGE -o "+bridge+" -j DOCKER",
		"-A DOCKER-FORWARD -i "+bridge+" -j ACCEPT")
	if n.Docker.gatewayMode(fam) == record.GatewayUnprotected {
		return append(lines, "-A DOCKER -o "+bridge+" -j ACCEPT")
	}
	return append(lines, "-A DOCKER -o "+bridge+" -j DROP")
}

// separateTable stands for the table of Docker's nftables backend, which has the same priorities as those of iptables.
func (f *Firewall) separateTable(fam family, name string) *table {
	t := &table{program: "iptables", family: fam, name: name, created: f.created[string(fam)+" "+hostrules.DockersTable]}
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
	namesNetwork := func(c condition) bool {
		inSubnet := len(c.addresses) > 0 && n.contains(c.addresses[0].From())
		return inSubnet || c.field.isLink() && c.hasLink(n.Docker.Name)
	}
	return r.owner == docker && (n.contains(r.to.Addr()) || slices.ContainsFunc(r.conditions, namesNetwork))
}

// placesOfDockersRules says for each address of a container, with a port or with 0, which chains have a rule of Docker's
// for it, and below how many others. That tells apart the ports whose rules somebody has deleted or overtaken.
func (f *Firewall) placesOfDockersRules() map[netip.AddrPort]string {
	places := map[netip.AddrPort]string{}
	for _, t := range f.tables {
		for _, c := range t.chains {
			others := 0
			for _, r := range c.rules {
				if r.owner != docker {
					others++
				} else if key, protocol := r.containerAndPort(); key.IsValid() {
					places[key] += fmt.Sprintln(t.name, c.name, others, protocol)
				}
			}
		}
	}
	return places
}

// containerAndPort returns the container that a rule of Docker's is for, with the port that it matches.
func (r *rule) containerAndPort() (key netip.AddrPort, protocols []string) {
	addr, port := r.to.Addr(), uint16(0)
	for _, c := range r.conditions {
		switch {
		case c.field == dstAddr && !addr.IsValid() && len(c.addresses) > 0:
			addr = c.addresses[0].From()
		case c.field == dstPort:
			port = uint16(c.numbers[0].first)
		case c.field == protocol:
			protocols = c.words
		}
	}
	return netip.AddrPortFrom(addr, port), protocols
}
