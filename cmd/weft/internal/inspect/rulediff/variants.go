package rulediff

import (
	"math"
	"net/netip"
	"slices"
	"strings"
)

// variants returns samples that a rule treats in another way than this one: one that meets all its conditions, or for a
// rule that has matched, one for each condition that misses it.
func (c *comparison) variants(s sample, v *visit) (list []sample) {
	for i := range v.rule.conditions {
		cond := &v.rule.conditions[i]
		if !v.matched && cond.holds(v.packet) {
			continue
		}
		changed, ok := c.invert(s, cond, v.packet)
		switch {
		case v.matched && ok:
			list = append(list, changed)
		case v.matched:
		case ok:
			s = changed
		default:
			return nil
		}
	}
	if l, found := linkNamed(c.uplinks, s.link); found && v.matched && v.rule.verdict == route { // The table may have the LAN.
		if neighbor, ok := neighborOn(l); ok {
			list = append(list, s.withPeer(neighbor))
		}
	}
	if v.matched {
		return list
	}
	return []sample{s}
}

// invert returns a sample for which a condition has the other result than for the packet. It fails if the peer cannot
// choose the field, as with marks and states.
func (c *comparison) invert(s sample, cond *condition, p *packet) (changed sample, ok bool) {
	switch {
	case cond.field == opaque:
		s.assumed = s.assumed.toggled(cond.key)
		return s, true
	case cond.field.isAddress():
		return c.invertAddress(s, cond, p)
	case cond.field.isPort():
		return c.invertPort(s, cond, p)
	case cond.field.isLink():
		return c.invertLink(s, cond, p.link(cond.field))
	case cond.field == protocol && !s.server.IsValid():
		for _, name := range slices.Concat(cond.words, []string{"tcp", "udp"}) {
			if slices.Contains(cond.words, name) != slices.Contains(cond.words, p.protocol) {
				s.protocol = name
				return s, true
			}
		}
	}
	return s, false
}

func (c *comparison) invertAddress(s sample, cond *condition, p *packet) (changed sample, ok bool) {
	present := p.address(cond.field)
	if present == p.peer && cond.set != nil && !cond.hasAddress(present) {
		s.assumed = s.assumed.toggled(cond.set.name)
		return s, true
	}
	_, peerOnBridge := linkNamed(c.otherBridges, s.link)
	for _, choice := range c.addressChoices(addressQuery{cond, !cond.hasAddress(present), peerOnBridge}) {
		addr, isLocal := choice.addr, choice.isLocal
		switch {
		case present == p.peer && !isLocal:
			changed, ok = c.movePeer(s, choice)
		case s.outgoing && present == p.client.Addr():
			changed, ok = s, c.network.contains(addr) && !isLocal
			changed.client = netip.AddrPortFrom(addr, s.client.Port())
		case s.inside == aSibling:
			changed, ok = s, c.network.contains(addr) && !isLocal
			changed.target = netip.AddrPortFrom(addr, s.target.Port())
		case !s.outgoing && present == p.target.Addr():
			changed, ok = s, isLocal && !s.bound
			changed.target = netip.AddrPortFrom(addr, s.target.Port())
		}
		if ok {
			return changed, true
		}
	}
	return s, false
}

// movePeer gives the peer another address, and the interface that leads there.
func (c *comparison) movePeer(s sample, to addressChoice) (changed sample, ok bool) {
	if !to.addr.IsGlobalUnicast() || c.network.contains(to.addr) {
		return s, false
	}
	s = s.withPeer(to.addr)
	if to.link != "" {
		s.link = to.link
		return s, c.mayLeadToPeer(s, to.link)
	}
	if c.firewall.isForContainers(s.link) {
		s.link = c.uplinks[0].Name
	}
	return s, true
}

// mayLeadToPeer reports whether the peer of a sample can be behind an interface. That need not exist: a VPN may be down.
// Connections to other bridges are left out: those to Docker's are isolated, and the firewall decides about the others.
func (c *comparison) mayLeadToPeer(s sample, name string) bool {
	if _, found := linkNamed(c.otherBridges, name); found {
		return !s.outgoing
	}
	return name != "" && name != "lo" && !c.firewall.isForContainers(name) && !c.isOwnBridge(name)
}

func (c *comparison) invertLink(s sample, cond *condition, present string) (changed sample, ok bool) {
	if present == "" || c.isOwnBridge(present) {
		return s, false
	}
	var names []string
	for _, l := range slices.Concat(c.uplinks, c.otherBridges) {
		names = append(names, l.Name)
	}
	for _, pattern := range cond.words {
		names = append(names, strings.TrimSuffix(pattern, "*"))
	}
	for _, name := range names {
		if cond.hasLink(name) != cond.hasLink(present) && c.mayLeadToPeer(s, name) {
			return c.onLink(s, name), true
		}
	}
	return s, false
}

// onLink moves the peer behind another interface. It gets another address if its own cannot be there.
func (c *comparison) onLink(s sample, name string) sample {
	s.link = name
	if l, connected := linkWith(c.links, s.peer()); connected && l.Name != name {
		s = s.withPeer(distantPeers[c.family])
	}
	if bridge, found := linkNamed(c.otherBridges, name); found {
		if neighbor, ok := neighborOn(bridge); ok {
			s = s.withPeer(neighbor)
		}
	}
	return s
}

func (c *comparison) invertPort(s sample, cond *condition, p *packet) (changed sample, ok bool) {
	ofClient := cond.field != origDstPort && (cond.field == srcPort) != p.stage.isReply()
	present := cond.hasNumber(uint32(p.port(cond.field)))
	var candidates []uint32
	for _, r := range cond.numbers {
		candidates = append(candidates, r.first, r.last, r.last+1, r.first-1)
	}
	for _, n := range append(candidates, clientPort) {
		if n == 0 || n > math.MaxUint16 || cond.hasNumber(n) == present {
			continue
		}
		port := uint16(n)
		switch {
		case ofClient && p.stage.isReply() && port < firstEphemeralPort: // Such a rule means servers.
		case ofClient:
			s.client = netip.AddrPortFrom(s.client.Addr(), port)
			return s, true
		case s.outgoing && s.inside != theHost || !s.server.IsValid() && !c.published[publishedPort{s.protocol, port}]:
			s.target = netip.AddrPortFrom(s.target.Addr(), port)
			return s, true
		}
	}
	return s, false
}
