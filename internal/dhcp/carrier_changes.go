package dhcp

import (
	"context"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Carrier returns how often the carrier of a link of this host came or went since the link was
// created (IFLA_CARRIER_CHANGES), and whether the link is up and has a carrier. If the link cannot
// be read, it is not up.
func (c *Client) Carrier(ctx context.Context, link string) (changes uint32, up bool) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return 0, false
	}
	defer func() { _ = conn.Close() }()
	ae := netlink.NewAttributeEncoder()
	ae.String(unix.IFLA_IFNAME, c.locate(ctx, link, netip.Addr{}))
	attrs, err := ae.Encode()
	if err != nil {
		return 0, false
	}
	msgs, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.RTM_GETLINK, Flags: netlink.Request},
		Data:   append(make([]byte, unix.SizeofIfInfomsg), attrs...),
	})
	if err != nil || len(msgs) != 1 || len(msgs[0].Data) < unix.SizeofIfInfomsg {
		return 0, false
	}
	ad, err := netlink.NewAttributeDecoder(msgs[0].Data[unix.SizeofIfInfomsg:])
	if err != nil {
		return 0, false
	}
	for ad.Next() {
		switch ad.Type() {
		case unix.IFLA_CARRIER_CHANGES:
			changes = ad.Uint32()
		case unix.IFLA_OPERSTATE:
			// Devices that report no operational state stay in the state "unknown" (RFC 2863), which counts as up.
			up = ad.Uint8() == operUp || ad.Uint8() == operUnknown
		}
	}
	return changes, up && ad.Err() == nil
}

// These are the operational states of a link, as numbered in include/uapi/linux/if.h.
const (
	operUnknown = 0
	operUp      = 6
)
