package lan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	ethernetLen = 14
	// proxyInterval limits how many requests a proxy reads: any device on the LAN can send them.
	proxyInterval = time.Millisecond
)

// NeighborProxies answer containers' ARP requests and neighbor solicitations for the host's addresses, on host
// sub-interfaces. The kernel's own proxies would answer the LAN too. The zero value has none.
type NeighborProxies struct {
	mu     sync.Mutex
	byLink map[string]*neighborProxy
}

type neighborProxy struct {
	index      int
	mac        datapath.MAC
	targets    []netip.Addr
	containers atomic.Pointer[map[netip.Addr]datapath.MAC]
	file       *os.File
	ended      chan struct{}
}

// Set starts, updates or stops the proxy for x.OnLink. index and mac are those of x.Link. A new socket is opened in the
// calling thread's network namespace.
func (s *NeighborProxies) Set(x datapath.HostAccess, index int, mac datapath.MAC) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byLink[x.Link]; p != nil {
		if p.index == index && p.mac == mac && slices.Equal(p.targets, x.OnLink) {
			p.containers.Store(&x.Containers)
			return nil
		}
		p.stop()
		delete(s.byLink, x.Link)
	}
	if len(x.OnLink) == 0 {
		return nil
	}
	file, err := listenForRequests(index, x.OnLink)
	if err != nil {
		return fmt.Errorf("answer for the host's addresses on %s: %w", x.Link, err)
	}
	p := &neighborProxy{index: index, mac: mac, targets: x.OnLink, file: file, ended: make(chan struct{})}
	p.containers.Store(&x.Containers)
	if s.byLink == nil {
		s.byLink = map[string]*neighborProxy{}
	}
	s.byLink[x.Link] = p
	go p.serve()
	return nil
}

// Close stops all proxies.
func (s *NeighborProxies) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.byLink {
		p.stop()
	}
	clear(s.byLink)
}

func (p *neighborProxy) stop() {
	_ = p.file.Close()
	<-p.ended
}

// serve answers requests until the socket is closed.
func (p *neighborProxy) serve() {
	defer close(p.ended)
	pace := time.NewTicker(proxyInterval)
	defer pace.Stop()
	frame := make([]byte, ethernetLen+neighborLen)
	for range pace.C {
		n, err := p.file.Read(frame) // a link that goes down causes one error
		if errors.Is(err, os.ErrClosed) {
			return
		}
		if reply := p.reply(frame[:n]); reply != nil {
			_, _ = p.file.Write(reply) // the container repeats its request
		}
	}
}

// reply returns the frame that answers a request, or nil.
func (p *neighborProxy) reply(frame []byte) []byte {
	if len(frame) < ethernetLen {
		return nil
	}
	sender := datapath.MAC(frame[6:12])
	switch binary.BigEndian.Uint16(frame[12:]) {
	case unix.ETH_P_ARP:
		m, ok := parseARP(frame[ethernetLen:])
		if ok && m.op == arpRequest && p.answers(sender, m.from, m.to) {
			return ethernet(sender, p.mac, unix.ETH_P_ARP, hideFromDhcpcd(m.reply(p.mac)))
		}
	case unix.ETH_P_IPV6:
		m, ok := parseNeighbor(frame[ethernetLen:])
		if ok && m.kind == typeSolicit && p.answers(sender, m.from, m.target) {
			return ethernet(sender, p.mac, unix.ETH_P_IPV6, advertisement(m.target, m.from, p.mac, flagSolicited|flagOverride))
		}
	}
	return nil
}

// answers reports whether a container asks for an address of the host. The reply goes to the sender's MAC address, so it
// never leaves the host, even if the request is forged.
func (p *neighborProxy) answers(sender datapath.MAC, from, target netip.Addr) bool {
	if from.IsUnspecified() || !slices.Contains(p.targets, target) {
		return false
	}
	containers := *p.containers.Load()
	if sender == p.mac { // all ipvlans of a parent share its MAC address
		_, known := containers[from]
		return known
	}
	for _, mac := range containers { // a container confirms an IPv6 neighbor from its link-local address
		if mac == sender && mac != (datapath.MAC{}) {
			return true
		}
	}
	return false
}

// reply returns the ARP reply which says that the requested address is at mac.
func (m arp) reply(mac datapath.MAC) []byte {
	b := arpProbe(mac, m.from)
	binary.BigEndian.PutUint16(b[6:], arpReply)
	copy(b[14:], m.to.AsSlice())
	copy(b[18:], m.sender[:])
	return b
}

// hideFromDhcpcd gives an ARP packet the hardware type IEEE 802, which Linux accepts on Ethernet too. A frame between
// macvlans passes the packet sockets of their parent, where dhcpcd would take the reply for another device with the host's
// address, and give that address up. Its filter admits only the type Ethernet (tested with dhcpcd 10.1).
//
// Upstream: Linux 6.1.195, 7.2.13: drivers/net/macvlan.c, macvlan_queue_xmit.
func hideFromDhcpcd(packet []byte) []byte {
	binary.BigEndian.PutUint16(packet, unix.ARPHRD_IEEE802)
	return packet
}

// listenForRequests opens a socket that receives a link's ARP requests and neighbor solicitations for the targets.
func listenForRequests(index int, targets []netip.Addr) (_ *os.File, err error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	defer func() {
		if err != nil {
			_ = unix.Close(fd)
		}
	}()
	filter := requestFilter(targets)
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog); err != nil {
		return nil, fmt.Errorf("filter packet socket: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1); err != nil {
		return nil, fmt.Errorf("filter packet socket: %w", err)
	}
	for _, a := range targets {
		if a.Is4() {
			continue
		}
		b := a.As16()
		group := unix.PacketMreq{Ifindex: int32(index), Type: unix.PACKET_MR_MULTICAST, Alen: 6, Address: [8]byte{0x33, 0x33, 0xff, b[13], b[14], b[15]}}
		if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &group); err != nil {
			return nil, fmt.Errorf("join the solicited-node group of %s: %w", a, err)
		}
	}
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(unix.ETH_P_ALL)}); err != nil {
		return nil, fmt.Errorf("bind packet socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "neighbor proxy"), nil
}

// requestFilter passes ARP packets and neighbor solicitations whose target ends in the same four bytes as one of targets.
func requestFilter(targets []netip.Addr) []unix.SockFilter {
	filter := []unix.SockFilter{
		{Code: loadHalf, K: 12}, // load the EtherType
		{Code: jumpEqual, K: unix.ETH_P_ARP, Jt: 8},
		{Code: jumpEqual, K: unix.ETH_P_IPV6, Jf: 6},
		{Code: loadByte, K: ethernetLen + 6}, // load the IPv6 next header field
		{Code: jumpEqual, K: unix.IPPROTO_ICMPV6, Jf: 4},
		{Code: loadByte, K: ethernetLen + ipv6Len}, // load the ICMPv6 type
		{Code: jumpEqual, K: typeSolicit, Jf: 2},
		{Code: loadWord, K: ethernetLen + neighborLen - 4}, // load the end of the IPv6 target
		{Code: jump, K: 2},
		{Code: keepBytes, K: 0},
		{Code: loadWord, K: ethernetLen + arpLen - 4}, // load the ARP target
	}
	for _, a := range targets {
		b := a.As16()
		filter = append(filter,
			unix.SockFilter{Code: jumpEqual, K: binary.BigEndian.Uint32(b[12:]), Jf: 1},
			unix.SockFilter{Code: keepBytes, K: ethernetLen + neighborLen})
	}
	return append(filter, unix.SockFilter{Code: keepBytes, K: 0})
}
