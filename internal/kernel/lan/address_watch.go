package lan

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	// watchInterval limits how many frames a watch reads: any device on the LAN can send them.
	watchInterval = 10 * time.Millisecond
	// maxFiltered is how many addresses a filter compares, since a jump skips at most 255 instructions. With more,
	// the watch reads the frames about all addresses.
	maxFiltered = 250
)

// AddressWatches listen for ARP and neighbor discovery about some addresses. They send nothing, and the kernel drops
// the frames about other addresses. The zero value has none.
type AddressWatches struct {
	mu      sync.Mutex
	sockets map[watchKey]*watchSocket
}

// WatchedLink is a link with its index.
type WatchedLink struct {
	datapath.WatchedLink
	Name  string
	Index int
}

// watchKey identifies a socket. Each IP family has its own, because one for all protocols would see every packet.
type watchKey struct {
	name  string
	index int
	is6   bool
}

type watchSocket struct {
	watchKey
	file   *os.File
	filter []unix.SockFilter
	ended  chan struct{}
}

// Set makes the links the watched ones. A new socket is opened in the calling thread's network namespace, and passes
// its frames to report, which must not block.
func (w *AddressWatches) Set(links []WatchedLink, report func(datapath.Claim)) (failures error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	filters := map[watchKey][]unix.SockFilter{}
	for _, l := range links {
		if slices.ContainsFunc(l.Addrs, netip.Addr.Is4) {
			filters[watchKey{l.Name, l.Index, false}] = arpFilter(l.WatchedLink)
		}
		if slices.ContainsFunc(l.Addrs, netip.Addr.Is6) {
			filters[watchKey{l.Name, l.Index, true}] = neighborFilter(l.WatchedLink)
		}
	}
	for key, s := range w.sockets {
		if filters[key] == nil {
			_ = s.file.Close()
			<-s.ended
			delete(w.sockets, key)
		}
	}
	for key, filter := range filters {
		if err := w.setLocked(key, filter, report); err != nil {
			failures = errors.Join(failures, fmt.Errorf("watch the addresses on %s: %w", key.name, err))
		}
	}
	return failures
}

// setLocked opens a socket, or changes its filter.
// The caller holds w.mu.
func (w *AddressWatches) setLocked(key watchKey, filter []unix.SockFilter, report func(datapath.Claim)) error {
	if s := w.sockets[key]; s != nil {
		return s.attach(filter)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open packet socket: %w", err)
	}
	s := &watchSocket{watchKey: key, file: os.NewFile(uintptr(fd), "address watch"), ended: make(chan struct{})}
	proto := unix.ETH_P_ARP
	if key.is6 {
		proto = unix.ETH_P_IPV6
	}
	if err = s.attach(filter); err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: key.index, Protocol: networkOrder(proto)})
	}
	if err != nil {
		_ = s.file.Close()
		return err
	}
	if w.sockets == nil {
		w.sockets = map[watchKey]*watchSocket{}
	}
	w.sockets[key] = s
	go s.read(report)
	return nil
}

func (s *watchSocket) attach(filter []unix.SockFilter) (err error) {
	if slices.Equal(filter, s.filter) {
		return nil
	}
	conn, err := s.file.SyscallConn()
	if err != nil {
		return err
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	closed := conn.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &prog)
	})
	if err := errors.Join(closed, err); err != nil {
		return fmt.Errorf("filter packet socket: %w", err)
	}
	s.filter = filter
	return nil
}

// read reports frames until the socket is closed.
func (s *watchSocket) read(report func(datapath.Claim)) {
	defer close(s.ended)
	pace := time.NewTicker(watchInterval)
	defer pace.Stop()
	conn, closed := s.file.SyscallConn()
	packet := make([]byte, announcementLen)
	for closed == nil {
		var n int
		var from unix.Sockaddr // It stays nil after the one error of a link that goes down.
		closed = conn.Read(func(fd uintptr) bool {
			var err error
			n, from, err = unix.Recvfrom(int(fd), packet, 0)
			return !errors.Is(err, unix.EAGAIN)
		})
		// Skip frames for other hosts, and those of a VLAN that is not this link's.
		if ll, ok := from.(*unix.SockaddrLinklayer); ok && ll.Pkttype <= unix.PACKET_MULTICAST {
			for _, c := range parseClaims(packet[:n], sourceOf(from)) {
				c.Link = s.name
				report(c)
			}
		}
		<-pace.C
	}
}

// parseClaims returns the address that a frame's sender says to have, and the one that it asks for. A probe says neither.
// Nor does a reply, which a proxy may send for a container, unless it is meant to correct all caches.
func parseClaims(b []byte, from datapath.MAC) []datapath.Claim {
	if m, ok := parseARP(b); ok {
		switch {
		case m.from.IsUnspecified() || m.sender == datapath.MAC{}:
		case m.from == m.to:
			return []datapath.Claim{withSignature(datapath.Claim{Addr: m.from, MAC: m.sender}, datapath.MAC(b[18:]))}
		case m.op == arpRequest:
			return []datapath.Claim{{Addr: m.from, MAC: m.sender}, {Addr: m.to}}
		}
	} else if m, ok := parseNeighbor(b); ok {
		switch {
		case m.from.IsUnspecified() || from == datapath.MAC{}:
		case m.kind == typeSolicit:
			return []datapath.Claim{{Addr: m.from, MAC: from}, {Addr: m.target}}
		case b[ipv6Len+4]&(flagSolicited|flagOverride) == flagOverride: // A proxy does not override (RFC 4861, 7.2.8).
			c := datapath.Claim{Addr: m.target, MAC: from}
			if len(b) >= announcementLen && b[nonceOffset] == optionNonce {
				c = withSignature(c, datapath.MAC(b[nonceOffset+2:]))
			}
			return []datapath.Claim{c}
		}
	}
	return nil
}

// uncheckedBit is the group bit of a MAC address, which no link has.
const uncheckedBit = 1

// Signature returns what a host puts into its announcements.
func Signature(host datapath.MAC, unchecked bool) datapath.MAC {
	if unchecked {
		host[0] |= uncheckedBit
	}
	return host
}

// withSignature adds the host that has signed an announcement. Other programs fill that field with zeros, ones or the
// sender's own address.
func withSignature(c datapath.Claim, signature datapath.MAC) datapath.Claim {
	host := signature
	host[0] &^= uncheckedBit
	if host != c.MAC && signature != groupOf(netip.IPv4Unspecified()) {
		c.Host, c.Unchecked = host, host != signature
	}
	return c
}

// Instructions of classic BPF.
const (
	loadByte  = unix.BPF_LD | unix.BPF_B | unix.BPF_ABS
	loadHalf  = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS
	loadWord  = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	jumpEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	jump      = unix.BPF_JMP | unix.BPF_JA
	keepBytes = unix.BPF_RET | unix.BPF_K
)

func arpFilter(l datapath.WatchedLink) []unix.SockFilter {
	const sender, target = 14, 24
	return slices.Concat(passAddresses(sender, l.Addrs, false), passAddresses(target, l.Asked, false), []unix.SockFilter{{Code: keepBytes}})
}

func neighborFilter(l datapath.WatchedLink) []unix.SockFilter {
	const nextHeader, sourceEnd, targetEnd = 6, 20, neighborLen - 4
	drop := []unix.SockFilter{{Code: keepBytes}}
	advertisements := slices.Concat(passAddresses(targetEnd, l.Addrs, true), drop)
	solicitations := slices.Concat(passAddresses(sourceEnd, l.Addrs, true), passAddresses(targetEnd, l.Asked, true), drop)
	return slices.Concat([]unix.SockFilter{
		{Code: loadByte, K: nextHeader},
		{Code: jumpEqual, K: unix.IPPROTO_ICMPV6, Jf: 3},
		{Code: loadByte, K: ipv6Len}, // load the ICMPv6 type
		{Code: jumpEqual, K: typeAdvert, Jt: 3},
		{Code: jumpEqual, K: typeSolicit, Jt: 1},
		{Code: keepBytes},
		{Code: jump, K: uint32(len(advertisements))},
	}, advertisements, solicitations)
}

// passAddresses returns instructions that pass a packet which has the last four bytes of an address at an offset.
func passAddresses(offset uint32, addrs []netip.Addr, is6 bool) []unix.SockFilter {
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool { return a.Is6() != is6 })
	pass := unix.SockFilter{Code: keepBytes, K: announcementLen}
	if len(addrs) > maxFiltered {
		return []unix.SockFilter{pass}
	}
	filter := []unix.SockFilter{{Code: loadWord, K: offset}}
	for i, a := range addrs {
		b := a.As16()
		filter = append(filter, unix.SockFilter{Code: jumpEqual, K: binary.BigEndian.Uint32(b[12:]), Jt: uint8(len(addrs) - i)})
	}
	return append(filter, unix.SockFilter{Code: jump, K: 1}, pass)
}
