package explain

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/datapath"
)

// allowCommand returns the command that makes the host's firewall pass a packet that it dropped by default, or "".
func (w *pathCheck) allowCommand(owner string, s nettrace.Seen) string {
	link, _ := w.Host.Link(s.In)
	chain := strings.ToLower(s.Chain)
	switch {
	case s.Back:
		return ""
	case owner == "firewalld" && belongsInZone(link):
		return "to have firewalld trust all of weft's bridges, whose containers then reach every port of this host " +
			"(docs/firewall.md#firewalld), type weft install"
	case owner != "ufw" || w.Port == 0 || strings.Contains(chain, "-user-") || !s.UFW: // a new rule would come too late
		return ""
	case strings.HasSuffix(chain, "input"):
		return w.ufwInputCommand(link)
	case strings.HasSuffix(chain, "forward"):
		return w.ufwRouteCommand()
	}
	return ""
}

// withCure adds what lets the packet pass to the command that lists the rules of the host's firewall, if that is known.
func (w *pathCheck) withCure(owner string, s nettrace.Seen, list string) string {
	switch {
	case !s.Back && w.redirected() && w.passed(AtHost, false, "receiving"):
		return w.egressPortsAdvice(owner, s) + "; to see the rules: " + list
	case !s.Back && owner == "table "+s.Table && w.passed(AtHost, false, "forwarding"):
		return list + w.exceptionAdvice(s) + "; if that chain drops whatever it does not accept, `weft doctor` has the rule that lets containers pass"
	case owner == "table "+s.Table, owner == "iptables", owner == "DOCKER-USER": // Other programs have commands of their own.
		return list + w.exceptionAdvice(s)
	}
	return list
}

// egressPortsAdvice says how a network with egress_allow gets through to weft's DNS server and proxy.
func (w *pathCheck) egressPortsAdvice(owner string, s nettrace.Seen) string {
	bridge, _ := w.ingressLink(w.From)
	advice := fmt.Sprintf("egress_allow needs port %d (UDP and TCP) and TCP port %d of this host, so open them on bridge %s",
		datapath.NamesPort, datapath.ForwarderPort, bridge.Name)
	if owner != "iptables" || s.Rule != 0 { // An appended rule helps only against the chain's policy.
		return advice
	}
	accept := func(proto string, port int) string {
		return fmt.Sprintf("%stables -A %s -i %s -p %s --dport %d -j ACCEPT", s.Family, s.Chain, bridge.Name, proto, port)
	}
	return fmt.Sprintf("%s, until the next boot: %s && %s && %s", advice,
		accept("udp", datapath.NamesPort), accept("tcp", datapath.NamesPort), accept("tcp", datapath.ForwarderPort))
}

// belongsInZone reports whether `weft install` has firewalld trust a link.
func belongsInZone(link nettrace.Link) bool {
	return strings.HasPrefix(link.Name, datapath.BridgePrefix) || strings.HasPrefix(link.Name, datapath.EncryptedLinkPrefix)
}

// ufwInputCommand returns the rule of ufw that admits the packet from a link to this host. A container's address may
// change, so a wider rule follows for it.
func (w *pathCheck) ufwInputCommand(link nettrace.Link) string {
	from := "from " + w.From.Addr.String()
	if w.From.Kind != Container || link.Kind != "bridge" {
		return w.ufwInputRule(from)
	}
	senders, links := "the containers on "+link.Name, link.Name
	if w.Port == stubresolver.Port && !w.redirected() && strings.HasPrefix(link.Name, datapath.BridgePrefix) {
		senders, links = "the containers on all of weft's bridges", datapath.BridgePrefix+"+"
	}
	return fmt.Sprintf("%s; or, for %s, whatever their addresses: %s", w.ufwInputRule("in on "+link.Name+" "+from), senders, w.ufwInputRule("in on "+links))
}

// ufwInputRule returns the command that lets a source reach the port that receives the packet.
func (w *pathCheck) ufwInputRule(source string) string {
	switch {
	case w.redirected():
		return fmt.Sprintf("ufw allow %s to any port %d && ufw allow %[1]s to any port %[3]d proto tcp", source, datapath.NamesPort, datapath.ForwarderPort)
	case w.Port == stubresolver.Port:
		return fmt.Sprintf("ufw allow %s to any port %d", source, w.Port)
	}
	return fmt.Sprintf("ufw allow %s to any port %d proto %s", source, w.Port, w.proto())
}

// ufwRouteCommand returns the rule of ufw that forwards the packet. ufw sees a published port after DNAT.
func (w *pathCheck) ufwRouteCommand() string {
	target, published := w.publishedTarget()
	if !published {
		target = netip.AddrPortFrom(w.To.Addr, w.Port)
	}
	rule := func(to string) string {
		return fmt.Sprintf("ufw route allow from %s to %s port %d proto %s", w.From.Addr, to, target.Port(), w.proto())
	}
	if _, onLAN := w.hostAccessLink(); onLAN || w.To.Kind == Address {
		return rule(target.Addr().String())
	}
	return fmt.Sprintf("%s; or, for port %d of all containers and whatever else this host routes to: %s", rule(target.Addr().String()), target.Port(), rule("any"))
}

// legacyRemedy returns the remedy for a drop by iptables-legacy, whose chains a trace does not show.
func (w *pathCheck) legacyRemedy(back bool) string {
	const list = "iptables-legacy -vnL --line-numbers"
	if back || w.Port == 0 || !w.passed(AtHost, false, "receiving") {
		return list
	}
	link, _ := w.ingressLink(w.From)
	return list + "; if the rules are ufw's: " + w.ufwInputCommand(link)
}
