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

// LAN is the link through which a network shares a LAN. Its LinkFacts are zero if the network has its own subnet.
type LAN struct {
	datapath.LinkFacts
	Routers []netip.Addr // the routers that the host uses through the link
	Traits  mode.Traits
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

// subnet returns the LAN's subnet, preferably a subnet with a router that the host knows. It returns the zero Prefix if
// the host has no address of the family.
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

// needsEngineGateway reports whether the engine should reserve a gateway address although the user set none. The engine
// reserves the first address, which keeps that address from containers. That is right only if the LAN's router has the
// first address.
func (l LAN) needsEngineGateway(f record.Family) bool {
	p := l.subnet(f)
	r := l.router(p)
	if !r.IsValid() {
		return !l.Traits.Parent
	}
	return r == p.Addr().Next()
}

// Skip reports whether the engine should skip the allocation of a gateway address for one family. It is the response to
// GwAllocCheck.
func (l LAN) Skip(o record.Options, f record.Family) bool {
	return l.Traits.SkipGateway(o, f) || l.Traits.LAN != "" && !l.needsEngineGateway(f)
}

// Settle sets the gateway of each subnet to the LAN's router, unless the user set a gateway. before holds the subnets
// of the network if it exists already. modern means that the engine has called GwAllocCheck, and so Skip, before.
func (l LAN) Settle(n *record.Network, before []record.Subnet, modern bool) error {
	if len(n.Subnets) == 0 && !l.Traits.Parent && !n.Options.NoAntispoof { // the network was created with --ipam-driver null
		l.Log.Warnf("containers get no address, and weft drops what they send from one of their own; "+
			"for addresses from the LAN's DHCP server, use --ipam-driver weft:latest --ipam-opt dhcp=%s", l.Traits.LAN)
	}
	for i := range n.Subnets {
		s := &n.Subnets[i]
		f := record.FamilyOf(s.Pool.Addr())
		guessed, typed := l.gatewayOrigin(*s, modern && l.Skip(n.Options, f))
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
		if !l.Traits.Parent && !slices.ContainsFunc(l.Routers, f.Of) { // without a router on the bridge, the host itself is the gateway
			own, what = l.hostAddr(s.Pool), "the host's own address on"
		}
		switch {
		case guessed:
			l.replaceGuess(s, own, what)
			if n.Options.FollowRouter == nil && l.router(s.Pool).Is4() {
				n.Options.FollowRouter = new(true)
			}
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

// gatewayOrigin reports whether a subnet's gateway was chosen automatically (guessed) or set by the user (typed). Both
// are false if that is unknown. skipped means that the engine was told not to choose a gateway.
func (l LAN) gatewayOrigin(s record.Subnet, skipped bool) (guessed, typed bool) {
	if !s.Gateway.IsValid() {
		return true, false
	}
	if _, guess, ours := l.Chosen(s.Pool, s.Gateway.Addr()); ours {
		return guess, !guess
	}
	return false, skipped
}

// checkBridgeSubnet rejects a subnet that overlaps with the existing bridge's subnet without being the same, and logs a
// warning if the bridge is in another subnet.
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
			s.Pool, l.Name, netip.PrefixFrom(l.hostAddr(has), has.Bits()), has)
	}
	return nil
}

// replaceGuess replaces an automatically chosen gateway by the host's own router, or by none. On a bridge without a
// router, it uses the host's address on the bridge. what describes the new gateway.
func (l LAN) replaceGuess(s *record.Subnet, own netip.Addr, what string) {
	switch {
	case own.IsValid():
		s.Gateway = netip.PrefixFrom(own, s.Pool.Bits())
		l.Log.Infof("gateway %s: %s %s", own, what, l.Traits.LAN)
	case !l.Traits.Parent:
		// The bridge has no address in the subnet. Keep the subnet's first address as the gateway, as on other bridges.
	case s.Pool.Addr().Is4():
		s.Gateway = netip.Prefix{}
		l.Log.Warnf("subnet %s: no --gateway, and this host has no default route through %s in it, so containers reach only the LAN; "+
			"create the network with --gateway",
			s.Pool, l.Traits.LAN)
	default:
		s.Gateway = netip.Prefix{}
		l.Log.Infof("subnet %s: no --gateway, so containers use the router that the LAN advertises", s.Pool)
	}
}

// refuseAutomatic rejects an automatically chosen subnet on a LAN that has a different subnet, because no device on the
// LAN could reach the containers' addresses.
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
	gateway := "ADDRESS (the LAN's router)"
	router := l.router(lan)
	if router.IsValid() {
		gateway = router.String()
	}
	source := fmt.Sprintf(" and an --ip-range that no DHCP server uses, or for leases, --ipam-driver weft:latest --ipam-opt dhcp=%s", l.Name)
	if ours {
		source += " (Compose 2.0 to 5.5.0 drops ipam: options)"
	}
	if l.Traits.Parent {
		// The command comes first: whoever adds only the subnet gets addresses that the router leases to others.
		return fmt.Errorf("use `weft network create NAME --lan --parent %s -o mode=%s`, and in Compose `external: true`: "+
			"subnet %s was chosen automatically, but parent %s is in %s; or add --subnet %s --gateway %s%s",
			l.Name, n.Mode, s.Pool, l.Name, lan, lan, gateway, source)
	}
	if !router.IsValid() { // without a router on the bridge, the host itself is the gateway
		gateway, source = l.hostAddr(lan).String(), ""
	}
	// Suggest weft's IPAM, which probes addresses. The engine's IPAM rejects a second network with the same subnet.
	return fmt.Errorf("subnet %s was chosen automatically, but bridge %s is in %s; add --ipam-driver weft:latest --subnet %s --gateway %s%s",
		s.Pool, l.Name, lan, lan, gateway, source)
}

// overlaps reports whether one of the host's subnets on the link overlaps with p.
func (l LAN) overlaps(p netip.Prefix) bool {
	return slices.ContainsFunc(l.Addrs, func(a netip.Prefix) bool { return a.Masked().Overlaps(p) })
}

// hostAddr returns the host's address in a subnet.
func (l LAN) hostAddr(in netip.Prefix) netip.Addr {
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
	return fmt.Errorf("gateway %s is this host's own address on %s, which containers of mode %s cannot reach; set --gateway to the LAN's router",
		s.Gateway.Addr(), l.Name, mode)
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

// Fits rejects a subnet that overlaps with a subnet of the parent or bridge without being the same. The host and the
// containers would disagree about which addresses are on the link.
func Fits(n record.Network, what string, f datapath.LinkFacts) error {
	for _, s := range n.Subnets {
		for _, a := range f.Addrs {
			if p := a.Masked(); p.Overlaps(s.Pool) && p != s.Pool && !p.IsSingleIP() {
				return fmt.Errorf("subnet %s does not fit %s %s, which has %s; "+
					"use --subnet %s, and for a part of it --ip-range or the DHCP server's settings", s.Pool, what, f.Name, a, p)
			}
		}
	}
	return nil
}
