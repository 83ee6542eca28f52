package lan

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// SendTCPKeepalive sends an empty segment from a service address to a client on a link. Its sequence number is random,
// and so almost always outside the window, which makes the client send an ACK. It does not repeat a lost frame.
func (s *Socket) SendTCPKeepalive(index int, mac datapath.MAC, service, client netip.AddrPort) error {
	const tcpLen, flagACK = 20, 0x10
	packet := make([]byte, ipv4Len+tcpLen)
	header, segment := packet[:ipv4Len], packet[ipv4Len:]
	header[0], header[8], header[9] = 4<<4|ipv4Len/4, 64, unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(header[2:], uint16(len(packet)))
	copy(header[12:], service.Addr().AsSlice())
	copy(header[16:], client.Addr().AsSlice())
	binary.BigEndian.PutUint16(header[10:], datapath.Checksum(header, 0))

	binary.BigEndian.PutUint16(segment, service.Port())
	binary.BigEndian.PutUint16(segment[2:], client.Port())
	binary.BigEndian.PutUint32(segment[4:], rand.Uint32())
	segment[12], segment[13] = tcpLen/4<<4, flagACK
	binary.BigEndian.PutUint16(segment[16:], datapath.Checksum(packet[12:], unix.IPPROTO_TCP+tcpLen))

	to := unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(unix.ETH_P_IP)}
	err := unix.Sendto(s.fd, ethernet(mac, datapath.ServiceMAC, unix.ETH_P_IP, packet), 0, &to)
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.ENETDOWN) {
		return nil
	}
	return err
}
