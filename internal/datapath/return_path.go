package datapath

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
)

// ReturnPath is a part of the way back to the host through which a client came. Hosts forward published
// ports to containers on other hosts, and a container sends its answers to its gateway, which is its own
// host. That host remembers where the client's packets came from, and sends the answers there.
//
// With a Bridge, it is the network's hooks. With a Port, it is a port that a container publishes: only its
// connections are remembered. With neither, it is a host of the network.
type ReturnPath struct {
	Tunnel string // the network's VXLAN device
	Bridge string
	// Gateway is the bridge's own MAC address, which all hosts of the network have.
	Gateway MAC
	// Host is the MAC address of the host on the way back; see ReturnMAC. That of hooks is this host.
	Host  MAC
	Proto Proto
	Port  netip.AddrPort // IPv4, the container's
	// Altered is set only by Owned: a part of the hooks is missing or differs.
	Altered bool
}

// returnPrefix begins the MAC addresses of ReturnMAC.
var returnPrefix = [2]byte{0x02, 0x77}

// ReturnMAC returns the MAC address that a host has on the way back, by its address on the underlay. Unlike the
// gateway's, it leads to one host.
func ReturnMAC(vtep netip.Addr) MAC {
	id := vtep.AsSlice()
	if vtep.Is6() {
		sum := sha256.Sum256(id)
		id = sum[:4]
	}
	return MAC{returnPrefix[0], returnPrefix[1], id[0], id[1], id[2], id[3]}
}

func (r ReturnPath) String() string {
	switch {
	case r.Bridge != "":
		return fmt.Sprintf("nft add chain netdev weft %s.arrive for answers to clients of other hosts of %s, as %s", r.Tunnel, r.Bridge, r.Host)
	case r.Port.IsValid():
		return fmt.Sprintf("nft add element netdev weft ports_%s { %s . %s . %d }", r.Tunnel, r.Proto, r.Port.Addr(), r.Port.Port())
	}
	return fmt.Sprintf("nft add element netdev weft hosts_%s { %s }", r.Tunnel, r.Host)
}

// Key returns the fields that identify the ReturnPath in the kernel.
func (r ReturnPath) Key() ReturnPath {
	if r.Bridge != "" {
		return ReturnPath{Tunnel: r.Tunnel, Bridge: "any"}
	}
	return r
}
