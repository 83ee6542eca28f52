package rtnl

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// veth creates or repairs a pair. A container start waits for it, so a new pair without port flags
// costs only two messages.
func (l *Links) veth(v datapath.Veth, d *datapath.Done) (err error) {
	want := Link{Name: v.Name, Kind: "veth", MTU: v.MTU, MAC: hostMAC(v.PeerMAC), Up: true, isolated: v.Isolated, hairpin: v.Hairpin}
	want.gsoSize = l.gsoSize(v)
	if v.Master == datapath.OVS {
		want.MAC[1] = ovsMark
	} else if want.Master, err = l.Index(v.Master); err != nil {
		return fmt.Errorf("create veth %s: bridge %s: %w", v.Name, v.Master, err)
	}
	// A pair gets hairpin mode after its creation, with the first published port. So check first whether the pair
	// exists: a creation that the kernel rejects would still wait for all other changes of links.
	err = unix.EEXIST
	if !v.Hairpin || !l.exists(v.Name) {
		err = l.change.create(want, vethPeer(v, want.gsoSize))
	}
	made := err == nil
	switch {
	case made, errors.Is(err, unix.EEXIST):
	case errors.Is(err, unix.EXFULL):
		return fmt.Errorf("create veth %s: bridge %s has no port left (the kernel allows 1023)", v.Name, v.Master)
	case want.Master != 0 && l.existing(v.Master) != nil:
		return fmt.Errorf("create veth %s: %w", v.Name, l.existing(v.Master))
	default:
		return fmt.Errorf("create veth %s in %s: %w", v.Name, v.Master, err)
	}
	if made {
		d.Made.Veths = append(d.Made.Veths, v)
		d.Say("veth %s: made in %s", v.Name, v.Master)
		if v.Master == datapath.OVS {
			return l.sysctl.OVSPort(v, d)
		}
		// The address would appear with the carrier, and browsers on the host abort their requests at each new address.
		if err := l.change.noLinkLocal(v.Name); err != nil {
			return fmt.Errorf("veth %s: turn off its link-local address: %w", v.Name, err)
		}
		if !v.Isolated && !v.Hairpin {
			return nil
		}
	}
	have, err := l.change.get(v.Name)
	if errors.Is(err, datapath.ErrAbsent) {
		return fmt.Errorf("create veth %s: its other end %s exists already", v.Name, v.Peer)
	}
	if err != nil {
		return err
	}
	if err := have.own("veth"); err != nil {
		return fmt.Errorf("veth %w", err)
	}
	if err := l.repair(have, want, d); err != nil {
		return err
	}
	return l.portFlags(have, want, made, d)
}

// hostMAC returns the MAC address of a pair's host end. A bridge without its own address takes the
// lowest of its ports'. An address lower than the uplink's would change that of an existing bridge,
// and the LAN would not reach the host until the old one expired. So weft uses the highest
// addresses.
func hostMAC(peer datapath.MAC) datapath.MAC {
	if peer == (datapath.MAC{}) {
		return datapath.MAC{}
	}
	host := peer
	host[0], host[1] = 0xfe, 0xff
	if host == peer || peer[0] == 0xfe && peer[1] == ovsMark {
		host[0] = 0xfa
	}
	return host
}

// ovsMark is the second byte of the MAC address of a host end for Open vSwitch. The link's master cannot identify such
// a port: it is ovs-system, or none with the userspace data path.
const ovsMark = 0xfe

func (l Link) inOVS() bool { return l.Kind == "veth" && l.MAC[0]|4 == 0xfe && l.MAC[1] == ovsMark }

// NoOffload makes a link compute the checksums of what it sends. A link that has left the host is no error.
func (l *Links) NoOffload(name string) error {
	req := struct { // struct ifreq with a struct ethtool_value
		name  [unix.IFNAMSIZ]byte
		value *[2]uint32
		_     [16]byte
	}{value: &[2]uint32{unix.ETHTOOL_STXCSUM, 0}}
	copy(req.name[:unix.IFNAMSIZ-1], name)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(l.ioctl), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&req))) //nolint:gosec // x/sys has no call for it
	if errno != 0 && errno != unix.ENODEV {
		return fmt.Errorf("turn off the checksum offload of %s: %w", name, errno)
	}
	return nil
}

// portFlags sets the port flags that differ from the wanted ones.
func (l *Links) portFlags(have, want Link, made bool, d *datapath.Done) error {
	if have.Master != want.Master { // the port was just put back into its bridge, which resets its flags
		have.isolated, have.hairpin = false, false
	}
	if have.isolated == want.isolated && have.hairpin == want.hairpin {
		return nil
	}
	want.Index = have.Index
	if err := l.change.setPort(want); err != nil {
		return fmt.Errorf("veth %s: set port flags: %w", have.Name, err)
	}
	if !made {
		d.Say("veth %s: isolated %t, hairpin %t", have.Name, want.isolated, want.hairpin)
	}
	return nil
}
