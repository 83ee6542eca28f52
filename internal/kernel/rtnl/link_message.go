package rtnl

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// skipStatistics is RTEXT_FILTER_SKIP_STATS. Most of a link's description are counters, which weft
// does not use.
const skipStatistics = 1 << 3

// conn is a socket for link messages built by hand. The library needs three round trips for one
// kernel operation, and its lookups parse far more than necessary.
type conn struct {
	*rtsock.Socket
	group uint32 // the link group of weft's links
}

// newConn opens the socket in the calling thread's network namespace.
func newConn(group uint32) (*conn, error) {
	s, err := rtsock.Open()
	if err != nil {
		return nil, err
	}
	s.Explain()
	return &conn{s, group}, nil
}

// Link has the properties of a network interface that weft uses.
type Link struct {
	Index, Master int
	peer          int  // the index of a veth's other end, or of the lower link, in that link's namespace
	otherNetns    bool // whether the peer or lower link is in another namespace
	peerNetns     int  // the ID of that namespace
	Name, Kind    string
	alias         string
	Ethernet      bool
	Port          bool // whether the link is a port of a bridge or bond
	Carrier       bool // unlike Running, it changes without delay
	Group         uint32
	mine          bool // whether the link has weft's link group
	MTU           int
	MAC           datapath.MAC
	Up            bool
	Running       bool   // whether the link has a carrier, or its driver reports no carrier state
	isolated      bool   // the bridge port flag "isolated"
	hairpin       bool   // the bridge port flag "hairpin"
	learning      bool   // the bridge port flag "learning"
	suppress      bool   // the bridge port flag "neigh_suppress": the bridge replies to ARP and NDP itself if it can
	dormant       bool   // whether to request linkModeDormant; this field is only sent to the kernel, never parsed
	bucket        bool   // whether the link's root qdisc is a token bucket
	noSnooping    bool   // whether a bridge has multicast snooping off
	gsoSize       int    // the GSO size limit in bytes: sent for both IP families, parsed for IPv4 (0 before Linux 6.3)
	tunnel        tunnel // the settings of a VXLAN device
	// Settings of the kinds vlan, macvlan and ipvlan, as the kernel's numbers: a VLAN ID, a
	// mode, and the flags of ipvlan.
	vlan, mode, flags int
	// CarrierChanges is how often the carrier has come or gone.
	CarrierChanges int
}

// PeerNamespace returns the ID of the network namespace that has the other end of a veth, unless that is this one.
func (l Link) PeerNamespace() (id int, isElsewhere bool) {
	return l.peerNetns, l.otherNetns && l.peerNetns >= 0
}

// Ours reports whether this instance created the link.
func (l Link) Ours() bool { return l.mine }

// VLAN returns the ID of a VLAN interface, and 0 for other links.
func (l Link) VLAN() int { return l.vlan }

// Another reports whether another instance created the link.
func (l Link) Another() bool { return !l.mine && l.Group>>24 == datapath.Group>>24 }

// request starts a netlink message about the link that info names.
func (c *conn) request(kind, flags int, info nl.IfInfomsg) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(kind, flags)
	req.AddData(&info)
	return req
}

func linkInfo(index int, up bool) nl.IfInfomsg {
	m := nl.NewIfInfomsg(unix.AF_UNSPEC)
	m.Index = int32(index)
	if up {
		m.Flags, m.Change = unix.IFF_UP, unix.IFF_UP
	}
	return *m
}

// get returns the link with a name.
func (c *conn) get(name string) (Link, error) {
	return c.look(name, 0, nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(name)))
}

// at returns the link with an index.
func (c *conn) at(index int) (Link, error) { return c.look(fmt.Sprint(index), index) }

func (c *conn) look(name string, index int, by ...*nl.RtAttr) (Link, error) {
	req := c.request(unix.RTM_GETLINK, 0, linkInfo(index, false))
	for _, a := range by {
		req.AddData(a)
	}
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStatistics)))
	msgs, err := c.Execute(req, unix.RTM_NEWLINK)
	if errors.Is(err, unix.ENODEV) {
		return Link{}, datapath.ErrAbsent
	}
	if err != nil {
		return Link{}, fmt.Errorf("look up link %s: %w", name, err)
	}
	if len(msgs) != 1 {
		return Link{}, fmt.Errorf("look up link %s: %d replies", name, len(msgs))
	}
	return c.parse(msgs[0])
}

// list returns all links of the namespace.
func (c *conn) list(ctx context.Context) ([]Link, error) {
	return rtsock.Dump(ctx, c.listOnce)
}

func (c *conn) listOnce() ([]Link, error) {
	req := c.request(unix.RTM_GETLINK, unix.NLM_F_DUMP, linkInfo(0, false))
	req.AddData(nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStatistics)))
	return rtsock.Query(c.Socket, req, unix.RTM_NEWLINK, c.parse)
}

// create creates one of weft's links in one message. data has the settings of its kind: the other
// end of a veth pair, the mode of a sub-interface, or the VNI of a tunnel.
func (c *conn) create(l Link, data ...*nl.RtAttr) error {
	req := c.request(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK, linkInfo(0, l.Up))
	for _, a := range l.attributes() {
		req.AddData(a)
	}
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(l.Name)))
	req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(c.group)))
	if l.peer != 0 {
		req.AddData(nl.NewRtAttr(unix.IFLA_LINK, nl.Uint32Attr(uint32(l.peer))))
	}
	req.AddData(kindAttr(l.Kind, data))
	_, err := c.Execute(req, 0)
	return err
}

// kindAttr returns the attribute IFLA_LINKINFO.
func kindAttr(kind string, data []*nl.RtAttr) *nl.RtAttr {
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated(kind))
	if len(data) > 0 {
		inner := info.AddRtAttr(nl.IFLA_INFO_DATA, nil)
		for _, a := range data {
			inner.AddChild(a)
		}
	}
	return info
}

// snoopingOff returns the attribute that makes a bridge send multicast to all ports.
func snoopingOff() *nl.RtAttr { return nl.NewRtAttr(nl.IFLA_BR_MCAST_SNOOPING, flagAttr(false)) }

// vethPeer describes the other end of a pair. It does not set the end up: the kernel rejects IFF_UP
// for it (ENOTCONN), and the engine does it in the container.
//
// Upstream: Linux 6.1.195, 7.2.13: drivers/net/veth.c, veth_newlink, veth_open.
func vethPeer(v datapath.Veth, gsoSize int) *nl.RtAttr {
	return otherEnd(Link{Name: v.Peer, MTU: v.MTU, MAC: v.PeerMAC, gsoSize: gsoSize})
}

func otherEnd(l Link) *nl.RtAttr {
	info := linkInfo(0, false)
	peer := nl.NewRtAttr(nl.VETH_INFO_PEER, nil)
	peer.AddChild(&info)
	for _, a := range l.attributes() {
		peer.AddChild(a)
	}
	peer.AddRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(l.Name))
	return peer
}

// attributes returns the netlink attributes for a link's changeable settings. It leaves out zero values, for which the
// kernel chooses.
func (l Link) attributes() []*nl.RtAttr {
	var a []*nl.RtAttr
	if l.Master != 0 {
		a = append(a, nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(l.Master))))
	}
	if l.MTU != 0 {
		a = append(a, nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(l.MTU))))
	}
	if l.MAC != (datapath.MAC{}) {
		a = append(a, nl.NewRtAttr(unix.IFLA_ADDRESS, l.MAC[:]))
	}
	if l.gsoSize != 0 {
		a = append(a, nl.NewRtAttr(unix.IFLA_GSO_MAX_SIZE, nl.Uint32Attr(uint32(l.gsoSize))))
		a = append(a, nl.NewRtAttr(unix.IFLA_GSO_IPV4_MAX_SIZE, nl.Uint32Attr(uint32(l.gsoSize))))
	}
	if l.dormant {
		a = append(a, nl.NewRtAttr(unix.IFLA_LINKMODE, []byte{linkModeDormant}))
	}
	return a
}

// set changes the link with l's index to l's master, MTU, address and state. data has settings of
// its kind.
func (c *conn) set(l Link, data ...*nl.RtAttr) error {
	req := c.request(unix.RTM_NEWLINK, unix.NLM_F_ACK, linkInfo(l.Index, l.Up))
	for _, a := range l.attributes() {
		req.AddData(a)
	}
	if len(data) > 0 {
		req.AddData(kindAttr(l.Kind, data))
	}
	_, err := c.Execute(req, 0)
	return err
}

// addrGenModeNone is IN6_ADDR_GEN_MODE_NONE of linux/if_link.h.
const addrGenModeNone = 1

// noLinkLocal keeps the kernel from giving a link an IPv6 link-local address. The kernel ignores this setting in the
// creating message.
//
// Upstream: Linux 6.1.195, 7.2.13: net/core/rtnetlink.c, rtnl_create_link, do_setlink.
func (c *conn) noLinkLocal(name string) error {
	req := c.request(unix.RTM_SETLINK, unix.NLM_F_ACK, linkInfo(0, false))
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(name)))
	families := nl.NewRtAttr(unix.IFLA_AF_SPEC, nil)
	families.AddRtAttr(unix.AF_INET6, nil).AddRtAttr(unix.IFLA_INET6_ADDR_GEN_MODE, []byte{addrGenModeNone})
	req.AddData(families)
	_, err := c.Execute(req, 0)
	if errors.Is(err, unix.EAFNOSUPPORT) { // The kernel has no IPv6, or the link's MTU is below 1280.
		return nil
	}
	return err
}

// setPort changes the bridge port with l's index to l's port flags. The kernel accepts them only
// when the port is in its bridge, so never in the creating message.
//
// Upstream: Linux 6.1.195: net/core/rtnetlink.c, __rtnl_newlink.
func (c *conn) setPort(l Link) error {
	info := linkInfo(l.Index, false)
	info.Family = unix.AF_BRIDGE
	req := c.request(unix.RTM_SETLINK, unix.NLM_F_ACK, info)
	port := nl.NewRtAttr(unix.IFLA_PROTINFO|unix.NLA_F_NESTED, nil)
	if l.Kind == kindVXLAN {
		port.AddRtAttr(nl.IFLA_BRPORT_NEIGH_SUPPRESS, flagAttr(l.suppress))
		port.AddRtAttr(nl.IFLA_BRPORT_LEARNING, flagAttr(l.learning))
	} else {
		port.AddRtAttr(nl.IFLA_BRPORT_ISOLATED, flagAttr(l.isolated))
		port.AddRtAttr(nl.IFLA_BRPORT_MODE, flagAttr(l.hairpin))
	}
	req.AddData(port)
	_, err := c.Execute(req, 0)
	return err
}

func flagAttr(on bool) []byte {
	if on {
		return []byte{1}
	}
	return []byte{0}
}

// remove deletes a link. A missing link is not an error.
func (c *conn) remove(index int) error {
	req := c.request(unix.RTM_DELLINK, unix.NLM_F_ACK, linkInfo(index, false))
	_, err := c.Execute(req, 0)
	if errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

func (c *conn) parse(msg []byte) (Link, error) {
	l, err := parseLink(msg)
	l.mine = l.Group == c.group
	return l, err
}

// parseLink parses an RTM_NEWLINK message without its netlink header.
func parseLink(msg []byte) (Link, error) {
	var l Link
	if len(msg) < unix.SizeofIfInfomsg {
		return l, fmt.Errorf("link message of %d bytes", len(msg))
	}
	l.Index = int(int32(binary.NativeEndian.Uint32(msg[4:8])))
	flags := binary.NativeEndian.Uint32(msg[8:12])
	l.Up, l.Running = flags&unix.IFF_UP != 0, flags&unix.IFF_RUNNING != 0
	l.Carrier = flags&unix.IFF_LOWER_UP != 0
	l.Ethernet = binary.NativeEndian.Uint16(msg[2:4]) == unix.ARPHRD_ETHER
	err := rtsock.EachAttr(msg[unix.SizeofIfInfomsg:], func(kind uint16, b []byte) error {
		switch kind {
		case unix.IFLA_IFNAME:
			l.Name = string(bytes.TrimRight(b, "\x00"))
		case unix.IFLA_ADDRESS:
			if len(b) == len(l.MAC) {
				l.MAC = datapath.MAC(b)
			}
		case unix.IFLA_MTU:
			return intAttr(b, &l.MTU)
		case unix.IFLA_CARRIER_CHANGES:
			return intAttr(b, &l.CarrierChanges)
		case unix.IFLA_MASTER:
			return intAttr(b, &l.Master)
		case unix.IFLA_GSO_IPV4_MAX_SIZE:
			return intAttr(b, &l.gsoSize)
		case unix.IFLA_QDISC:
			l.bucket = string(bytes.TrimRight(b, "\x00")) == kindBucket
		case unix.IFLA_LINK:
			return intAttr(b, &l.peer)
		case unix.IFLA_LINK_NETNSID:
			l.otherNetns = true
			return intAttr(b, &l.peerNetns)
		case unix.IFLA_IFALIAS:
			l.alias = string(bytes.TrimRight(b, "\x00"))
		case unix.IFLA_GROUP:
			var g int
			err := intAttr(b, &g)
			l.Group = uint32(g)
			return err
		case unix.IFLA_LINKINFO:
			return l.parseInfo(b)
		}
		return nil
	})
	return l, err
}

// parseInfo parses IFLA_LINKINFO: the kind, and the port settings of a bridge port.
func (l *Link) parseInfo(b []byte) error {
	var data, port []byte
	var master string
	err := rtsock.EachAttr(b, func(kind uint16, b []byte) error {
		switch kind {
		case nl.IFLA_INFO_KIND:
			l.Kind = string(bytes.TrimRight(b, "\x00"))
		case nl.IFLA_INFO_DATA:
			data = b
		case nl.IFLA_INFO_SLAVE_KIND:
			master = string(bytes.TrimRight(b, "\x00"))
		case nl.IFLA_INFO_SLAVE_DATA:
			port = b
		}
		return nil
	})
	if err == nil {
		err = l.parseKind(data)
	}
	l.Port = master == "bridge" || master == "bond"
	if err != nil || master != "bridge" {
		return err
	}
	return rtsock.EachAttr(port, func(kind uint16, b []byte) error {
		switch kind {
		case nl.IFLA_BRPORT_MODE:
			l.hairpin = len(b) > 0 && b[0] != 0
		case nl.IFLA_BRPORT_ISOLATED:
			l.isolated = len(b) > 0 && b[0] != 0
		case nl.IFLA_BRPORT_LEARNING:
			l.learning = len(b) > 0 && b[0] != 0
		case nl.IFLA_BRPORT_NEIGH_SUPPRESS:
			l.suppress = len(b) > 0 && b[0] != 0
		}
		return nil
	})
}

// parseKind parses IFLA_INFO_DATA for the kinds whose settings repair compares.
func (l *Link) parseKind(b []byte) error {
	fields := map[uint16]*int{}
	switch l.Kind {
	case "bridge":
		return l.parseSnooping(b)
	case kindVXLAN:
		return l.tunnel.parse(b)
	case "vlan":
		fields[nl.IFLA_VLAN_ID] = &l.vlan
	case kindMacvlan:
		fields[nl.IFLA_MACVLAN_MODE] = &l.mode
	case kindIPvlan:
		fields[nl.IFLA_IPVLAN_MODE], fields[nl.IFLA_IPVLAN_FLAG] = &l.mode, &l.flags
	default:
		return nil
	}
	return rtsock.EachAttr(b, func(kind uint16, b []byte) error {
		to := fields[kind]
		switch {
		case to == nil:
			return nil
		case len(b) == 2:
			*to = int(binary.NativeEndian.Uint16(b))
			return nil
		}
		return intAttr(b, to)
	})
}

// parseSnooping parses whether a bridge uses multicast snooping. A kernel without snooping does not
// report it.
func (l *Link) parseSnooping(b []byte) error {
	l.noSnooping = true
	return rtsock.EachAttr(b, func(kind uint16, b []byte) error {
		if kind == nl.IFLA_BR_MCAST_SNOOPING {
			l.noSnooping = len(b) > 0 && b[0] == 0
		}
		return nil
	})
}

func intAttr(b []byte, to *int) error {
	if len(b) != 4 {
		return fmt.Errorf("netlink attribute of %d bytes, want 4", len(b))
	}
	*to = int(binary.NativeEndian.Uint32(b))
	return nil
}
