package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// modes maps option values to the kernel's numbers: enum macvlan_mode, and IPVLAN_MODE_* of
// linux/if_link.h.
var modes = map[string]map[string]int{
	kindMacvlan: {"private": 1, "vepa": 2, "bridge": 4, "passthru": 8},
	kindIPvlan:  {"l2": 0, "l3": 1, "l3s": 2},
}

// ipvlanFlags maps option values to IPVLAN_F_* of linux/if_link.h.
var ipvlanFlags = map[string]int{"bridge": 0, "private": 1, "vepa": 2}

// nameOf returns the option value for a kernel number.
func nameOf(table map[string]int, value int) string {
	for name, v := range table {
		if v == value {
			return name
		}
	}
	return fmt.Sprint(value)
}

// child creates a sub-interface. An existing one of that name is repaired only if it is the host sub-interface.
func (l *Links) child(ctx context.Context, c datapath.Child, d *datapath.Done) error {
	parent, err := l.change.get(c.Parent)
	if err != nil {
		return fmt.Errorf("create %s: parent %s %w", c.Name, c.Parent, err)
	}
	want := Link{Name: c.Name, Kind: c.Kind, peer: parent.Index, MTU: c.MTU, MAC: c.MAC,
		mode: modes[c.Kind][c.Mode], flags: ipvlanFlags[c.Flag]}
	if want.MTU == 0 && parent.becomesSibling(c.Kind) { // The kernel would take the card's MTU.
		want.MTU = parent.MTU
	}
	err = l.change.create(want, want.childData()...)
	if errors.Is(err, unix.EEXIST) {
		return l.repairChild(ctx, c, want, parent, d)
	}
	if err != nil {
		return refusedChild(c, err)
	}
	d.Made.Children = append(d.Made.Children, c)
	d.Say("%s %s: made on %s", c.Kind, c.Name, c.Parent)
	if !c.Stays {
		return nil
	}
	return l.startHostChild(ctx, c, parent, d)
}

// startHostChild configures a new host sub-interface, and then sets it up. With the default sysctls, it would send
// router and neighbor solicitations to the LAN.
func (l *Links) startHostChild(ctx context.Context, c datapath.Child, parent Link, d *datapath.Done) error {
	link, err := l.change.get(c.Name)
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
	}
	if err := l.prepareHostChild(ctx, link, parent); err != nil {
		return err
	}
	has6 := slices.ContainsFunc(c.Addrs, func(p netip.Prefix) bool { return p.Addr().Is6() })
	if !has6 {
		// disable_ipv6 is not enough: other programs, such as ConnMan, clear it for all links.
		if err := l.change.noLinkLocal(c.Name); err != nil {
			return fmt.Errorf("%s %s: turn off its link-local address: %w", c.Kind, c.Name, err)
		}
	}
	if err := l.setChild(c, d); err != nil {
		return err
	}
	if err := l.change.set(Link{Index: link.Index, Up: true}); err != nil {
		return refusedChild(c, err)
	}
	return nil
}

// prepareHostChild gives a host sub-interface its alias, and calls BeforeHostChildUp if it is down.
func (l *Links) prepareHostChild(ctx context.Context, link, parent Link) error {
	if err := l.change.nameParent(link, parent); err != nil {
		return err
	}
	if link.Up || l.BeforeHostChildUp == nil {
		return nil
	}
	return l.BeforeHostChildUp(ctx, link)
}

// MacvlanCard returns the link by which the frames of a macvlan leave. It returns ErrAbsent for other links, and if the
// card is in another namespace.
func (l *Links) MacvlanCard(link Link) (Link, error) {
	if link.Kind != kindMacvlan || link.otherNetns {
		return Link{}, datapath.ErrAbsent
	}
	return l.At(link.peer)
}

func (l Link) childData() []*nl.RtAttr {
	if l.Kind == kindMacvlan {
		return []*nl.RtAttr{nl.NewRtAttr(nl.IFLA_MACVLAN_MODE, nl.Uint32Attr(uint32(l.mode)))}
	}
	return []*nl.RtAttr{
		nl.NewRtAttr(nl.IFLA_IPVLAN_MODE, nl.Uint16Attr(uint16(l.mode))),
		nl.NewRtAttr(nl.IFLA_IPVLAN_FLAG, nl.Uint16Attr(uint16(l.flags))),
	}
}

// moduleAdvice says how to get the kernel module for a link type.
func moduleAdvice(kind string) string {
	module := kind
	if kind == "vlan" {
		module = "8021q"
	}
	return "install the package with your kernel's modules, such as Ubuntu's linux-modules-extra, and run: modprobe " + module
}

// refusedChild explains why the kernel rejected a sub-interface.
func refusedChild(c datapath.Child, err error) error {
	switch {
	case errors.Is(err, unix.EOPNOTSUPP):
		return fmt.Errorf("parent %s: this kernel has no %s; %s", c.Parent, c.Kind, moduleAdvice(c.Kind))
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("parent %s is in use in another way, by a bridge, a bond, or sub-interfaces of another kind than %s; "+
			errtext.ChooseAnother+" parent", c.Parent, c.Kind)
	case errors.Is(err, unix.EINVAL) && c.Kind == kindMacvlan && c.MTU > 0:
		return fmt.Errorf("parent %s takes no macvlan with MTU %d: its own MTU is smaller, "+
			"or a container has a sub-interface of mode passthru, which must be alone on it; "+
			"use a smaller MTU, or stop that container", c.Parent, c.MTU)
	case errors.Is(err, unix.EINVAL) && c.Kind == kindMacvlan:
		return fmt.Errorf("parent %s: a sub-interface of mode passthru must be alone on it, and there is another; stop its container first", c.Parent)
	}
	return fmt.Errorf("create %s of mode %s on parent %s: %w", c.Kind, c.Mode, c.Parent, err)
}

// repairChild repairs an existing sub-interface.
func (l *Links) repairChild(ctx context.Context, c datapath.Child, want, parent Link, d *datapath.Done) error {
	have, err := l.change.get(c.Name)
	if err != nil {
		return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
	}
	if err := have.own(c.Kind); err != nil {
		return fmt.Errorf("%s %w", c.Kind, err)
	}
	if !c.Stays {
		return nil
	}
	if want.MTU == 0 {
		want.MTU = parent.MTU
	}
	if have.lower() == parent.lowerFor(c.Kind) && have.mode == want.mode && have.flags == want.flags {
		if err := l.prepareHostChild(ctx, have, parent); err != nil {
			return err
		}
		if err := l.repair(have, want, d); err != nil {
			return err
		}
		return l.setChild(c, d)
	}
	// Recreate the sub-interface: its parent was replaced, or another program changed a setting that cannot be changed
	// back while there are other sub-interfaces.
	if err := l.removeOne(ctx, deletion{name: c.Name, kind: c.Kind}); err != nil {
		return err
	}
	if err := l.change.create(want, want.childData()...); err != nil {
		return refusedChild(c, err)
	}
	d.Made.Children = append(d.Made.Children, c)
	d.Say("%s %s: made again on %s", c.Kind, c.Name, c.Parent)
	return l.startHostChild(ctx, c, parent, d)
}
