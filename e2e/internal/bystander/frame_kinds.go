//go:build e2e

package bystander

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
)

const (
	etherTypeIPv4 = 0x0800
	etherTypeARP  = 0x0806
	etherTypeIPv6 = 0x86dd

	protocolHopByHop = 0
	protocolICMP     = 1
	protocolIGMP     = 2
	protocolTCP      = 6
	protocolUDP      = 17
	protocolICMPv6   = 58

	udpHeaderLen   = 8
	dhcpServerPort = 67
)

// services names TCP and UDP ports.
var services = map[uint16]string{53: "DNS", 80: "HTTP", 547: "DHCPv6", 4793: "VXLAN", 5353: "mDNS", 7947: "gossip", 8090: "HTTP"}

// packet is an IPv4 or IPv6 packet.
type packet struct {
	source, destination netip.Addr
	protocol            byte
	payload             []byte
}

func parseIPv4(b []byte) packet {
	headerLen := int(b[0]&0x0f) * 4
	return packet{source: addrOf(b[12:16]), destination: addrOf(b[16:20]), protocol: b[9], payload: b[headerLen:]}
}

func parseIPv6(b []byte) packet {
	p := packet{source: addrOf(b[8:24]), destination: addrOf(b[24:40]), protocol: b[6], payload: b[40:]}
	if p.protocol == protocolHopByHop {
		optionsLen := (int(p.payload[1]) + 1) * 8
		p.protocol = p.payload[0]
		p.payload = p.payload[optionsLen:]
	}
	return p
}

func addrOf(b []byte) netip.Addr {
	addr, _ := netip.AddrFromSlice(b) // Callers pass 4 or 16 bytes.
	return addr
}

// kind names a frame as the network's administrator would. Kinds are so coarse that a host sends all of its own while
// it boots, whatever its timers do.
func (o *Observer) kind(f frame) string {
	switch f.etherType {
	case etherTypeARP:
		return o.arpKind(f)
	case etherTypeIPv4:
		return o.packetKind(parseIPv4(f.payload))
	case etherTypeIPv6:
		return o.packetKind(parseIPv6(f.payload))
	default:
		return fmt.Sprintf("EtherType %#04x", f.etherType)
	}
}

func (o *Observer) arpKind(f frame) string {
	sender, target := addrOf(f.payload[14:18]), addrOf(f.payload[24:28])
	senderOwner, targetOwner := o.owner(sender.String()), o.owner(target.String())
	switch {
	case targetOwner == unknownOwner:
		return "ARP for " + target.String()
	case sender.IsUnspecified() && targetOwner == hostOwner:
		return "ARP"
	case sender.IsUnspecified():
		return "ARP probe for " + targetOwner
	case senderOwner != o.owner(f.source):
		return "ARP in the name of " + senderOwner
	case sender == target && senderOwner != hostOwner:
		return "ARP announcement"
	default:
		return "ARP"
	}
}

func (o *Observer) packetKind(p packet) string {
	if destination := p.destination.String(); destination == transit4 || destination == transit6 {
		return "forwarded packet to " + destination
	}
	switch p.protocol {
	case protocolICMP:
		return "ICMP"
	case protocolIGMP:
		return "multicast membership"
	case protocolICMPv6:
		return icmpv6Kind(p.payload[0])
	case protocolTCP, protocolUDP:
		return o.serviceKind(p)
	default:
		return fmt.Sprintf("IP protocol %d", p.protocol)
	}
}

func icmpv6Kind(messageType byte) string {
	switch messageType {
	case 131, 132, 143:
		return "multicast membership"
	case 133, 135, 136:
		return "neighbor discovery"
	case 130:
		return "multicast query"
	case 134:
		return "router advertisement"
	default:
		return "ICMP"
	}
}

func (o *Observer) serviceKind(p packet) string {
	source, destination := binary.BigEndian.Uint16(p.payload), binary.BigEndian.Uint16(p.payload[2:])
	if p.protocol == protocolUDP && destination == dhcpServerPort {
		chaddr := net.HardwareAddr(p.payload[udpHeaderLen:][28:34])
		if chaddr.String() == o.host.MAC {
			return "DHCP"
		}
		return "DHCP for another client"
	}
	for _, port := range []uint16{destination, source} {
		if name, ok := services[port]; ok {
			return name
		}
	}
	return fmt.Sprintf("IP protocol %d to port %d", p.protocol, destination)
}
