package record

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/weftnet/weft/internal/plugin"
)

func setMTU(s *settings, v string) error {
	mtu, err := strconv.Atoi(v)
	if err != nil || mtu < leastIPv4 || mtu > 65535 {
		return fmt.Errorf("%q is not an MTU; valid are %d to 65535, with IPv6 %d to 65535", Clip(v), leastIPv4, leastIPv6)
	}
	s.MTU = mtu
	return nil
}

// reservedUDPPorts has UDP ports that other programs use on hosts with containers. Packets to a tunnel's
// port are dropped unless they come from the network's hosts, so a tunnel must not use these ports.
var reservedUDPPorts = map[uint16]string{
	2377:  "swarm's management",
	4500:  "IPsec",
	4789:  "the built-in overlay driver and other VXLAN networks",
	4794:  "weft's own encrypted networks",
	5353:  "mDNS",
	6081:  "Geneve",
	7946:  "swarm's gossip",
	7947:  "weft's own gossip",
	8472:  "VXLAN networks of other programs (flannel, Cilium)",
	51820: "WireGuard",
}

func setTunnelPort(s *settings, v string) error {
	p, err := strconv.ParseUint(v, 10, 16)
	if err != nil || p < 1024 {
		return fmt.Errorf("%q is not a UDP port for tunnels; valid are 1024 to 65535", Clip(v))
	}
	if who := reservedUDPPorts[uint16(p)]; who != "" {
		return fmt.Errorf("UDP port %d belongs to %s; choose another, or remove the option for 4793", p, who)
	}
	s.Port = uint16(p)
	return nil
}

func setVNI(s *settings, v string) error {
	vni, err := strconv.ParseUint(v, 10, 24)
	if err != nil || vni == 0 {
		return fmt.Errorf("%q is not a VXLAN network identifier; valid are 1 to 16777215", Clip(v))
	}
	s.VNI = uint32(vni)
	return nil
}

// setIPv6Subnet accepts subnets that have room for the 64 bits of [Network.Derived].
func setIPv6Subnet(s *settings, v string) error {
	p, err := netip.ParsePrefix(v)
	switch {
	case err != nil || !p.Addr().Is6() || p.Addr().Is4In6() || !p.Masked().Addr().IsGlobalUnicast():
		return fmt.Errorf("%q is not an IPv6 subnet for containers; write it as fd45::/64", Clip(v))
	case p.Bits() > 64:
		return fmt.Errorf("%s is too small: the containers' addresses need 64 bits; use %s", p, netip.PrefixFrom(p.Addr(), 64).Masked())
	case p != p.Masked():
		return fmt.Errorf("%s has bits outside its mask; write %s", p, p.Masked())
	}
	s.IPv6Subnet = p
	return nil
}

// setParent accepts a link, or one for each host as in host1:eth0,*:ens3.
func setParent(s *settings, v string) error {
	s.Parent = v
	list, err := plugin.PerHost(v)
	if err != nil {
		return err
	}
	for _, link := range list {
		if err := checkLinkName(link.Value, 15); err != nil {
			return err
		}
	}
	return nil
}

func setMasquerade(s *settings, v string) error {
	on, err := parseBool(v)
	s.masquerade = strconv.FormatBool(on)
	return err
}

func setBool(field func(*settings) *bool) func(*settings, string) error {
	return func(s *settings, v string) (err error) {
		*field(s), err = parseBool(v)
		return err
	}
}

func parseBool(v string) (bool, error) {
	b, err := strconv.ParseBool(v)
	if err != nil {
		return false, fmt.Errorf("%q is not valid; write true or false", Clip(v))
	}
	return b, nil
}

func setAddr(field func(*settings) *netip.Addr, f Family) func(*settings, string) error {
	return func(s *settings, v string) error {
		a, err := netip.ParseAddr(v)
		if err != nil || a.Zone() != "" || !f.Of(a.Unmap()) {
			return fmt.Errorf("%q is not an IPv%d address; write it as %s", Clip(v), f, f.example())
		}
		*field(s) = a.Unmap()
		return nil
	}
}

func setHostAddrs(s *settings, v string) error {
	for part := range strings.SplitSeq(v, ",") {
		a, err := netip.ParseAddr(strings.TrimSpace(part))
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return fmt.Errorf("%q is not an address; write one, or one of each family with a comma between", Clip(part))
		}
		s.HostAddrs = append(s.HostAddrs, a)
	}
	return nil
}

func setGateway(field func(*settings) *GatewayMode) func(*settings, string) error {
	return setChoice(field, GatewayNAT, GatewayUnprotected, GatewayRouted, GatewayIsolated)
}

func setChoice[T ~string](field func(*settings) *T, choices ...T) func(*settings, string) error {
	return func(s *settings, v string) error {
		if !slices.Contains(choices, T(v)) {
			texts := make([]string, len(choices))
			for i, c := range choices {
				texts[i] = string(c)
			}
			return notAChoice("a choice", v, texts)
		}
		*field(s) = T(v)
		return nil
	}
}

func setRoutes(s *settings, v string) (err error) {
	s.Routes, err = parseRoutes(v)
	return err
}

// parseRoutes reads "10.0.0.0/8 via 10.1.0.254, ...".
func parseRoutes(v string) ([]Route, error) {
	var routes []Route
	for part := range strings.SplitSeq(v, ",") {
		words := strings.Fields(part)
		if len(words) != 3 || words[1] != "via" {
			return nil, fmt.Errorf("%q is not a route; write DESTINATION via ADDRESS, with commas between routes", Clip(strings.TrimSpace(part)))
		}
		dst, err := netip.ParsePrefix(words[0])
		if err != nil {
			return nil, fmt.Errorf("%q is not a destination; write it as 10.0.0.0/8", Clip(words[0]))
		}
		if dst != dst.Masked() {
			return nil, fmt.Errorf("destination %s has bits outside its mask; write %s", dst, dst.Masked())
		}
		hop, err := netip.ParseAddr(words[2])
		if err != nil || hop.Zone() != "" || hop.Is4In6() || hop.IsUnspecified() || hop.IsMulticast() {
			return nil, fmt.Errorf("%q is not the address of a router; write it as 10.1.0.254", Clip(words[2]))
		}
		if hop.Is4() != dst.Addr().Is4() || dst.Addr().Is4In6() {
			return nil, fmt.Errorf("route %s via %s mixes IPv4 and IPv6; use one family", dst, hop)
		}
		if dst.Bits() == 0 {
			halves := "0.0.0.0/1 via %[2]s, 128.0.0.0/1 via %[2]s"
			if dst.Addr().Is6() {
				halves = "::/1 via %[2]s, 8000::/1 via %[2]s"
			}
			return nil, fmt.Errorf("it cannot set a default route; use --gateway; or with --internal, which has none, connect the container that leads out with driver-opt allowed_addresses=%[1]s, and write "+halves, dst, hop)
		}
		if slices.ContainsFunc(routes, func(r Route) bool { return r.Destination == dst }) {
			return nil, fmt.Errorf("destination %s appears twice; remove one", dst)
		}
		routes = append(routes, Route{Destination: dst, NextHop: hop})
	}
	return routes, nil
}

// checkLinkName accepts the names that the kernel accepts, except "." and names with a colon, which
// marks an alias.
func checkLinkName(name string, most int) error {
	if name == "" || name == "." || name == ".." || len(name) > most {
		return fmt.Errorf("%q is not an interface name of 1 to %d bytes", Clip(name), most)
	}
	for _, c := range []byte(name) {
		if c <= ' ' || c >= 0x7f || c == '/' || c == ':' || c == '%' || c == '"' {
			return fmt.Errorf("%q is not an interface name; remove spaces and the characters / : %% \"", Clip(name))
		}
	}
	return nil
}

// Clip shortens user input for an error message and keeps it on one line.
func Clip(s string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(s[:min(len(s), 80)], "\n", " "), "?")
}

// setEncrypted also takes what the built-in overlay does: -o encrypted alone means true.
func setEncrypted(s *settings, v string) (err error) {
	s.Encrypted, err = ParseEncryption(cmp.Or(v, "true"))
	return err
}
