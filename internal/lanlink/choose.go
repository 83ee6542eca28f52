// Package lanlink decides which of the host's interfaces leads to the LAN, for --lan, parent=auto, dhcp=auto and
// discovery. It does no I/O.
package lanlink

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// Errors of Choose. Callers add the option that names an interface.
var (
	ErrNoRoute   = errors.New("no default route of this host leads to an Ethernet or Wi-Fi subnet")
	ErrNoAddress = errors.New("no interface of this host has an address in subnet")
)

// Link is an interface of the host.
type Link struct {
	Name, Kind string
	Ethernet   bool // Wi-Fi and TAP devices carry Ethernet frames too.
	Carrier    bool
	Port       bool // whether the link is a port of a bridge or bond
	Ours       bool // whether some instance of weft created the link
	Addrs      []netip.Prefix
}

// Host has the links to choose from.
type Host struct {
	Links []Link
	// Defaults names the links of the main table's default routes, the preferred one first.
	Defaults []string
}

// Choose returns the interface with an address in one of the subnets. Without subnets, it returns that of the best
// default route outside a VPN.
func (h Host) Choose(subnets ...netip.Prefix) (string, error) {
	if len(subnets) == 0 {
		links := h.uplinks()
		if len(links) == 0 {
			return "", ErrNoRoute
		}
		return prefer(links, Link.connected, Link.hasIPv4Subnet)[0].Name, nil
	}
	links := only(h.Links, func(l Link) bool { return l.eligible() && l.inSubnets(subnets) })
	if len(links) == 0 {
		return "", fmt.Errorf("%w %s", ErrNoAddress, subnets[0])
	}
	links = prefer(links, Link.outsideVPN, Link.connected)
	if routed := h.withDefaultRoute(links); len(routed) > 0 {
		return routed[0].Name, nil
	}
	found := names(prefer(links, func(l Link) bool { return SubInterfaceKind(l.Kind) == "" }))
	if len(found) > 1 {
		slices.Sort(found)
		return "", ambiguousError{found, subnets[0]}
	}
	return found[0], nil
}

// Primary returns the interface of the best default route outside a VPN, even while it is unusable. It is for callers
// that ask repeatedly, and must not move to another LAN when a cable is pulled.
func (h Host) Primary() (string, error) {
	links := h.uplinks()
	if len(links) == 0 {
		return "", ErrNoRoute
	}
	return links[0].Name, nil
}

// Uplinks returns the interfaces on a LAN through which the host has a default route.
func (h Host) Uplinks() []string { return names(h.uplinks()) }

// uplinks returns the eligible links with a default route outside a VPN, the preferred one first.
func (h Host) uplinks() []Link {
	return h.withDefaultRoute(only(h.Links, func(l Link) bool { return l.eligible() && l.outsideVPN() }))
}

// Suggestions returns the interfaces to offer to a user who has to name one.
func (h Host) Suggestions() []string {
	return names(only(h.Links, func(l Link) bool { return l.eligible() && l.outsideVPN() && l.connected() && l.hasIPv4Subnet() }))
}

type ambiguousError struct {
	links  []string
	subnet netip.Prefix
}

func (e ambiguousError) Error() string {
	return fmt.Sprintf("%s have addresses in subnet %s", strings.Join(e.links, " and "), e.subnet)
}

// Advise adds to an error of Choose how to name an interface with an option. It returns other errors and nil unchanged.
func Advise(err error, option string) error {
	var several ambiguousError
	switch {
	case errors.As(err, &several):
		return fmt.Errorf("%w; name one, as in %s=%s", err, option, several.links[0])
	case errors.Is(err, ErrNoAddress):
		return fmt.Errorf("%w; name one, as in %s=eth0", err, option)
	case errors.Is(err, ErrNoRoute):
		return fmt.Errorf("%w; name an interface, as in %s=eth0", err, option)
	}
	return err
}

// SubInterfaceKind returns macvlan or ipvlan for a kind of link that Linux treats as such, and "" for all others.
func SubInterfaceKind(kind string) string {
	switch kind {
	case "macvlan", "macvtap":
		return "macvlan"
	case "ipvlan", "ipvtap":
		return "ipvlan"
	}
	return ""
}

// IsIPv4Subnet reports whether an address of the host is in an IPv4 subnet that it can share with other devices.
func IsIPv4Subnet(a netip.Prefix) bool {
	return a.Addr().Is4() && a.Addr().IsGlobalUnicast() && a.Bits() <= 30
}

// dockerBridge matches the names of Docker's own bridges.
var dockerBridge = lazyregexp.New(`^(docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// IsDockerBridge reports whether a name is one that Docker gives to its own bridges.
func IsDockerBridge(name string) bool { return dockerBridge().MatchString(name) }

// eligible reports whether a link can lead to a LAN. A VLAN interface can, whoever created it.
func (l Link) eligible() bool {
	return l.Ethernet && !l.Port && (!l.Ours || l.Kind == "vlan") && !IsDockerBridge(l.Name)
}

// outsideVPN is false for TAP devices, whose kind the kernel calls tun, and the netlink library tuntap.
func (l Link) outsideVPN() bool { return l.Kind != "tun" && l.Kind != "tuntap" }

func (l Link) connected() bool { return l.Carrier }

func (l Link) hasIPv4Subnet() bool { return slices.ContainsFunc(l.Addrs, IsIPv4Subnet) }

func (l Link) inSubnets(subnets []netip.Prefix) bool {
	return slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return !a.IsSingleIP() && slices.ContainsFunc(subnets, a.Overlaps) })
}

// withDefaultRoute returns the links that have a default route, the preferred one first.
func (h Host) withDefaultRoute(links []Link) (routed []Link) {
	for _, name := range h.Defaults {
		routed = append(routed, only(links, func(l Link) bool { return l.Name == name })...)
	}
	return routed
}

// prefer narrows the links down by each condition in turn, except by those that none of them meets.
func prefer(links []Link, conditions ...func(Link) bool) []Link {
	for _, condition := range conditions {
		if better := only(links, condition); len(better) > 0 {
			links = better
		}
	}
	return links
}

func only(links []Link, keep func(Link) bool) []Link {
	return slices.DeleteFunc(slices.Clone(links), func(l Link) bool { return !keep(l) })
}

func names(links []Link) (list []string) {
	for _, l := range links {
		list = append(list, l.Name)
	}
	return list
}
