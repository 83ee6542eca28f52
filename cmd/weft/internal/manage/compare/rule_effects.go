package compare

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/rulediff"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// These stand for what Docker has not chosen yet, because the project is down.
var (
	unknownSubnet4 = netip.MustParsePrefix("172.31.255.0/24")
	unknownSubnet6 = netip.MustParsePrefix("fdff:ffff:ffff::/64")
)

const unknownHostPort = 32768

// ruleEffect is a change with its remedy.
type ruleEffect struct {
	Change
	advice, command string
}

// ruleEffects returns the host's rules that still match a network after the move, but have another effect. The notes
// say what holds for all of their commands.
func (sc Scope) ruleEffects(containers []engine.Container, before, after Networks) (list []Change, notes []string) {
	var harmless, openings []ruleEffect
	for _, name := range sc.Moved(before, after) {
		result := sc.compareRules(name, containers, before, after)
		lost := sc.lostRules(name, before[name], after)
		for _, d := range result.Differences {
			e := sc.effectOf(name, d)
			saysAsMuch := func(c Change) bool { return c.Subject == lostRuleSubject(d.Rule, name) && (c.Opens || !e.Opens) }
			switch {
			case slices.ContainsFunc(lost, saysAsMuch):
			case e.Opens:
				openings = append(openings, e)
			default:
				harmless = append(harmless, e)
			}
		}
		if result.Incomplete {
			notes = append(notes, "Warning: the firewall has too many rules to try all of them with "+name+". Check its ports after the move.")
		}
	}
	effects := append(harmless, openings...) // the order in which the plan shows them
	for i, e := range effects {
		list = append(list, e.withRemedy(effects[i+1:]))
	}
	if slices.ContainsFunc(effects, func(e ruleEffect) bool { return e.command != "" }) {
		notes = append(notes, "The commands for the firewall last until a reboot. Make the same changes in the script or file that your rules come from.")
	}
	return list, notes
}

func (sc Scope) effectOf(network string, d rulediff.Difference) ruleEffect {
	if sc.Undo {
		text := fmt.Sprintf("the rule `%s` has another effect on %s with Docker's driver than with weft", d.Rule, network)
		return ruleEffect{Change: Change{text, text, d.Closes}}
	}
	text := fmt.Sprintf("the rule `%s` %s", d.Rule, d.Explain(network))
	return ruleEffect{Change{text, text, d.Opens}, d.Advice, d.Command}
}

// withRemedy adds the advice, and the command on a line of its own. A command that a later line has too is left to that.
func (e ruleEffect) withRemedy(later []ruleEffect) Change {
	switch {
	case e.advice == "":
	case e.command == "":
		e.Text += "; " + e.advice
	case slices.ContainsFunc(later, func(o ruleEffect) bool { return o.command == e.command }):
		e.Text += "; " + e.advice + ", use the command for a rule below"
	default:
		e.Text += "; " + e.advice + ", type as root:\n    " + e.command
	}
	return e.Change
}

// SourceOptions returns the options with which a network keeps the source addresses that the host's rules give it, and
// a note for each. It returns only those that the network lacks.
func (sc Scope) SourceOptions(name string, containers []engine.Container, before, after Networks) (options map[string]string, notes []string) {
	options = map[string]string{}
	for _, d := range sc.compareRules(name, containers, before, after).Differences {
		option, address, found := strings.Cut(d.Option, "=")
		if found && after[name].Options[option] == "" {
			options[option] = address
			notes = append(notes, fmt.Sprintf("%s gets %s=%s in place of the rule `%s`, which comes after weft's own NAT.", name, shortOption(option), address, d.Rule))
		}
	}
	return options, notes
}

// compareRules follows the connections of a bridge network through the host's rules, with both drivers.
func (sc Scope) compareRules(name string, containers []engine.Container, before, after Networks) rulediff.Result {
	dockers, wefts := before[name], after[name]
	if sc.Undo {
		dockers, wefts = wefts, dockers
	}
	// With egress=engine, the packets pass a bridge of Docker's.
	if dockers.Driver != "bridge" || wefts.BuiltIn() || wefts.Mode() != "bridge" || wefts.Egress() != "driver" {
		return rulediff.Result{}
	}
	n := rulediff.Network{
		Docker:  rulediff.Bridge{Name: dockers.BridgeName(), Options: dockers.Options},
		Weft:    rulediff.Bridge{Name: wefts.BridgeName(), Options: wefts.Options},
		Subnets: before[name].assumedSubnets(),
		NoProxy: sc.Engine.UserlandProxy.Off,
	}
	for _, s := range sc.Services {
		if s.GatewayNetwork(after) == name {
			n.Ports = append(n.Ports, sc.portsOf(s, name, containers, before[name])...)
		}
	}
	return rulediff.Parse(sc.Rules.Listings).Compare(n)
}

// assumedSubnets returns a subnet for each IP family of the network.
func (n Network) assumedSubnets() []netip.Prefix {
	subnets := n.Subnets()
	if !slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Addr().Is4() }) && n.Enabled(plugin.OptionEnableIPv4, true) {
		subnets = append(subnets, unknownSubnet4)
	}
	if !slices.ContainsFunc(subnets, func(p netip.Prefix) bool { return p.Addr().Is6() }) && n.EnableIPv6 {
		subnets = append(subnets, unknownSubnet6)
	}
	return subnets
}

// portsOf returns the ports that a service publishes through a network, or will once it runs.
func (sc Scope) portsOf(s Service, name string, containers []engine.Container, n Network) (list []rulediff.Port) {
	members := slices.DeleteFunc(sc.members(containers), func(c member) bool { return c.service.Name != s.Name })
	for _, c := range members {
		e := c.Endpoint(name)
		addrs := n.containerAddresses(slices.Concat([]string{e.IPv4.String(), e.IPv6.String()}, s.Attachments[name].Addresses))
		for _, port := range c.declaredPorts() {
			list = append(list, port.expand(addrs, n)...)
		}
	}
	if len(members) == 0 {
		for _, port := range s.Ports {
			list = append(list, port.expand(n.containerAddresses(s.Attachments[name].Addresses), n)...)
		}
	}
	return list
}

// declaredPorts returns the ports that a container requests, with the host's ports that Docker has chosen for it.
func (c member) declaredPorts() (list []DeclaredPort) {
	requested := c.requestedPorts()
	for _, key := range sortedKeys(requested) {
		number, protocol, _ := strings.Cut(key, "/")
		for _, b := range requested[key] {
			if _, err := strconv.Atoi(b.HostPort); err != nil && len(c.Ports[key]) > 0 {
				b.HostPort = c.Ports[key][0].HostPort
			}
			list = append(list, DeclaredPort{b.HostIP, b.HostPort, number, protocol})
		}
	}
	return list
}

// containerAddresses returns an address in each subnet: the first of the known ones that is there, or any.
func (n Network) containerAddresses(known []string) (list []netip.Addr) {
	for _, subnet := range n.assumedSubnets() {
		chosen := subnet.Masked().Addr().Next().Next()
		for _, text := range slices.Backward(known) {
			if addr, err := netip.ParseAddr(text); err == nil && subnet.Contains(addr) {
				chosen = addr
			}
		}
		list = append(list, chosen)
	}
	return list
}

// expand returns each single port for each address of a container.
func (p DeclaredPort) expand(addrs []netip.Addr, n Network) (list []rulediff.Port) {
	hostAddr, _ := netip.ParseAddr(strings.Trim(cmp.Or(p.HostIP, n.Options[plugin.OptionHostBinding]), "[]")) // None means all.
	if p.HostIP == "" && hostAddr.IsUnspecified() {
		hostAddr = netip.Addr{}
	}
	hostPort, _ := portRange(p.Host)
	hostPort = cmp.Or(hostPort, unknownHostPort)
	first, last := portRange(p.Container)
	for offset := range last - first + 1 {
		for _, addr := range addrs {
			list = append(list, rulediff.Port{
				Protocol:  cmp.Or(p.Protocol, "tcp"),
				Host:      netip.AddrPortFrom(hostAddr, hostPort+offset),
				Container: netip.AddrPortFrom(addr, first+offset),
			})
		}
	}
	return list
}

// portRange parses a port or a range. Anything else gives 0.
func portRange(text string) (first, last uint16) {
	_, _ = fmt.Sscanf(text, "%d-%d", &first, &last) // A single port ends early.
	return first, max(first, last)
}
