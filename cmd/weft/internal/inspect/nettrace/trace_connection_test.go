package nettrace

import (
	"encoding/binary"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPacketShowsPortOfServer(t *testing.T) {
	const syn, ack = 0x02, 0x10
	ipv4 := func(protocol byte) []byte { return []byte{0: 0x45, 9: protocol, 19: 0} }
	ipv6 := func(protocol byte) []byte { return []byte{0: 0x60, 6: protocol, 39: 0} }
	ports := func(source, destination uint16, flags byte) []byte {
		header := []byte{13: flags, 19: 0}
		binary.BigEndian.PutUint16(header, source)
		binary.BigEndian.PutUint16(header[2:], destination)
		return header
	}
	icmp := func(kind byte) []byte { return []byte{0: kind, 7: 0} }
	for name, c := range map[string]struct {
		network, transport []byte
		want               Connection
	}{
		"a SYN to a higher port":  {ipv4(unix.IPPROTO_TCP), ports(40000, 50000, syn), Connection{Proto: "tcp", Port: 50000}},
		"the answer to it":        {ipv6(unix.IPPROTO_TCP), ports(50000, 40000, syn|ack), Connection{Proto: "tcp", Port: 50000, FromServer: true}},
		"data of a client":        {ipv4(unix.IPPROTO_TCP), ports(40000, 6379, ack), Connection{Proto: "tcp", Port: 6379}},
		"data of a server":        {ipv4(unix.IPPROTO_TCP), ports(6379, 40000, ack), Connection{Proto: "tcp", Port: 6379, FromServer: true}},
		"a datagram":              {ipv6(unix.IPPROTO_UDP), ports(40000, 53, 0)[:8], Connection{Proto: "udp", Port: 53}},
		"two high ports":          {ipv4(unix.IPPROTO_UDP), ports(40000, 51820, 0), Connection{Proto: "udp", Port: 51820, Guessed: true}},
		"a ping":                  {ipv4(unix.IPPROTO_ICMP), icmp(8), Connection{Proto: "icmp"}},
		"the answer to a ping":    {ipv6(unix.IPPROTO_ICMPV6), icmp(129), Connection{Proto: "icmp", FromServer: true}},
		"a neighbor solicitation": {ipv6(unix.IPPROTO_ICMPV6), icmp(135), Connection{}},
		"no IP header":            {nil, ports(1, 2, syn), Connection{}},
	} {
		if got := connectionOf(c.network, c.transport); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
