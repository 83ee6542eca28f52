package discovery

import (
	"bytes"
	"context"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/kernel/multicast"
)

var limitedBroadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// wakes reports whether a datagram is a magic packet for the whole LAN: six bytes 0xff, a MAC address sixteen times,
// and perhaps a password of four or six bytes.
func (v *view) wakes(to netip.Addr, data []byte) bool {
	const size = 6 + 16*6
	if !slices.Contains([]int{size, size + 4, size + 6}, len(data)) {
		return false
	}
	directed := func(p netip.Prefix) bool { return p.Bits() < 31 && netipx.PrefixLastIP(p) == to }
	return (to == limitedBroadcast || slices.ContainsFunc(v.lan, directed)) &&
		bytes.Equal(data[:size], slices.Concat(bytes.Repeat([]byte{0xff}, 6), bytes.Repeat(data[6:12], 16)))
}

// relayWOL repeats the containers' Wake-on-LAN packets on the LAN. The kernel delivers a broadcast for the LAN's subnet
// to the host from any link, so the host need not forward broadcasts.
func (s *session) relayWOL(ctx context.Context) {
	lan := s.open(ctx, multicast.Link{Name: s.view.Load().link, TTL: 1}, limitedBroadcast)
	bridge := s.open(ctx, multicast.Link{Name: s.bridge, TTL: 1}, netip.IPv4Unspecified(), 7, 9)
	if lan == nil || bridge == nil {
		return
	}
	s.read(bridge, func(d multicast.Datagram) {
		if v := s.view.Load(); v.wakes(d.To.Addr(), d.Data) && s.admit(false, d.From.Addr(), d.To.Port()) {
			d.From = netip.AddrPortFrom(v.lan[0].Addr(), d.To.Port())
			if err := lan.Write(d); err != nil {
				s.log.WithError(err).Debug("discovery: send")
			}
		}
	})
}
