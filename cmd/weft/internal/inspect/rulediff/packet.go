package rulediff

import (
	"net/netip"
	"slices"
)

// stage numbers the packets of a connection that are followed.
type stage int

const (
	firstRequest stage = iota
	firstReply
	laterRequest
	laterReply
	// The proxy's own connection to the container follows.
	proxyRequest
	proxyReply
	stages
)

func (s stage) isReply() bool { return s%2 == 1 }
func (s stage) isNew() bool   { return s == firstRequest || s == proxyRequest }

// packet is a packet on its way through the host, with the state of its connection.
type packet struct {
	stage    stage
	protocol string
	in, out  string
	src, dst netip.AddrPort
	mark     uint32

	client, target netip.AddrPort // the ends of the connection before NAT
	source, server netip.AddrPort // the same after NAT; zero until a chain has translated them
	connMark       uint32
	markUnknown    bool // whether a mark has got a value that is not known
	untracked      bool
	early          bool // whether connection tracking has not seen the packet yet

	peer       netip.Addr // the end that is outside the network
	clientLink string     // where a client outside the network has sent its request, or ""
	assumed    assumptions
	local      []netip.Addr // the addresses of the host
}

func (p *packet) address(f field) netip.Addr {
	switch f {
	case srcAddr:
		return p.src.Addr()
	case dstAddr:
		return p.dst.Addr()
	case origSrcAddr:
		return p.client.Addr()
	default:
		return p.target.Addr()
	}
}

func (p *packet) port(f field) uint16 {
	switch f {
	case srcPort:
		return p.src.Port()
	case dstPort:
		return p.dst.Port()
	default:
		return p.target.Port()
	}
}

func (p *packet) link(f field) string {
	if f == inLink {
		return p.in
	}
	return p.out
}

// has reports whether a field whose values are words has this one.
func (p *packet) has(f field, word string) bool {
	switch f {
	case ipFamily:
		return (word == "ipv4") == p.src.Addr().Is4()
	case protocol:
		return word == p.protocol
	case direction:
		return (word == "reply") == p.stage.isReply()
	case srcType:
		return word == p.addressType(p.src.Addr())
	case dstType:
		return word == p.addressType(p.dst.Addr())
	default:
		return p.hasState(word)
	}
}

func (p *packet) addressType(addr netip.Addr) string {
	if slices.Contains(p.local, addr) {
		return "local"
	}
	return "unicast"
}

func (p *packet) hasState(word string) bool {
	switch {
	case p.untracked:
		return word == "untracked"
	case p.early:
		return word == "invalid"
	case word == "dnat":
		return p.server.IsValid() && p.server != p.target
	case word == "snat":
		return p.source.IsValid() && p.source != p.client
	case p.stage.isNew():
		return word == "new"
	}
	return word == "established"
}

// isBound reports whether NAT at a hook is decided, so that further chains for NAT do not see the packet.
func (p *packet) isBound(hook string) bool {
	switch {
	case !p.stage.isNew(), p.untracked:
		return true
	case natPriority(hook) == dstNATPriority:
		return p.server.IsValid()
	}
	return p.source.IsValid()
}

// translate applies the NAT of the connection at a hook.
func (p *packet) translate(hook string) {
	atDestination := natPriority(hook) == dstNATPriority
	switch {
	case p.stage.isReply() && atDestination:
		p.dst = p.client
	case p.stage.isReply():
		p.src = p.target
	case atDestination && p.server.IsValid():
		p.dst = p.server
	case !atDestination && p.source.IsValid():
		p.src = p.source
	}
}

// begin makes the packet the next one of its connection, as it arrives from an interface.
func (p *packet) begin(s stage, in string) {
	p.stage, p.in, p.out, p.mark = s, in, "", 0
	p.src, p.dst = p.client, p.target
	if !s.isReply() {
		return
	}
	p.src, p.dst = p.target, p.client
	if p.server.IsValid() {
		p.src = p.server
	}
	if p.source.IsValid() {
		p.dst = p.source
	}
}
