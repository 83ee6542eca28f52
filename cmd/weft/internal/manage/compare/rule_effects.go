package compare

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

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

// pathChanges has what the host's rules do differently after a move.
type pathChanges struct {
	changes   []Change
	notes     []string // what holds for all of their commands
	explained []string // the subjects of the lost rules that the changes name too
}

// firstWithoutDirectAccess is the first version of Docker that keeps other hosts from the containers' own addresses.
const firstWithoutDirectAccess = 28

// ruleEffects follows connections through the host's rules, and returns the paths that change.
func (sc Scope) ruleEffects(ctx context.Context, containers []engine.Container, before, after Networks, dockerMajor int) (found pathChanges) {
	firewall := sync.OnceValue(func() *rulediff.Firewall { return rulediff.Parse(sc.Rules.Listings) })
	var others, openings []ruleEffect
	for _, name := range sc.Moved(before, after) {
		n, compared := sc.withBothDrivers(name, containers, before, after)
		if !compared {
			continue
		}
		n.AllowsDirectAccess = dockerMajor < firstWithoutDirectAccess
		result := firewall().Compare(ctx, n)
		for _, d := range result.Differences {
			e := sc.describeDifference(name, d)
			found.explained = append(found.explained, lostRuleSubject(d.Rule, name))
			if e.Effect == Opens {
				openings = append(openings, e)
			} else {
				others = append(others, e)
			}
		}
		if result.Incomplete {
			text := "ports of " + name + " may open or close, because the firewall has too many rules to try all of them"
			others = append(others, ruleEffect{Change: Change{text, text, Unchecked}})
		}
	}
	effects := append(others, openings...) // the order in which the plan shows them
	for i, e := range effects {
		found.changes = append(found.changes, e.withRemedy(effects[i+1:]))
	}
	if slices.ContainsFunc(effects, func(e ruleEffect) bool { return e.command != "" }) {
		found.notes = append(found.notes, "The commands for the firewall last until a reboot. Make the same changes in the script or file that your rules come from. "+
			"A program such as a VPN writes its own rules anew at any time; for those, add --egress engine, with which Docker keeps publishing the ports.")
	}
	return found
}

func (sc Scope) describeDifference(network string, d rulediff.Difference) ruleEffect {
	if sc.Undo {
		text := fmt.Sprintf("the rule `%s` has another effect on %s with Docker's driver than with weft", d.Rule, network)
		return ruleEffect{Change: Change{text, text, effectOf(d.Closes, true)}}
	}
	reason := d.Reason()
	if d.Rule != "" {
		reason = fmt.Sprintf("the rule `%s` %s", d.Rule, reason)
	}
	text := d.Effect(network, "would") + ", because " + reason
	effect := effectOf(d.Opens, true)
	if d.InDoubt {
		effect = Unchecked
	}
	return ruleEffect{Change{text, text, effect}, d.Advice, d.Command}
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
// a note for each. It returns only those that the network lacks. If the context ends, it may miss some, and Predict
// then fails.
func (sc Scope) SourceOptions(ctx context.Context, name string, containers []engine.Container, before, after Networks) (options map[string]string, notes []string) {
	options = map[string]string{}
	n, compared := sc.withBothDrivers(name, containers, before, after)
	if !compared || ctx.Err() != nil {
		return options, nil
	}
	for _, d := range rulediff.Parse(sc.Rules.Listings).SourceOptions(ctx, n) {
		option, address, _ := strings.Cut(d.Option, "=")
		if after[name].Options[option] == "" {
			options[option] = address
			notes = append(notes, fmt.Sprintf("%s gets %s=%s in place of the rule `%s`, which comes after weft's own NAT.", name, shortOption(option), address, d.Rule))
		}
	}
	return options, notes
}

// withBothDrivers describes a bridge network for the comparison of its paths, if that applies to it.
func (sc Scope) withBothDrivers(name string, containers []engine.Container, before, after Networks) (n rulediff.Network, compared bool) {
	dockers, wefts := before[name], after[name]
	if sc.Undo {
		dockers, wefts = wefts, dockers
	}
	// With egress=engine, the packets pass a bridge of Docker's.
	if dockers.Driver != "bridge" || wefts.BuiltIn() || wefts.Mode() != "bridge" || wefts.Egress() != "driver" {
		return n, false
	}
	n = rulediff.Network{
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
	for _, c := range containers {
		if e := c.Endpoint(name); sc.hasReadRulesFor(dockers, e) {
			n.Running = append(n.Running, e.IPv4, e.IPv6)
		}
	}
	return n, true
}

// hasReadRulesFor reports whether Docker's rules for an endpoint are among those that were read, so that a missing one
// is really gone. The endpoint must be in use on this network of Docker's, and not on a successor with its name.
func (sc Scope) hasReadRulesFor(n Network, e engine.Endpoint) bool {
	if sc.Rules.Unread != "" || sc.Engine.Rootless { // Rootless Docker has its rules in another network namespace.
		return false
	}
	return n.BuiltIn() && e.ID != "" && e.Network == n.ID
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
	members := slices.DeleteFunc(sc.members(containers), func(c member) bool { return c.Name != s.Name })
	for _, c := range members {
		e := c.Endpoint(name)
		addrs := n.containerAddresses(slices.Concat([]string{e.IPv4.String(), e.IPv6.String()}, s.Attachments[name].Addresses))
		for _, port := range c.declaredPorts() {
			like := rulediff.Port{Name: s.Name, Open: sc.hasReadRulesFor(n, e)}
			list = append(list, port.expand(like, addrs, n)...)
		}
	}
	if len(members) == 0 {
		for _, port := range s.Ports {
			list = append(list, port.expand(rulediff.Port{Name: s.Name}, n.containerAddresses(s.Attachments[name].Addresses), n)...)
		}
	}
	return list
}

// declaredPorts returns the ports that a container requests, with the host's ports that Docker has chosen for it.
func (c member) declaredPorts() (list []DeclaredPort) {
	requested := c.requestedPorts()
	for _, key := range sortedKeys(requested) {
		number, protocol, _ := strings.Cut(key, "/")
		bindings := requested[key]
		if len(c.Ports[key]) > 0 {
			bindings = c.Ports[key]
		}
		for _, b := range bindings {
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

// expand returns each single port for each address of a container. like has their other fields.
func (p DeclaredPort) expand(like rulediff.Port, addrs []netip.Addr, n Network) (list []rulediff.Port) {
	hostAddr, _ := netip.ParseAddr(strings.Trim(cmp.Or(p.HostIP, n.Options[plugin.OptionHostBinding]), "[]")) // None means all.
	if p.HostIP == "" && hostAddr.IsUnspecified() {
		hostAddr = netip.Addr{}
	}
	hostPort, _ := portRange(p.Host)
	hostPort = cmp.Or(hostPort, unknownHostPort)
	first, last := portRange(p.Container)
	for offset := range last - first + 1 {
		for _, addr := range addrs {
			port := like
			port.Protocol = cmp.Or(p.Protocol, "tcp")
			port.Host = netip.AddrPortFrom(hostAddr, hostPort+offset)
			port.Container = netip.AddrPortFrom(addr, first+offset)
			list = append(list, port)
		}
	}
	return list
}

// portRange parses a port or a range. Anything else gives 0.
func portRange(text string) (first, last uint16) {
	_, _ = fmt.Sscanf(text, "%d-%d", &first, &last) // A single port ends early.
	return first, max(first, last)
}
