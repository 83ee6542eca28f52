package discovery

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/datapath"
)

// Every device on a link receives each relayed message, so the network's policy must allow the message for every
// receiver.

// maySendToContainers reports whether a sender on the LAN may send to a UDP port of every container.
func (v *view) maySendToContainers(from netip.Addr, port uint16) bool {
	p, members := v.policy(netip.Addr{})
	sender := policy.Party{Addr: from}
	if v.isHost(from) {
		sender = policy.Party{Host: true}
	}
	return p.AllowsAll([]policy.Party{sender}, members, datapath.UDP, port)
}

// maySendToLAN reports whether a container may send to a UDP port of every device on the LAN.
func (v *view) maySendToLAN(container netip.Addr, port uint16) bool {
	p, member := v.policy(container)
	return p.Zero() || p.AllowsAll(member, v.everyDevice(p), datapath.UDP, port)
}

// openToLAN reports whether every device on the LAN may connect to a port of a container.
func (v *view) openToLAN(proto datapath.Proto, inside netip.AddrPort) bool {
	p, member := v.policy(inside.Addr())
	return p.Zero() || p.AllowsAll(v.everyDevice(p), member, proto, inside.Port())
}

func (v *view) everyDevice(p policy.Policy) (list []policy.Party) {
	for _, subnet := range v.lan {
		if !subnet.IsSingleIP() { // a /32 contains only the host
			list = slices.Concat(list, p.EveryAddress(subnet))
		}
	}
	return list
}
