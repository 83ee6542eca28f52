package explain

import (
	"fmt"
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
		return "weft install, which sets up firewalld's zone: docs/firewall.md, firewalld"
	case owner != "ufw" || w.Port == 0 || strings.Contains(chain, "-user-") || !s.UFW: // a new rule would come too late
		return ""
	case strings.HasSuffix(chain, "input"):
		return w.ufwInputCommand(link)
	case strings.HasSuffix(chain, "forward"):
		return w.ufwRouteCommand()
	}
	return ""
}

// belongsInZone reports whether `weft install` has firewalld trust a link.
func belongsInZone(link nettrace.Link) bool {
	return strings.HasPrefix(link.Name, datapath.BridgePrefix) || strings.HasPrefix(link.Name, datapath.EncryptedLinkPrefix)
}

// ufwInputCommand returns the rule of ufw that admits the packet from a link to this host.
func (w *pathCheck) ufwInputCommand(link nettrace.Link) string {
	source := "from " + w.From.Addr.String()
	if w.From.Kind == Container && link.Kind == "bridge" {
		source = "in on " + link.Name
	}
	if w.redirected() {
		return fmt.Sprintf("ufw allow %s to any port %d; ufw allow %[1]s to any port %[3]d proto tcp", source, datapath.NamesPort, datapath.ForwarderPort)
	}
	if w.Port != stubresolver.Port {
		return fmt.Sprintf("ufw allow %s to any port %d proto %s", source, w.Port, w.proto())
	}
	if strings.HasPrefix(link.Name, datapath.BridgePrefix) {
		source = "in on " + datapath.BridgePrefix + "+"
	}
	return fmt.Sprintf("ufw allow %s to any port %d", source, w.Port)
}

// ufwRouteCommand returns the rule of ufw that forwards the packet. ufw sees a published port after DNAT.
func (w *pathCheck) ufwRouteCommand() string {
	port := w.Port
	if behind, ok := w.publishedTarget(); ok {
		port = behind.Port()
	}
	to := "any"
	if _, ok := w.hostAccessLink(); ok {
		to = w.To.Addr.String()
	}
	return fmt.Sprintf("ufw route allow from %s to %s port %d proto %s", w.From.Addr, to, port, w.proto())
}

// legacyRemedy returns the remedy for a drop by iptables-legacy, whose chains a trace does not show.
func (w *pathCheck) legacyRemedy(back bool) string {
	const list = "iptables-legacy -vnL"
	if back || w.Port == 0 || !w.passed(AtHost, false, "receiving") {
		return list
	}
	link, _ := w.ingressLink(w.From)
	return list + "; if the rules are ufw's: " + w.ufwInputCommand(link)
}
