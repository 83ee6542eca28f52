package nettrace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// ARPSocket sends ARP requests from a link's own MAC address. It sees the link's ARP packets in both directions, and
// changes no neighbor table.
type ARPSocket struct {
	file *os.File
	MAC  [6]byte // the link's address
}

// ARP is an ARP packet for IPv4 over Ethernet.
type ARP struct {
	Reply                bool
	SenderMAC, TargetMAC [6]byte
	Sender, Target       netip.Addr
}

const (
	arpFrameLen          = 42
	arpRequest, arpReply = 1, 2
)

// arpHeader runs from the EtherType to the first byte of the operation (RFC 826).
var arpHeader = []byte{8, 6, 0, 1, 8, 0, 6, 4, 0}

// OpenARP opens a socket on the link with an index. The caller closes it.
func (p *Namespace) OpenARP(index int) (*ARPSocket, error) {
	var fd int
	err := p.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	s := &ARPSocket{file: os.NewFile(uintptr(fd), "arp")}
	s.MAC, err = bindARP(fd, index)
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	return s, nil
}

// bindARP binds a socket to a link, and returns the link's MAC address. Only a socket for all protocols sees outgoing
// frames, so a filter selects ARP.
func bindARP(fd, index int) (mac [6]byte, err error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, K: 12},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.ETH_P_ARP, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: arpFrameLen},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &program); err != nil {
		return mac, err
	}
	allProtocols := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: allProtocols}); err != nil {
		return mac, err
	}
	name, err := unix.Getsockname(fd)
	if link, ok := name.(*unix.SockaddrLinklayer); ok {
		mac = [6]byte(link.Addr[:])
	}
	return mac, err
}

// Close closes the socket.
func (s *ARPSocket) Close() { _ = s.file.Close() } // nothing is buffered

// Request broadcasts one request. If the kernel drops it, it is lost as on the wire.
func (s *ARPSocket) Request(sender, target netip.Addr) error {
	broadcast, unknown := slices.Repeat([]byte{0xff}, 6), make([]byte, 6)
	frame := slices.Concat(broadcast, s.MAC[:], arpHeader, []byte{arpRequest}, s.MAC[:], sender.AsSlice(), unknown, target.AsSlice())
	_, err := s.file.Write(frame)
	if err != nil && !errors.Is(err, unix.ENOBUFS) {
		return fmt.Errorf("send ARP request: %w", err)
	}
	return nil
}

// Await reads packets until one matches, and returns false after the timeout.
func (s *ARPSocket) Await(timeout time.Duration, match func(ARP) bool) (bool, error) {
	err := s.file.SetReadDeadline(time.Now().Add(timeout))
	frame := make([]byte, arpFrameLen)
	for err == nil {
		var n int
		n, err = s.file.Read(frame)
		if packet, ok := parseARP(frame[:n]); ok && match(packet) {
			return true, nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return false, nil
	}
	return false, fmt.Errorf("receive ARP: %w", err)
}

func parseARP(frame []byte) (ARP, bool) {
	if len(frame) < arpFrameLen || !slices.Equal(frame[12:21], arpHeader) {
		return ARP{}, false
	}
	return ARP{
		Reply:     frame[21] == arpReply,
		SenderMAC: [6]byte(frame[22:]), Sender: netip.AddrFrom4([4]byte(frame[28:])),
		TargetMAC: [6]byte(frame[32:]), Target: netip.AddrFrom4([4]byte(frame[38:])),
	}, true
}
