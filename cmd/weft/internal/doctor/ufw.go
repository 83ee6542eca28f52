package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/iptrule"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// checkUFW finds published ports that ufw's rules are meant to restrict, and that are open to the internet.
func checkUFW(f Facts) (list []health.Finding) {
	var rules4, rules6 []ufwRule
	for _, c := range f.Host.Forward {
		if strings.HasPrefix(c.Program, "ip6") {
			rules6 = append(rules6, parseUFW(c.UFW)...)
		} else {
			rules4 = append(rules4, parseUFW(c.UFW)...)
		}
	}
	if len(rules4)+len(rules6) == 0 {
		return nil
	}
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if hasHostFirewall(n) {
				continue // see checkHostFirewall
			}
			rules, err := policy.Parse(cmp.Or(p.Policies[n.ID], "policy=open"))
			if err != nil || n.Options["policy"] != "" && p.Policies[n.ID] == "" {
				continue // the suggested command would overwrite a policy that doctor could not read
			}
			var bypass, others []publishedPort
			for _, x := range publishedPorts(p.Endpoints, n.ID) {
				switch {
				case !rules.OpenToInternet(x.Listener):
				case x.host.Addr().Is4() && restricts(rules4, x), x.host.Addr().Is6() && restricts(rules6, x):
					bypass = append(bypass, x)
				default:
					others = append(others, x)
				}
			}
			if len(bypass) > 0 {
				list = append(list, f.ufwFinding(n, rules, bypass, others))
			}
		}
	}
	return list
}

// ufwFinding returns the finding for the ports that bypass ufw. others are the network's other open ports.
func (f Facts) ufwFinding(n status.Network, rules policy.Policy, bypass, others []publishedPort) health.Finding {
	names := portNames(bypass)
	x := health.UFWBypassed.Of("network "+terminal.Short(n.ID), "%s", clipList(names)).About(n.ID)
	onParent := n.Mode == record.ModeMacvlan || n.Mode == record.ModeIPvlan
	if onParent || n.HasEgressGateway() || n.Options["publish"] == "all" || n.Options["enable_icc"] == "false" {
		return x.Doing("this network can have no policy: publish on 127.0.0.1, or on a network that can")
	}
	if n.Options["fastpath"] == "true" {
		return x.Doing("a network with fastpath=true can have no policy: publish on 127.0.0.1; or, to let ufw decide: %s",
			netchange.AdviceFor(f.Engine, n, "-o host_firewall=true"))
	}
	var listeners []policy.Listener
	for _, b := range bypass {
		listeners = append(listeners, b.Listener)
	}
	closed := rules.CloseToInternet(listeners, f.lanSubnets())
	others = slices.DeleteFunc(others, func(o publishedPort) bool {
		_, named := slices.BinarySearch(names, o.name())
		return named || closed.OpenToInternet(o.Listener)
	})
	if len(others) > 0 {
		x.Detail += "; the command also closes " + clipList(portNames(others)) + ", with the same port number in the container"
	}
	if n.Mode == record.ModeOverlay {
		x.Detail += "; the command applies on all hosts"
	}
	if name := n.Options[record.OptionPolicyName]; name != "" {
		x.Detail += "; afterwards, update your policy file from `weft policy show " + name + "`"
	} else {
		x.Compose = compose.PolicyOptions(closed)
	}
	return x.Doing("%s", remedy.SetPolicy(terminal.Short(n.ID), closed.String()))
}

// publishedPort is one port of the host that leads to a container.
type publishedPort struct {
	policy.Listener
	host netip.AddrPort
}

func (x publishedPort) name() string { return fmt.Sprintf("%d/%s", x.host.Port(), x.Proto) }

// portNames returns the names of the ports, sorted and without repeats.
func portNames(list []publishedPort) (names []string) {
	for _, x := range list {
		names = append(names, x.name())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// clipList joins the first few names: a range may have thousands of ports.
func clipList(names []string) string {
	const most = 8
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// publishedPorts returns the ports of a network whose packets come from other machines and are forwarded. Connections
// from one IP family to the other end at the plugin, so ufw does filter them.
func publishedPorts(endpoints []status.Endpoint, network string) (list []publishedPort) {
	protos := map[string]datapath.Proto{"tcp": datapath.TCP, "udp": datapath.UDP, "sctp": datapath.SCTP}
	for _, e := range endpoints {
		for _, p := range e.Ports {
			host, err := netip.ParseAddrPort(p.Host)
			if err != nil || e.Network != network || host.Addr().IsLoopback() || host.Addr().Is4() != p.Container.Addr().Is4() {
				continue
			}
			for i := range p.More + 1 {
				list = append(list, publishedPort{
					policy.Listener{Groups: e.Groups, Proto: protos[p.Proto], Port: p.Container.Port() + i},
					netip.AddrPortFrom(host.Addr(), host.Port()+i),
				})
			}
		}
	}
	return list
}

// ufwRule is a rule of ufw for a range of the host's ports.
type ufwRule struct {
	proto       string
	first, last uint64
	to          netip.Prefix // the rule's destination; zero matches all addresses
	forSome     bool         // the rule matches only some sources or one interface
	accepts     bool
}

// parseUFW returns the rules that decide about ports, from the lines of iptables -S.
func parseUFW(lines []string) (list []ufwRule) {
	for _, line := range lines {
		rule := iptrule.Parse(line)
		if strings.HasPrefix(rule.Value("-i"), datapath.BridgePrefix) {
			continue // a rule for weft's bridges says nothing about outside clients
		}
		r := ufwRule{proto: rule.Value("-p"), forSome: rule.Option("-s", "-i", "--sport", "--sports").Flag != ""}
		r.to, _ = netip.ParsePrefix(rule.Value("-d")) // r.to stays zero if the rule has no -d
		r.accepts = rule.Target() == "ACCEPT" || strings.HasSuffix(rule.Target(), "-limit-accept")
		if !r.accepts && !rule.Drops() {
			continue // the rule only logs or counts
		}
		for ports := range strings.SplitSeq(rule.Value("--dport", "--dports"), ",") {
			first, last, _ := strings.Cut(ports, ":")
			r.first, _ = strconv.ParseUint(first, 10, 16) // r.first stays 0 if the rule has no port
			r.last, _ = strconv.ParseUint(cmp.Or(last, first), 10, 16)
			list = append(list, r)
		}
	}
	return list
}

// restricts reports whether ufw has rules for a port that keep it closed to at least some sources.
func restricts(rules []ufwRule, x publishedPort) (named bool) {
	a, port := x.host.Addr(), uint64(x.host.Port())
	for _, r := range rules {
		if port < r.first || port > r.last || r.proto != x.Proto.String() || r.to.IsValid() && !a.IsUnspecified() && !r.to.Contains(a) {
			continue
		}
		if !r.forSome {
			return !r.accepts
		}
		named = true
	}
	return named
}

// lanSubnets returns the subnets of the host's LAN: those of the interfaces with a default route, or if none of them is
// on a LAN, as on a router, those of the other interfaces.
func (f Facts) lanSubnets() []netip.Prefix {
	var uplinks, others []netip.Prefix
	for _, l := range f.Host.Links {
		if slices.ContainsFunc(f.Host.Defaults, func(r hostinfo.Route) bool { return r.Link == l.Name }) {
			uplinks = append(uplinks, f.lanOf(l)...)
		} else {
			others = append(others, f.lanOf(l)...)
		}
	}
	if len(uplinks) == 0 {
		uplinks = others
	}
	slices.SortFunc(uplinks, netip.Prefix.Compare)
	return slices.Compact(uplinks)
}

// lanOf returns the subnets of an interface if it is on a LAN. Tunnels and the bridges of containers are not. Nor is an
// interface with a public IPv4 address: its neighbors are a provider's other customers.
func (f Facts) lanOf(l link) (list []netip.Prefix) {
	if l.Ours || !l.Up || slices.Contains([]string{"tuntap", "wireguard", "ppp"}, l.Kind) || strings.HasPrefix(l.Name, "docker") || isEngineBridge(l.Name) {
		return nil
	}
	for _, a := range l.Addrs {
		if a.Addr().Is4() && !policy.Private(a.Addr()) {
			return nil
		}
		if a.IsSingleIP() { // DHCPv6 assigns a /128; the prefix comes from the route that the router advertisement added
			a = f.routeAround(l.Name, a.Addr())
		}
		if a.IsValid() && a.Addr().IsGlobalUnicast() {
			list = append(list, a.Masked())
		}
	}
	return list
}

// isEngineBridge reports whether a link has the name that Docker gives the bridge of one of its networks.
func isEngineBridge(name string) bool {
	id, ok := strings.CutPrefix(name, "br-")
	_, err := strconv.ParseUint(id, 16, 64)
	return ok && len(id) == 12 && err == nil
}

// routeAround returns the smallest subnet that has the address and a route through the link, or the zero Prefix.
func (f Facts) routeAround(link string, a netip.Addr) (subnet netip.Prefix) {
	for _, r := range f.Host.Routes {
		if r.Link == link && r.To.Contains(a) && !r.To.IsSingleIP() && r.To.Bits() > subnet.Bits() {
			subnet = r.To
		}
	}
	return subnet
}
