package rtnl

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// veth creates or repairs a pair. A container start waits for it, so a new pair without port flags
// costs only one message.
func (l *Links) veth(v datapath.Veth, d *datapath.Done) error {
	master, err := l.Index(v.Master)
	if err != nil {
		return fmt.Errorf("create veth %s: bridge %s: %w", v.Name, v.Master, err)
	}
	want := Link{Name: v.Name, Kind: "veth", Master: master, MTU: v.MTU, MAC: hostMAC(v.PeerMAC), Up: true,
		isolated: v.Isolated, hairpin: v.Hairpin}
	// A pair gets hairpin mode after its creation, with the first published port. A rejected
	// creation would wait for all other changes of links.
	err = unix.EEXIST
	if !v.Hairpin || !l.exists(v.Name) {
		err = l.change.create(want, vethPeer(v))
	}
	made := err == nil
	switch {
	case made, errors.Is(err, unix.EEXIST):
	case errors.Is(err, unix.EXFULL):
		return fmt.Errorf("create veth %s: bridge %s has no port left (the kernel allows 1023)", v.Name, v.Master)
	case l.existing(v.Master) != nil:
		return fmt.Errorf("create veth %s: %w", v.Name, l.existing(v.Master))
	default:
		return fmt.Errorf("create veth %s in %s: %w", v.Name, v.Master, err)
	}
	if made {
		d.Made.Veths = append(d.Made.Veths, v)
		d.Say("veth %s: made in %s", v.Name, v.Master)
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
	if host == peer {
		host[0] = 0xfa
	}
	return host
}

// portFlags sets the port flags that differ from the wanted ones.
func (l *Links) portFlags(have, want Link, made bool, d *datapath.Done) error {
	if have.Master != want.Master { // just returned to its bridge; a new port has no flags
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
