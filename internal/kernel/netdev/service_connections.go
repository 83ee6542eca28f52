package netdev

import (
	"context"
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Connection is a container's connection to a service address.
type Connection = struct{ Client, Service netip.AddrPort }

// TCPConnections returns the connections of a container that lead to one of the tasks.
func (s *Services) TCPConnections(ctx context.Context, p datapath.ServicePort, tasks map[netip.Addr]bool) (list []Connection, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.usableLocked(deadline(ctx)) {
		return nil, nil
	}
	flows, err := s.elementsLocked(deadline(ctx), servicePort(p).flows())
	if err != nil {
		s.closeSocketLocked()
		return nil, err
	}
	for text, data := range flows {
		key := []byte(text) // protocol, source port, destination port and address, in four bytes each
		to, _ := netip.AddrFromSlice(data)
		if len(key) != 16 || key[0] != unix.IPPROTO_TCP || !tasks[to] {
			continue
		}
		list = append(list, Connection{
			Client:  netip.AddrPortFrom(p.Addr, binary.BigEndian.Uint16(key[4:])),
			Service: netip.AddrPortFrom(netip.AddrFrom4([4]byte(key[12:])), binary.BigEndian.Uint16(key[8:])),
		})
	}
	return list, nil
}
