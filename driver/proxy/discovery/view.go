package discovery

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// view is an immutable snapshot of the network and the host, as needed to translate messages.
type view struct {
	types     []string
	hostName  string         // the first label of the host name, shortened
	link      string         // the LAN's interface
	lan       []netip.Prefix // the host's IPv4 addresses on the LAN, the primary one first
	gateway   netip.Addr     // the host's IPv4 address on the bridge
	subnets   []record.Subnet
	hidden    []netip.Prefix // subnets that the LAN is not told about
	published func(container netip.Addr) []record.PublishedPort
	policy    func(container netip.Addr) (policy.Policy, []policy.Party)
}

const maxHostName = 20

// newView returns the view of a network, without published and policy. addrs has the host's addresses by interface.
func newView(n record.Network, hostName, link string, addrs map[string][]netip.Prefix) *view {
	hostName, _, _ = strings.Cut(hostName, ".")
	v := &view{types: n.Options.Discovery.Types, hostName: clip(hostName, maxHostName), link: link, subnets: n.Subnets}
	for _, s := range n.Subnets {
		v.hidden = append(v.hidden, s.Pool)
		if a := s.Gateway.Addr(); a.Is4() && !v.gateway.IsValid() {
			v.gateway = a
		}
	}
	for name, list := range addrs {
		for _, p := range list {
			if name != link {
				v.hidden = append(v.hidden, p) // hide the subnets of all other links: a container may be on other networks too
			} else if p.Addr().Is4() {
				v.lan = append(v.lan, p)
			}
		}
	}
	return v
}

// clip shortens s to at most the given number of bytes, without splitting a character.
func clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "")
}

func (v *view) onLAN(a netip.Addr) bool {
	return slices.ContainsFunc(v.lan, func(p netip.Prefix) bool { return p.Contains(a) })
}

func (v *view) isHost(a netip.Addr) bool {
	return slices.ContainsFunc(v.lan, func(p netip.Prefix) bool { return p.Addr() == a })
}

func (v *view) isContainer(a netip.Addr) bool {
	return slices.ContainsFunc(v.subnets, func(s record.Subnet) bool { return s.Pool.Contains(a) && s.Gateway.Addr() != a })
}

// outside returns the address and port at which the LAN reaches a port of a container.
func (v *view) outside(proto datapath.Proto, inside netip.AddrPort) (netip.AddrPort, bool) {
	for _, p := range v.published(inside.Addr()) {
		offset := int(inside.Port()) - int(p.Container.Port())
		if host, ok := v.hostOf(p); ok && p.Proto == proto && p.Container.Addr() == inside.Addr() && offset >= 0 && offset <= int(p.More) {
			return netip.AddrPortFrom(host, p.Host.Port()+uint16(offset)), v.openToLAN(proto, inside)
		}
	}
	return netip.AddrPort{}, false
}

// leadsTo reports whether a TCP port of the host on the LAN is one of a container's published ports.
func (v *view) leadsTo(at netip.AddrPort, container netip.Addr) bool {
	return slices.ContainsFunc(v.published(container), func(p record.PublishedPort) bool {
		host, ok := v.hostOf(p)
		offset := int(at.Port()) - int(p.Host.Port())
		return ok && host == at.Addr() && p.Proto == datapath.TCP && offset >= 0 && offset <= int(p.More) &&
			v.openToLAN(p.Proto, netip.AddrPortFrom(container, p.Container.Port()+uint16(offset)))
	})
}

// hostOf returns the address on the LAN at which a port is published.
func (v *view) hostOf(p record.PublishedPort) (netip.Addr, bool) {
	if p.Host.Addr() == netip.IPv4Unspecified() {
		return v.lan[0].Addr(), true
	}
	return p.Host.Addr(), v.isHost(p.Host.Addr())
}

var (
	ipv4Text = lazyregexp.New(`\d+(\.\d+){3}(:\d+)?`)
	ipv6Text = lazyregexp.New(`[[:xdigit:]]*(:[[:xdigit:]]*){2,}`)
)

// translate replaces the container's address and TCP port in free text with those of the host. It reports false if the
// result would still reveal an address of a container.
func (v *view) translate(text string, container netip.Addr) (string, bool) {
	text = ipv4Text().ReplaceAllStringFunc(text, func(s string) string {
		if at, err := netip.ParseAddrPort(s); err == nil && at.Addr() == container {
			if at, ok := v.outside(datapath.TCP, at); ok {
				return at.String()
			}
		}
		return s
	})
	return text, !v.reveals(text)
}

// reveals reports whether text contains an address that the LAN is not told about.
func (v *view) reveals(text string) bool {
	var found []string
	for _, s := range ipv6Text().FindAllString(text, -1) {
		// A match may start with the end of a preceding word, as in id:fd00::2, and may end with a colon or a port.
		_, rest, _ := strings.Cut(s, ":")
		for _, s := range []string{s, rest} {
			found = append(found, s, s[:strings.LastIndexByte(s, ':')])
		}
	}
	for _, s := range ipv4Text().FindAllString(text, -1) {
		s, _, _ = strings.Cut(s, ":")
		found = append(found, s)
	}
	return slices.ContainsFunc(found, func(s string) bool {
		a, err := netip.ParseAddr(s)
		return err == nil && !v.onLAN(a) && slices.ContainsFunc(v.hidden, func(p netip.Prefix) bool { return p.Contains(a) })
	})
}
