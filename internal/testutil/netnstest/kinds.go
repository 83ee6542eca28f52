package netnstest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Needs ends a test like [Lacks] if the kernel does not support links of that kind: "ipvlan", "vlan", "macvlan", or a
// kind that needs no parent, such as "dummy". It creates such a link in a new namespace, because a modular kernel loads
// a link driver only on demand.
func Needs(tb testing.TB, kind string) {
	tb.Helper()
	ns := New(tb)
	h := ns.handle()
	defer h.Close()
	switch err := probeLinkKind(h, kind); {
	case errors.Is(err, unix.EOPNOTSUPP):
		Lacks(tb, kind+" links", err)
	case err != nil:
		tb.Fatalf("make a link of kind %s: %v", kind, err)
	}
}

// NeedsSCTP ends a test like [Lacks] if the kernel has no SCTP sockets.
func NeedsSCTP(tb testing.TB) {
	tb.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		Lacks(tb, "SCTP", err)
		return
	}
	_ = unix.Close(fd) // Nothing was written.
}

// probeLinkKind creates a link of a kind and deletes it again.
func probeLinkKind(h *netlink.Handle, kind string) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "one"
	if kind == "ipvlan" || kind == "vlan" || kind == "macvlan" {
		parent := netlink.NewVeth(netlink.NewLinkAttrs())
		parent.Name, parent.PeerName = "parent", "peer"
		if err := h.LinkAdd(parent); err != nil {
			return fmt.Errorf("make a parent: %w", err)
		}
		defer func() { _ = h.LinkDel(parent) }() // If the deletion fails, the link disappears with the namespace.
		p, err := h.LinkByName(parent.Name)
		if err != nil {
			return err
		}
		attrs.ParentIndex = p.Attrs().Index
	}
	var l netlink.Link
	switch kind {
	case "ipvlan":
		l = &netlink.IPVlan{LinkAttrs: attrs, Mode: netlink.IPVLAN_MODE_L2}
	case "vlan":
		l = &netlink.Vlan{LinkAttrs: attrs, VlanId: 10, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q}
	case "macvlan":
		l = &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}
	case "xfrm":
		l = &netlink.Xfrmi{LinkAttrs: attrs, Ifid: 1}
	default:
		l = &netlink.GenericLink{LinkAttrs: attrs, LinkType: kind}
	}
	if err := h.LinkAdd(l); err != nil {
		return err
	}
	return h.LinkDel(l)
}
