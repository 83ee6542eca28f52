package nettrace

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// Connection is what a single packet tells about its connection.
type Connection struct {
	Proto string // tcp, udp or icmp; "" for all but these, and for ICMP other than a ping
	Port  uint16 // the server's port, or 0 for a ping
	// FromServer is set if the server has sent the packet.
	FromServer bool
	// Guessed is set if neither flags nor ports show which side is the server. The packet then counts as a request.
	Guessed bool
}

// firstClientPort is the lowest port that Linux gives a client by default.
const firstClientPort = 32768

// connectionOf reads the headers of a packet. transport has at least 8 bytes.
func connectionOf(network, transport []byte) Connection {
	const synAck, syn = 0x12, 0x02
	source, destination := binary.BigEndian.Uint16(transport), binary.BigEndian.Uint16(transport[2:])
	fromClientPort, toClientPort := source >= firstClientPort, destination >= firstClientPort
	c := Connection{FromServer: !fromClientPort && toClientPort, Guessed: fromClientPort == toClientPort}
	switch protocol := protocolOf(network); protocol {
	case unix.IPPROTO_UDP:
		c.Proto = "udp"
	case unix.IPPROTO_TCP:
		c.Proto = "tcp"
		if flags := tcpFlags(transport); flags&syn != 0 {
			c.FromServer, c.Guessed = flags&synAck == synAck, false
		}
	case unix.IPPROTO_ICMP, unix.IPPROTO_ICMPV6:
		types := echo[protocol == unix.IPPROTO_ICMPV6]
		if transport[0] != types[0] && transport[0] != types[1] {
			return Connection{}
		}
		return Connection{Proto: "icmp", FromServer: transport[0] == types[1]}
	default:
		return Connection{}
	}
	c.Port = destination
	if c.FromServer {
		c.Port = source
	}
	return c
}

// protocolOf returns the protocol in an IP header, or 0 if that is too short.
func protocolOf(network []byte) byte {
	const protocol4, protocol6 = 9, 6
	switch {
	case len(network) <= protocol4:
		return 0
	case network[0]>>4 == 6:
		return network[protocol6]
	}
	return network[protocol4]
}

// tcpFlags returns the flags in a TCP header, or 0 if that is too short.
func tcpFlags(transport []byte) byte {
	const flags = 13
	if len(transport) <= flags {
		return 0
	}
	return transport[flags]
}
