package rtnl

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/kernel/rtsock"
)

const kindVXLAN = "vxlan"

// tunnel has the settings of a VXLAN device that cannot change after its creation.
type tunnel struct {
	vni      int
	port     uint16
	local    netip.Addr
	learning bool // learning can be changed, but a device that may have learned entries is recreated
}

// parse parses IFLA_INFO_DATA.
func (t *tunnel) parse(b []byte) error {
	return rtsock.EachAttr(b, func(kind uint16, b []byte) error {
		switch kind {
		case nl.IFLA_VXLAN_ID:
			return intAttr(b, &t.vni)
		case nl.IFLA_VXLAN_PORT:
			if len(b) == 2 {
				t.port = binary.BigEndian.Uint16(b)
			}
		case nl.IFLA_VXLAN_LOCAL, nl.IFLA_VXLAN_LOCAL6:
			t.local, _ = netip.AddrFromSlice(b)
		case nl.IFLA_VXLAN_LEARNING:
			t.learning = len(b) > 0 && b[0] != 0
		}
		return nil
	})
}

// data returns IFLA_INFO_DATA. It has no multicast group and no lower device: forwarding entries
// determine the destination host, and the host's routes the path.
//
// The device sends outer UDP checksums, which is the kernel's default in both families. They cost
// almost nothing, because the kernel derives them from the unfinished inner checksum (local
// checksum offload). At the receiver, any card verifies them. The kernel then knows that the inner
// packet is intact and merges segments (GRO). Without them, this needs a card that understands
// tunnels.
//
// By default, a receiver drops IPv6 packets without a checksum. Tunnels may send them (RFC 6935
// section 5) if the inner packets are protected and a wrong host would notice that they are not its
// own (RFC 6936 section 4). Here, the VNI and the MAC address show this. So weft accepts such
// packets, for hosts that cannot send others, but does not send them, which is the default of RFC
// 6935. IPv4 needs no such flag and must not have it: devices share the socket of their port only
// if their flags are equal, and Swarm's have none.
//
// Upstream: Linux 6.1.195: drivers/net/vxlan/vxlan_core.c, vxlan_find_sock.
func (t tunnel) data() []*nl.RtAttr {
	list := []*nl.RtAttr{
		nl.NewRtAttr(nl.IFLA_VXLAN_ID, nl.Uint32Attr(uint32(t.vni))),
		nl.NewRtAttr(nl.IFLA_VXLAN_PORT, binary.BigEndian.AppendUint16(nil, t.port)),
		nl.NewRtAttr(nl.IFLA_VXLAN_LEARNING, flagAttr(t.learning)),
	}
	if t.local.Is4() {
		return append(list, nl.NewRtAttr(nl.IFLA_VXLAN_LOCAL, t.local.AsSlice()))
	}
	return append(list, nl.NewRtAttr(nl.IFLA_VXLAN_LOCAL6, t.local.AsSlice()),
		nl.NewRtAttr(nl.IFLA_VXLAN_UDP_ZERO_CSUM6_RX, flagAttr(true)))
}

// vxlan creates or repairs a VXLAN device. If a setting differs that cannot change, it recreates
// the device without its forwarding entries. Ensure restores these afterwards if they are in the
// same State; otherwise the next reconciliation finds them missing.
func (l *Links) vxlan(ctx context.Context, v datapath.VXLAN, d *datapath.Done) error {
	master, err := l.Index(v.Master)
	if err != nil {
		return fmt.Errorf("create vxlan %s: bridge %s: %w", v.Name, v.Master, err)
	}
	want := Link{Name: v.Name, Kind: kindVXLAN, Master: master, MTU: v.MTU, MAC: v.MAC, Up: true, suppress: true,
		tunnel: tunnel{vni: int(v.VNI), port: v.Port, local: v.Local}}
	have, err := l.change.get(v.Name)
	how := "made"
	switch {
	case errors.Is(err, datapath.ErrAbsent):
	case err != nil:
		return err
	default:
		if err := have.own(kindVXLAN); err != nil {
			return fmt.Errorf("vxlan %w", err)
		}
		if have.tunnel == want.tunnel {
			return l.repairVXLAN(have, want, d)
		}
		if err := l.removeOne(ctx, deletion{name: v.Name, kind: kindVXLAN}); err != nil {
			return err
		}
		how = "made again"
	}
	if err := l.newVXLAN(want, v); err != nil {
		return err
	}
	d.Made.VXLANs = append(d.Made.VXLANs, v)
	d.Say("vxlan %s: %s in %s", v.Name, how, v.Master)
	if err := l.change.noLinkLocal(v.Name); err != nil {
		return fmt.Errorf("vxlan %s: turn off its link-local address: %w", v.Name, err)
	}
	if have, err = l.change.get(v.Name); err != nil {
		return fmt.Errorf("create vxlan %s: %w", v.Name, err)
	}
	want.Index = have.Index
	if err := l.change.setPort(want); err != nil {
		return fmt.Errorf("create vxlan %s: set port flags: %w", v.Name, err)
	}
	return nil
}

// newVXLAN creates the device in one message. The kernel limits its MTU only by that of a lower
// device, and there is none.
func (l *Links) newVXLAN(want Link, v datapath.VXLAN) error {
	err := l.change.create(want, want.tunnel.data()...)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EEXIST): // the name was free, so the VNI is taken
		return fmt.Errorf("create vxlan %s: this host has another VXLAN device with VNI %d on UDP port %d, "+
			"perhaps in another network namespace; "+errtext.ChooseAnother+" vni or port", v.Name, v.VNI, v.Port)
	case errors.Is(err, unix.EADDRINUSE):
		return fmt.Errorf("create vxlan %s: UDP port %d is in use by another program, or by a VXLAN device that cannot share it; "+
			errtext.ChooseAnother+" port", v.Name, v.Port)
	case l.existing(v.Master) != nil:
		return fmt.Errorf("create vxlan %s: %w", v.Name, l.existing(v.Master))
	case errors.Is(err, unix.EOPNOTSUPP):
		return fmt.Errorf("create vxlan %s: this kernel has no VXLAN devices; run: modprobe vxlan", v.Name)
	case errors.Is(err, unix.EXFULL):
		return fmt.Errorf("create vxlan %s: bridge %s has no port left (the kernel allows 1023)", v.Name, v.Master)
	}
	return fmt.Errorf("create vxlan %s in %s: %w", v.Name, v.Master, err)
}

func (l *Links) repairVXLAN(have, want Link, d *datapath.Done) error {
	if err := l.repair(have, want, d); err != nil {
		return err
	}
	if have.Master == want.Master && have.hasVXLANPortFlags() {
		return nil
	}
	want.Index = have.Index
	if err := l.change.setPort(want); err != nil {
		return fmt.Errorf("vxlan %s: set port flags: %w", have.Name, err)
	}
	d.Say("vxlan %s: neighbor suppression on, learning off", have.Name)
	return nil
}

// hasVXLANPortFlags reports whether a VXLAN port has the flags that weft sets.
func (l Link) hasVXLANPortFlags() bool { return l.suppress && !l.learning }

func (l Link) asVXLAN(master string) datapath.VXLAN {
	t := l.tunnel
	return datapath.VXLAN{Name: l.Name, Master: master, VNI: uint32(t.vni), Port: t.port, Local: t.local, MTU: l.MTU, MAC: l.MAC, Down: !l.Up,
		Altered: t.learning || !l.hasVXLANPortFlags()}
}
