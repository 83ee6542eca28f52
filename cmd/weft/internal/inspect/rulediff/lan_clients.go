package rulediff

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// hostSubInterfaces matches the host's links to LAN containers in a rule of iptables.
const hostSubInterfaces = datapath.HostSubInterfacePrefix + "+"

// LANClient is a machine that routes through the host to a LAN container, such as the client of a VPN.
type LANClient struct {
	Link      string       // where its packets arrive
	Subnet    netip.Prefix // the host's address on that link
	Container netip.Addr
	Parent    string // the host's card on the container's LAN
}

// LANClients returns a VPN client or virtual machine for each link and IP family by which a network's host access can
// be used.
func LANClients(links []hostinfo.Link, n status.Network) (clients []LANClient) {
	if n.Options["host_access"] != "true" {
		return nil
	}
	for _, l := range hostinfo.GuestLinks(links) {
		for _, subnet := range n.Subnets {
			for _, own := range l.Addrs {
				if l.Name == n.Link || own.Addr().Is4() != subnet.Pool.Addr().Is4() || own.Addr().IsLinkLocalUnicast() {
					continue
				}
				clients = append(clients, LANClient{Link: l.Name, Subnet: own, Container: subnet.Pool.Addr().Next(), Parent: n.Link})
			}
		}
	}
	return clients
}

// Admission says what a [LANClient] needs to pass the policy DROP of FORWARD.
type Admission struct {
	// ToLAN is set if rules admit the client to the LAN's devices by the name of the parent.
	ToLAN bool
	// Commands add copies of these rules for LAN containers. Without ToLAN, one command admits all clients on the link.
	Commands []string
}

// Admit returns the rules that a client needs. It returns none if a rule accepts or drops the client already.
func (f *Firewall) Admit(c LANClient) Admission {
	p := c.packet()
	policy := f.droppingPolicy(p)
	if policy == nil {
		return Admission{}
	}
	t := policy.chain.table
	rules := c.rulesForParent(t.chain("FORWARD"), p, deepestJump)
	if len(rules) == 0 {
		command := shellLine(t.program, "-A", "FORWARD", "-i", c.Link, "-o", hostSubInterfaces, "-j", "ACCEPT")
		return Admission{Commands: []string{command}}
	}
	admission := Admission{ToLAN: true}
	for _, r := range rules {
		command, missing := copyForLANContainers(r)
		if missing && !slices.Contains(admission.Commands, command) {
			admission.Commands = append(admission.Commands, command)
		}
	}
	return admission
}

// BypassedDrop returns the rule that keeps a client from the LAN's devices, if the client reaches LAN containers all the
// same. The command drops its connections to them, in the table mangle, where no rule of weft's comes first.
func (f *Firewall) BypassedDrop(c LANClient) (rule, command string) {
	toContainer := c.packet()
	toDevice := toContainer
	toDevice.out = c.Parent
	drop := f.droppingRule(toDevice, nil)
	if drop == nil || f.droppingRule(toContainer, nil) != nil {
		return "", ""
	}
	namesParent := func(x condition) bool { return x.field == outLink && !x.negated }
	if !slices.ContainsFunc(drop.conditions, namesParent) { // Another rule admits the client to the containers on purpose.
		return "", ""
	}
	program := "iptables"
	if c.Container.Is6() {
		program = "ip6tables"
	}
	return drop.text, shellLine(program, "-t", "mangle", "-I", "FORWARD", "-i", c.Link, "-o", hostSubInterfaces,
		"-m", "conntrack", "--ctstate", "NEW", "-j", "DROP")
}

func (c LANClient) packet() packet {
	client := c.Subnet.Addr().Next()
	p := packet{protocol: "tcp", client: netip.AddrPortFrom(client, clientPort), target: netip.AddrPortFrom(c.Container, serverPort)}
	p.begin(firstRequest, c.Link)
	p.out = datapath.HostSubInterfacePrefix
	return p
}

// droppingPolicy returns the policy of iptables' FORWARD if nothing else drops a packet, and otherwise nil.
func (f *Firewall) droppingPolicy(p packet) *rule {
	isIptablesPolicy := func(r *rule) bool { return r.isPolicy() && r.chain.table.isIptables() }
	if f.droppingRule(p, isIptablesPolicy) != nil {
		return nil
	}
	return f.droppingRule(p, nil)
}

// droppingRule returns the rule or policy that drops a forwarded packet, or nil. ignores may be nil.
func (f *Firewall) droppingRule(p packet, ignores func(*rule) bool) *rule {
	w := walk{ruleset: f.newRuleset(familyOf(p.src.Addr()), ""), ignores: ignores, addressOn: func(string) netip.Addr { return netip.Addr{} }}
	w.pass(&p, forward)
	return w.dropped
}

// rulesForParent returns the rules below a chain that may accept the client, but only towards the parent.
func (c LANClient) rulesForParent(from *chain, p packet, depth int) (list []*rule) {
	toParent := p
	toParent.out = c.Parent
	for _, r := range from.rules {
		switch {
		case !c.mayMatch(r, toParent):
		case !c.mayMatch(r, p):
			if r.owner == administrator && mayAccept([]*rule{r}, depth) {
				list = append(list, r)
			}
		case r.jumpTo != nil && depth > 0:
			list = append(list, c.rulesForParent(r.jumpTo, p, depth-1)...)
		}
	}
	return list
}

// mayMatch reports whether a rule matches some new connection of the link's clients, between the packet's interfaces.
func (c LANClient) mayMatch(r *rule, p packet) bool {
	for _, condition := range r.conditions {
		switch {
		case condition.field.isLink(), condition.field == connState:
			if !condition.holds(&p) {
				return false
			}
		case condition.field == srcAddr:
			if !condition.holds(&p) && !slices.ContainsFunc(condition.someAddresses(), c.Subnet.Contains) {
				return false
			}
		}
	}
	return true
}

// copyForLANContainers returns the command that adds a rule again, with the host sub-interfaces in place of its outgoing
// interface. The copy goes to the end of the chain, so that it passes no rule that drops. missing is false if the chain
// has that copy.
func copyForLANContainers(r *rule) (command string, missing bool) {
	words := arguments(r.line)
	out := slices.Index(words, "-o")
	if out > 0 && words[out-1] == "!" {
		return "", false // The rule excludes weft's interfaces on purpose.
	}
	words[out+1] = hostSubInterfaces
	if slices.ContainsFunc(r.chain.rules, func(other *rule) bool { return slices.Equal(arguments(other.line), words) }) {
		return "", false
	}
	place := []string{"-A", r.chain.name}
	if last := r.chain.rules[len(r.chain.rules)-1]; last.verdict == back && len(last.conditions) == 0 {
		place = []string{"-I", r.chain.name, strconv.Itoa(last.number)}
	}
	return shellLine(slices.Concat(strings.Fields(r.chain.table.command()), place, words)...), true
}
