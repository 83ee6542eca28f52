package gateway

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// LAN is the link through which a network shares a LAN. Its facts are zero if the network has its
// own subnet.
type LAN struct {
	datapath.LinkFacts
	Routers []netip.Addr // used by the host through the link
	Traits  mode.Traits  // of the network
	// Chosen reports whether the subnet and the gateway of a network were chosen automatically.
	// ours is false if that is unknown.
	Chosen func(pool netip.Prefix, gateway netip.Addr) (subnet, address, ours bool)
	Log    logrus.FieldLogger
}

// router returns the host's own router in a subnet, or the zero Addr.
func (l LAN) router(in netip.Prefix) netip.Addr {
	for _, a := range l.Routers {
		if in.Contains(a) {
			return a
		}
	}
	return netip.Addr{}
}

// subnet returns the LAN's subnet, preferably one with a router that the host knows, or the zero
// Prefix if the host has no address of the family.
func (l LAN) subnet(f record.Family) netip.Prefix {
	var found netip.Prefix
	for _, a := range l.Addrs {
		if !f.Of(a.Addr()) || a.IsSingleIP() || a.Addr().IsLinkLocalUnicast() {
			continue
		}
		if l.router(a).IsValid() {
			return a.Masked()
		}
		if !found.IsValid() {
			found = a.Masked()
		}
	}
	return found
}

// askEngine reports whether the engine should reserve a gateway address although the user set none. The engine reserves
// the first address. That is right only if the LAN's router has it: it keeps the address from containers.
func (l LAN) askEngine(f record.Family) bool {
	p := l.subnet(f)
	r := l.router(p)
	if !r.IsValid() {
		return !l.Traits.Parent
	}
	return r == p.Addr().Next()
}

// Skip returns the answer to GwAllocCheck for one family.
func (l LAN) Skip(o record.Options, f record.Family) bool {
	return l.Traits.SkipGateway(o, f) || l.Traits.LAN != "" && !l.askEngine(f)
}

// Settle sets the gateway of each subnet to that of the LAN, unless the user set one. before has
// the subnets of the network if it exists already. Modern engines have called Skip before.
func (l LAN) Settle(n *record.Network, before []record.Subnet, modern bool) error {
	if len(n.Subnets) == 0 && !l.Traits.Parent && !n.Options.NoAntispoof { // --ipam-driver null
		l.Log.Warnf("containers get no address, and weft drops what they send from one of their own; for addresses from the LAN's DHCP server, use --ipam-driver weft:latest --ipam-opt dhcp=%s", l.Traits.LAN)
	}
	for i := range n.Subnets {
		s := &n.Subnets[i]
		f := record.FamilyOf(s.Pool.Addr())
		guessed, typed := l.typed(*s, modern && l.Skip(n.Options, f))
		if at := slices.IndexFunc(before, func(b record.Subnet) bool { return b.Pool == s.Pool }); at >= 0 {
			if !typed {
				s.Gateway = before[at].Gateway
			}
			continue
		}
		if err := l.refuseAutomatic(*n, *s, typed); err != nil {
			return err
		}
		if err := l.checkBridgeSubnet(*n, *s); err != nil {
			return err
		}
		if l.Traits.SkipGateway(n.Options, f) {
			continue
		}
		own, what := l.router(s.Pool), "the default gateway on"
		if !l.Traits.Parent && !slices.ContainsFunc(l.Routers, f.Of) { // the host itself, as on a bridge for containers
			own, what = l.own(s.Pool), "the host's own address on"
		}
		switch {
		case guessed:
			l.replaceGuess(s, own, what)
		case !typed && own.IsValid() && own != s.Gateway.Addr() && looksGuessed(*s):
			return fmt.Errorf("gateway %s: %s %s is %s; add --gateway %s, and for another one also --ipam-driver weft:latest",
				s.Gateway.Addr(), what, l.Name, own, own)
		}
		if err := l.checkOwnGateway(n.Mode, *s); err != nil {
			return err
		}
	}
	return nil
}

// typed reports what is known of a subnet's gateway: chosen automatically (guessed) or set by the
// user. Both are false if neither is known. asked means that the engine does not choose one here.
func (l LAN) typed(s record.Subnet, asked bool) (guessed, typed bool) {
	if !s.Gateway.IsValid() {
		return true, false
	}
	if _, guess, ours := l.Chosen(s.Pool, s.Gateway.Addr()); ours {
		return guess, !guess
	}
	return false, asked
}

// checkBridgeSubnet rejects a subnet that overlaps with the existing bridge's without being the
// same, and logs a warning if the bridge is in another subnet.
func (l LAN) checkBridgeSubnet(n record.Network, s record.Subnet) error {
	if l.Traits.Parent {
		return nil
	}
	if err := Fits(n, "bridge", l.LinkFacts); err != nil {
		return err
	}
	has := l.subnet(record.FamilyOf(s.Pool.Addr()))
	if has.IsValid() && !l.overlaps(s.Pool) {
		l.Log.Warnf("subnet %s: bridge %s has %s, so the LAN cannot reach the containers; if that is not intended, use --subnet %s",
			s.Pool, l.Name, netip.PrefixFrom(l.own(has), has.Bits()), has)
	}
	return nil
}

// replaceGuess replaces an automatically chosen gateway by the host's own router, or by none. On a
// bridge without a router, it uses the host's address there. what describes the new gateway.
func (l LAN) replaceGuess(s *record.Subnet, own netip.Addr, what string) {
	switch {
	case own.IsValid():
		s.Gateway = netip.PrefixFrom(own, s.Pool.Bits())
		l.Log.Infof("gateway %s: %s %s", own, what, l.Traits.LAN)
	case !l.Traits.Parent:
		// The bridge has no address in the subnet. Keep the first one, as on other bridges.
	case s.Pool.Addr().Is4():
		s.Gateway = netip.Prefix{}
		l.Log.Warnf("subnet %s: no --gateway, and this host has no default route through %s in it, so containers reach only the LAN; create the network with --gateway",
			s.Pool, l.Traits.LAN)
	default:
		s.Gateway = netip.Prefix{}
		l.Log.Infof("subnet %s: no --gateway, so containers use the router that the LAN advertises", s.Pool)
	}
}

// refuseAutomatic rejects an automatically chosen subnet on a LAN that has another one: no device there could reach its
// addresses.
func (l LAN) refuseAutomatic(n record.Network, s record.Subnet, typed bool) error {
	lan := l.subnet(record.IPv4)
	if n.Internal || n.Options.Egress == record.EgressNone || !s.Pool.Addr().Is4() || !lan.IsValid() || l.overlaps(s.Pool) {
		return nil
	}
	automatic, _, ours := l.Chosen(s.Pool, s.Gateway.Addr())
	if !ours {
		automatic = !typed && looksAutomatic(s.Pool)
	}
	if !automatic {
		return nil
	}
	gateway := "ADDRESS, that of the LAN's router"
	router := l.router(lan)
	if router.IsValid() {
		gateway = router.String()
	}
	lease := fmt.Sprintf(", or for addresses from the LAN's DHCP server, --ipam-driver weft:latest --ipam-opt dhcp=%s", l.Name)
	if l.Traits.Parent {
		return fmt.Errorf("subnet %s was chosen automatically, but parent %s is in %s; add --subnet %s --gateway %s%s", s.Pool, l.Name, lan, lan, gateway, lease)
	}
	if !router.IsValid() { // the host itself, as on a bridge for containers
		gateway, lease = l.own(lan).String(), ""
	}
	// weft's IPAM probes the addresses. The engine's rejects a second network with the same
	// subnet.
	return fmt.Errorf("subnet %s was chosen automatically, but bridge %s is in %s; add --ipam-driver weft:latest --subnet %s --gateway %s%s",
		s.Pool, l.Name, lan, lan, gateway, lease)
}

// overlaps reports whether one of the host's subnets on the link overlaps with p.
func (l LAN) overlaps(p netip.Prefix) bool {
	return slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Masked().Overlaps(p) })
}

// own returns the host's address in a subnet.
func (l LAN) own(in netip.Prefix) netip.Addr {
	for _, a := range l.Addrs {
		if a.Masked() == in {
			return a.Addr()
		}
	}
	return netip.Addr{}
}

// checkOwnGateway rejects the host itself as gateway: sub-interfaces do not reach their parent's
// host, unless a switch returns their frames.
func (l LAN) checkOwnGateway(mode string, s record.Subnet) error {
	if l.Traits.MeetsHost || !slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Addr() == s.Gateway.Addr() }) {
		return nil
	}
	return fmt.Errorf("gateway %s is this host's own address on %s, which containers of mode %s cannot reach; set --gateway to the LAN's router", s.Gateway.Addr(), l.Name, mode)
}

// looksGuessed reports whether an IPAM may have chosen the gateway: it is the first address of the
// subnet, or may be the first of a range.
func looksGuessed(s record.Subnet) bool {
	b := s.Gateway.Addr().AsSlice()
	return s.Gateway.Addr() == s.Pool.Addr().Next() || b[len(b)-1]%8 == 0
}

// looksAutomatic reports whether p is in the engine's default address pools.
func looksAutomatic(p netip.Prefix) bool {
	return p.Bits() == 16 && netip.MustParsePrefix("172.16.0.0/12").Contains(p.Addr()) ||
		p.Bits() == 20 && netip.MustParsePrefix("192.168.0.0/16").Contains(p.Addr())
}

// Fits rejects subnets that overlap with one of the parent's or bridge's without being the same:
// then the host and the containers would disagree about which addresses are on the link.
func Fits(n record.Network, what string, f datapath.LinkFacts) error {
	for _, s := range n.Subnets {
		for _, a := range f.Addrs {
			if p := a.Masked(); p.Overlaps(s.Pool) && p != s.Pool && !p.IsSingleIP() {
				return fmt.Errorf("subnet %s does not fit %s %s, which has %s; use --subnet %s, and for a part of it --ip-range or the DHCP server's settings", s.Pool, what, f.Name, a, p)
			}
		}
	}
	return nil
}
