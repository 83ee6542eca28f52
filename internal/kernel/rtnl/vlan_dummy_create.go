package rtnl

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// Kinds of links, in the kernel's spelling.
const (
	kindMacvlan = "macvlan"
	kindIPvlan  = "ipvlan"
	kindVLAN    = "vlan"
	kindDummy   = "dummy"
)

// parentKind returns the kind of the link to create.
func parentKind(p datapath.Parent) string {
	if p.Lower == "" {
		return kindDummy
	}
	return kindVLAN
}

// parent creates or repairs a parent link.
func (l *Links) parent(p datapath.Parent, d *datapath.Done) error {
	if p.Existing {
		l.watchExisting(p.Name)
	}
	have, err := l.change.get(p.Name)
	if errors.Is(err, datapath.ErrAbsent) && p.Existing {
		return fmt.Errorf("parent %s does not exist", p.Name)
	}
	if errors.Is(err, datapath.ErrAbsent) {
		return l.newParent(p, d)
	}
	if err != nil || p.Existing {
		return err
	}
	if err := have.own(parentKind(p)); err != nil {
		return fmt.Errorf("parent %w", err)
	}
	if p.VLAN != have.vlan {
		return fmt.Errorf("parent %s has VLAN ID %d, not %d", p.Name, have.vlan, p.VLAN)
	}
	want := Link{Up: true}
	if lower, err := l.change.get(p.Lower); p.Lower != "" && err == nil {
		want.MTU = lower.vlanMTU()
	}
	return l.repair(have, want, d)
}

// vlanMTU returns the MTU of a VLAN interface on the link. MACsec leaves no room for the tag.
func (l Link) vlanMTU() int {
	if l.Kind == "macsec" {
		return l.MTU - 4
	}
	return l.MTU
}

func (l *Links) newParent(p datapath.Parent, d *datapath.Done) error {
	want := Link{Name: p.Name, Kind: parentKind(p), Up: true}
	var data []*nl.RtAttr
	if p.Lower != "" {
		lower, err := l.Index(p.Lower)
		if err != nil {
			return fmt.Errorf("create VLAN interface %s: %s %w", p.Name, p.Lower, err)
		}
		want.peer = lower
		data = append(data, nl.NewRtAttr(nl.IFLA_VLAN_ID, nl.Uint16Attr(uint16(p.VLAN))))
	}
	switch err := l.change.create(want, data...); {
	case errors.Is(err, unix.EOPNOTSUPP):
		return fmt.Errorf("create %s: this kernel has no links of kind %s; %s", p.Name, want.Kind, moduleAdvice(want.Kind))
	case errors.Is(err, unix.EEXIST) && p.Lower != "":
		return fmt.Errorf("create VLAN interface %s: %s has another one with VLAN ID %d; use that as the parent", p.Name, p.Lower, p.VLAN)
	case errors.Is(err, unix.ENETDOWN):
		return fmt.Errorf("create %s: %s is down; run: ip link set %s up", p.Name, p.Lower, p.Lower)
	case err != nil:
		return fmt.Errorf("create %s: %w", p.Name, err)
	}
	d.Made.Parents = append(d.Made.Parents, p)
	d.Say("%s %s: made", want.Kind, p.Name)
	return nil
}
