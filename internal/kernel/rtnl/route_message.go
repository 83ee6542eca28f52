package rtnl

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// RouteEntry is an entry of the host's routing tables.
type RouteEntry struct {
	To     netip.Prefix // the destination; 0.0.0.0/0 or ::/0 for a default route
	Table  int
	Type   byte // the route's type, one of RTN_*
	Metric int
	MTU    int        // the MTU in bytes, or 0 if the route has no limit of its own
	Src    netip.Addr // preferred source address; may be zero
	Hops   []Hop      // the next hops; a multipath route has more than one
}

// Hop is a next hop of a route: a link, and the router on it, if any.
type Hop struct {
	Link   int // the interface index
	Router netip.Addr
}

// Routes returns the routes of a table for both families. RT_TABLE_UNSPEC means all tables.
func (l *Links) Routes(ctx context.Context, table byte) ([]RouteEntry, error) {
	return l.routes(ctx, uint32(table), unix.RTPROT_UNSPEC)
}

// RoutesThrough returns the routes of the main table that lead through a link. The kernel leaves out the others.
func (l *Links) RoutesThrough(ctx context.Context, index int) ([]RouteEntry, error) {
	return l.routes(ctx, unix.RT_TABLE_MAIN, unix.RTPROT_UNSPEC, nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(index))))
}

func (l *Links) routes(ctx context.Context, table uint32, protocol byte, filters ...*nl.RtAttr) ([]RouteEntry, error) {
	list, err := rtsock.Dump(ctx, func() ([]RouteEntry, error) { return l.dumps.routes(table, protocol, filters...) })
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	return list, nil
}

// routes returns the routes of a table that have the protocol. 0 means any.
func (c *conn) routes(table uint32, protocol byte, filters ...*nl.RtAttr) ([]RouteEntry, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	req.AddData(&nl.RtMsg{Protocol: protocol})
	req.AddData(nl.NewRtAttr(unix.RTA_TABLE, nl.Uint32Attr(table)))
	for _, filter := range filters {
		req.AddData(filter)
	}
	list, err := rtsock.Query(c.Socket, req, unix.RTM_NEWROUTE, parseRoute)
	return slices.DeleteFunc(list, func(r RouteEntry) bool { return !r.To.IsValid() }), err
}

// parseRoute parses an RTM_NEWROUTE message without its netlink header. To is invalid unless it is an IP route: the
// kernel also lists those of other protocols, such as MPLS.
func parseRoute(msg []byte) (RouteEntry, error) {
	if len(msg) < unix.SizeofRtMsg {
		return RouteEntry{}, fmt.Errorf("route message of %d bytes", len(msg))
	}
	r := RouteEntry{Table: int(msg[4]), Type: msg[7]}
	var to netip.Addr
	switch msg[0] {
	case unix.AF_INET:
		to = netip.IPv4Unspecified()
	case unix.AF_INET6:
		to = netip.IPv6Unspecified()
	default:
		return r, nil
	}
	var only Hop
	err := rtsock.EachAttr(msg[unix.SizeofRtMsg:], func(kind uint16, b []byte) error {
		switch kind {
		case unix.RTA_DST:
			to, _ = netip.AddrFromSlice(b)
		case unix.RTA_TABLE: // RTA_TABLE has all 32 bits of the table's number, the header only 8
			return intAttr(b, &r.Table)
		case unix.RTA_PRIORITY:
			return intAttr(b, &r.Metric)
		case unix.RTA_PREFSRC:
			r.Src, _ = netip.AddrFromSlice(b)
		case unix.RTA_METRICS:
			return rtsock.EachAttr(b, func(kind uint16, b []byte) error {
				if kind == unix.RTAX_MTU {
					return intAttr(b, &r.MTU)
				}
				return nil
			})
		case unix.RTA_MULTIPATH:
			return r.parseHops(b)
		}
		return only.parse(kind, b)
	})
	if only.Link != 0 {
		r.Hops = append(r.Hops, only)
	}
	r.To = netip.PrefixFrom(to, int(msg[1]))
	return r, err
}

// parse parses an attribute of a hop, and ignores others.
func (h *Hop) parse(kind uint16, b []byte) error {
	switch kind {
	case unix.RTA_OIF:
		return intAttr(b, &h.Link)
	case unix.RTA_GATEWAY:
		h.Router, _ = netip.AddrFromSlice(b)
	case unix.RTA_VIA: // RTA_VIA has a router of the other IP family, after two bytes that name the family
		if len(b) > 2 {
			h.Router, _ = netip.AddrFromSlice(b[2:])
		}
	}
	return nil
}

// parseHops parses RTA_MULTIPATH: each hop has a length, flags, a weight, a link, and attributes.
func (r *RouteEntry) parseHops(b []byte) error {
	for len(b) >= unix.SizeofRtNexthop {
		n := int(binary.NativeEndian.Uint16(b))
		if n < unix.SizeofRtNexthop || n > len(b) {
			return fmt.Errorf("hop of length %d in %d bytes", n, len(b))
		}
		h := Hop{Link: int(int32(binary.NativeEndian.Uint32(b[4:])))}
		if err := rtsock.EachAttr(b[unix.SizeofRtNexthop:n], h.parse); err != nil {
			return err
		}
		r.Hops = append(r.Hops, h)
		b = b[min((n+3)&^3, len(b)):]
	}
	return nil
}
