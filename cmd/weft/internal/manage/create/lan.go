package create

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/macfilter"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/slaac"
)

// lan is the host's connection to a LAN.
type lan struct {
	hostinfo.Link
	newVLAN bool         // newVLAN means that the plugin has to create the link.
	subnet  netip.Prefix // subnet is zero if the host has no address there.
	router  netip.Addr
}

// leases reports whether the request leaves the addresses to the LAN's DHCP server.
func (r Request) leases() bool {
	return r.lan && !r.given.addresses.IsValid() && !r.given.hasAddressSource()
}

// completeRange returns the request with a short range turned into addresses of the LAN.
func (r Request) completeRange(host hostinfo.Topology) (Request, error) {
	if r.shortRange == "" {
		return r, nil
	}
	l, err := findLAN(host, r.given)
	if err != nil {
		return r, err
	}
	subnet := l.subnet
	if len(r.given.subnets) > 0 {
		subnet = r.given.subnets[0]
	}
	if subnet.Bits() < 24 {
		return r, argumentErrorf("--range %s: ambiguous on the LAN of %s; write the whole first address, as in 192.168.1.200-220", r.shortRange, l.Name)
	}
	a := subnet.Addr().As4()
	r.given.addresses, err = parseRange(fmt.Sprintf("%d.%d.%d.%s", a[0], a[1], a[2], r.shortRange))
	if err != nil {
		return r, argumentErrorf("--range: %w", err)
	}
	return r, nil
}

// needsIPVLAN reports whether macvlan cannot work on a link. An access point accepts only one MAC address from each
// station, and the kernel does not mix the two modes on one parent.
func (c Command) needsIPVLAN(link string) bool {
	wireless := func(l hostinfo.Link) bool {
		return l.Wireless && (l.Name == link || l.PortOf == link && c.isBond(link))
	}
	shim := func(l hostinfo.Link) bool {
		return lanlink.SubInterfaceKind(l.Kind) == "ipvlan" && (l.Name == link || l.Card == link)
	}
	ipvlan := func(n engine.Network) bool {
		return n.Options["parent"] == link && (n.Driver == "ipvlan" || input.Keyword(n.Options["mode"]) == "ipvlan")
	}
	return slices.ContainsFunc(c.Host.Links, wireless) || slices.ContainsFunc(c.Host.Links, shim) || slices.ContainsFunc(c.Networks, ipvlan)
}

func (c Command) isBond(link string) bool {
	return slices.ContainsFunc(c.Host.Links, func(l hostinfo.Link) bool { return l.Name == link && l.Kind == "bond" })
}

// hasOwnMACs reports whether the containers of a LAN network have other MAC addresses than their parent.
func (n network) hasOwnMACs() bool {
	return input.Keyword(n.options["mode"]) == "macvlan" && input.Keyword(n.options["macvlan_mode"]) != "passthru"
}

// warnOfHypervisor warns if the host is a virtual machine whose switch filters MAC addresses by default.
func (c Command) warnOfHypervisor(n network) {
	advice, filters := macfilter.HypervisorAdvice(c.Host.Vendor)
	if filters && n.hasOwnMACs() {
		c.Warn(fmt.Sprintf("the hypervisor (%s) may drop the frames of containers; %s", c.Host.Vendor, advice))
	}
}

// planLAN completes a request for a LAN network.
func (c Command) planLAN(r Request) (network, lan, error) {
	n := r.given.clone()
	l, err := findLAN(c.Host, n)
	if err != nil {
		return n, l, err
	}
	n.options["parent"] = l.Name
	if c.needsIPVLAN(l.Name) {
		setDefault(n.options, "mode", "ipvlan")
	}
	setDefault(n.options, "mode", "macvlan")
	setDefault(n.options, plugin.OptionAdvertiseCount, plugin.NoAnnouncements)
	if l.subnet.IsValid() {
		setDefault(n.options, "host_access", "true")
	}
	if n.ipv6 {
		n.placeholders = slaac.RandomSubnet()
	}
	if r.leases() {
		n.ipam["dhcp"] = l.Name
	}
	if len(n.subnets) == 0 && l.subnet.IsValid() {
		n.subnets = []netip.Prefix{l.subnet}
	}
	if len(n.subnets) == 0 {
		if l.newVLAN || n.addresses.IsValid() || n.gateway.IsValid() {
			return n, l, argumentErrorf("%s: this host has no address there, so the LAN's subnet and router are unknown; add --subnet and --gateway", l.Name)
		}
		return n, l, nil
	}
	if n.subnets[0].Contains(l.router) && !n.gateway.IsValid() {
		// Without --gateway, the engine might take a gateway from the range. The user has not chosen this gateway, so
		// the network still follows a new router.
		n.gateway = l.router
		setDefault(n.options, record.OptionFollowRouter, "true")
	}
	return n, l, cmp.Or(n.checkGateway(), l.checkRange(n))
}

// vlanName matches the name of a VLAN interface, as in eth0.10 and eth0.10.20.
var vlanName = lazyregexp.New(`^(.+?)(\.\d+){1,2}$`)

// findLAN returns the LAN of the given parent, else the one with the given addresses, else that of the default route.
func findLAN(host hostinfo.Topology, n network) (lan, error) {
	wanted := n.addresses.From()
	if len(n.subnets) > 0 {
		wanted = n.subnets[0].Addr()
	}
	choices := lanChoices(host)
	advice := "name the LAN's interface with --parent"
	if names := choices.Suggestions(); len(names) > 0 {
		advice += ": " + strings.Join(names, ", ")
	}
	if parent := n.options["parent"]; parent != "" {
		return namedLAN(host, parent, wanted, advice)
	}
	var subnets []netip.Prefix
	if wanted.IsValid() {
		subnets = append(subnets, netip.PrefixFrom(wanted, wanted.BitLen()))
	}
	name, err := choices.Choose(subnets...)
	if errors.Is(err, lanlink.ErrNoAddress) {
		if len(n.subnets) > 0 {
			return lan{}, argumentErrorf("--subnet %s: this host has no address in it; %s", n.subnets[0], advice)
		}
		name, err = choices.Choose() // checkRange then names the LAN that the range has missed.
	}
	if err != nil {
		return lan{}, fmt.Errorf("--lan: %w; %s", err, advice)
	}
	l, err := namedLAN(host, name, wanted, advice)
	if err == nil && !l.subnet.IsValid() {
		err = fmt.Errorf("--lan: %w; %s", lanlink.ErrNoRoute, advice)
	}
	return l.onCard(host), err
}

// lanChoices describes the host for the choice of the LAN's interface.
func lanChoices(host hostinfo.Topology) (h lanlink.Host) {
	for _, l := range host.Links {
		h.Links = append(h.Links, lanlink.Link{
			Name: l.Name, Kind: l.Kind, Ethernet: l.Ethernet, Carrier: l.Carrier, Port: l.PortOf != "", Ours: l.Ours, Addrs: l.Addrs,
		})
	}
	for _, g := range host.Gateways {
		h.Defaults = append(h.Defaults, g.Link)
	}
	return h
}

// onCard replaces a shim with the card below it, if that has an address on the LAN too. At boot, a script may create the
// shim only after Docker has started its containers.
//
// parent=auto stays with the shim: its default route names the router, and dhcp=auto must match a parent= that names it.
// This step is outside lanlink because only --lan writes all of a network's options together. The driver and the IPAM
// choose in separate requests, and neither can change the other's option.
func (l lan) onCard(host hostinfo.Topology) lan {
	for _, card := range host.Links {
		if card.Name == l.Card && lanOf(host, card, l.subnet.Addr()).subnet == l.subnet {
			card.Addrs = slices.Concat(card.Addrs, l.Addrs) // A range must avoid the addresses of both.
			l.Link = card
			break
		}
	}
	return l
}

func namedLAN(host hostinfo.Topology, parent string, wanted netip.Addr, advice string) (lan, error) {
	find := func(name string) int {
		return slices.IndexFunc(host.Links, func(l hostinfo.Link) bool { return l.Name == name })
	}
	i := find(parent)
	if i < 0 {
		if m := vlanName().FindStringSubmatch(parent); m != nil && find(m[1]) >= 0 {
			return lan{Name: parent, newVLAN: true}, nil
		}
		return lan{}, argumentErrorf("--parent %s: no such interface; %s", parent, advice)
	}
	switch link := host.Links[i]; {
	case !link.Ethernet:
		return lan{}, argumentErrorf("--parent %s: neither Ethernet nor Wi-Fi; %s", parent, advice)
	case link.PortOf != "":
		return lan{}, argumentErrorf("--parent %s: a port of %s; write --parent %[2]s", parent, link.PortOf)
	case !link.Up:
		return lan{}, fmt.Errorf("--parent %s: the interface is down; type ip link set %[1]s up", parent)
	default:
		return lanOf(host, link, wanted), nil
	}
}

// lanOf returns the LAN of a link. Of several subnets, it prefers the one with the wanted address, then the router's.
func lanOf(host hostinfo.Topology, link hostinfo.Link, wanted netip.Addr) lan {
	l := lan{Link: link}
	for _, g := range host.Gateways {
		if g.Link == link.Name {
			l.router = cmp.Or(l.router, g.Router)
		}
	}
	for _, a := range link.Addrs {
		if !lanlink.IsIPv4Subnet(a) {
			continue
		}
		if a.Contains(wanted) {
			l.subnet = a.Masked()
			break
		}
		if !l.subnet.IsValid() || a.Contains(l.router) {
			l.subnet = a.Masked()
		}
	}
	return l
}

// checkRange rejects a range that leaves the subnet, or has the address of the router or the host.
func (l lan) checkRange(n network) error {
	r, subnet := n.addresses, n.subnets[0]
	if !r.IsValid() {
		return nil
	}
	advice := "choose addresses that no device and no DHCP server uses, as in --range " + l.exampleRange(n)
	if !subnet.Contains(r.From()) || !subnet.Contains(r.To()) {
		return argumentErrorf("--range %s: not within %s, the LAN of %s; %s", r, subnet, l.Name, advice)
	}
	if r.Contains(n.gateway) {
		return argumentErrorf("--range %s: includes the router, %s; %s", r, n.gateway, advice)
	}
	for _, a := range l.Addrs {
		if r.Contains(a.Addr()) {
			return argumentErrorf("--range %s: includes this host, %s; %s", r, a.Addr(), advice)
		}
	}
	return nil
}

// exampleRange returns an eighth of the subnet, near its end, that has neither the router nor the host.
func (l lan) exampleRange(n network) string {
	const placeholder = "FIRST-LAST"
	if len(n.subnets) == 0 {
		return placeholder
	}
	subnet := n.subnets[0]
	broadcast := netipx.PrefixLastIP(subnet)
	for last := broadcast; subnet.Contains(last); {
		part := netip.PrefixFrom(last, min(subnet.Bits()+3, 32)).Masked()
		hasHost := slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return part.Contains(a.Addr()) })
		if last != broadcast && part.Addr() != subnet.Addr() && !hasHost && !part.Contains(n.gateway) {
			return netipx.RangeOfPrefix(part).String()
		}
		last = part.Addr().Prev()
	}
	return placeholder
}

// summary describes a new network on the LAN.
func (l lan) summary(n network) []string {
	lines := []string{fmt.Sprintf("Created %s on the LAN of %s.", n.name, l.Name)}
	leased := n.ipam["dhcp"] != ""
	if leased {
		lines = append(lines, "Containers get their addresses from the LAN's DHCP server.")
	}
	if n.addresses.IsValid() {
		lines = append(lines, fmt.Sprintf("Containers get %s. Keep these out of your router's DHCP range.", n.addresses))
	}
	if leased && l.newVLAN {
		lines = append(lines, "The VLAN is new, so no server was asked yet. If it has none, create the network with --range.")
	}
	if leased && input.Keyword(n.options["mode"]) == "ipvlan" {
		lines = append(lines, "They share this host's MAC address. If the router does not accept that, use --range.")
	}
	if !leased && !n.gateway.IsValid() {
		lines = append(lines, "This host knows no router there, so containers reach only the LAN. --gateway names one.")
	}
	if n.ipv6 {
		lines = append(lines, "They take IPv6 addresses from the router's advertisements. Only its firewall keeps the internet from these.")
	}
	hostAccess, _ := input.Bool(n.options["host_access"])
	if !l.subnet.IsValid() && !hostAccess {
		lines = append(lines, "This host has no address there, so it reaches the containers only through a router.")
	}
	return lines
}
