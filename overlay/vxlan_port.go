package overlay

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/overlay/ways"
)

// Port is the default UDP port of the tunnels. It is not 4789, VXLAN's own (RFC
// 7348): the engine's built-in overlay listens there, and one port has each VNI
// once.
const Port = 4793

// checkPort rejects a UDP port for tunnels that something else needs: this host drops packets to it, of both families,
// unless they come from a host of the network. The kernel refuses ports of programs that use the tunnels' family.
func (c *Cluster) checkPort(n record.Network) error {
	p, own := n.Options.Port, c.c.CipherPort
	if p == 0 {
		return nil
	}
	if first := ways.FirstPort(own); own != 0 && (p == own || p >= first && p < first+ways.Ports) {
		return fmt.Errorf("option port=%d: weft itself uses UDP %d and %d to %d for encrypted networks; choose another port", p, own, first, first+ways.Ports-1)
	}
	if at, ok := c.c.Network.Beside(p, n.Underlay.Is6()); ok {
		return fmt.Errorf("option port=%d: a program of this host uses UDP %s, and would no longer receive packets; choose another port", p, netip.AddrPortFrom(at, p))
	}
	return nil
}
