package lan

import (
	"context"
	"encoding/binary"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

const (
	typeRouterSolicit, typeRouterAdvert = 133, 134
	routerSolicitLen, routerAdvertLen   = ipv6Len + 8, ipv6Len + 16
	// routerWaitIntervals is the wait for a router, in probe intervals. It may answer after 0.5 s, and 3 s after its last
	// advertisement (RFC 4861, 6.2.6).
	routerWaitIntervals = 36
)

var allRouters = netip.IPv6LinkLocalAllRouters()

// FindRouter sends one router solicitation, and returns the MAC address of a router that offers a default route. The host
// need not accept advertisements.
func FindRouter(ctx context.Context, index int, interval time.Duration) (router datapath.MAC, found bool, err error) {
	q, err := newProber(index, allRouters)
	if err != nil {
		return router, false, err
	}
	defer q.close()
	if err := q.send(); err != nil {
		return router, false, err
	}
	return q.awaitReply(ctx, routerWaitIntervals*interval, func(packet []byte, from datapath.MAC) (netip.Addr, datapath.MAC) {
		if !offersDefaultRoute(packet) {
			return netip.Addr{}, from
		}
		return allRouters, from
	})
}

// routerSolicitation returns a solicitation from ::, from which no device learns anything.
func routerSolicitation() []byte {
	b := make([]byte, routerSolicitLen)
	b[0] = 6 << 4
	binary.BigEndian.PutUint16(b[4:], routerSolicitLen-ipv6Len)
	b[6], b[7] = unix.IPPROTO_ICMPV6, neighborHops
	copy(b[24:], allRouters.AsSlice())
	b[ipv6Len] = typeRouterSolicit
	binary.BigEndian.PutUint16(b[42:], checksum(b))
	return b
}

// offersDefaultRoute reports whether an IPv6 packet is a router advertisement with a lifetime.
func offersDefaultRoute(b []byte) bool {
	isAdvertisement := len(b) >= routerAdvertLen && b[6] == unix.IPPROTO_ICMPV6 && b[7] == neighborHops && b[ipv6Len] == typeRouterAdvert
	return isAdvertisement && binary.BigEndian.Uint16(b[ipv6Len+6:]) != 0
}
