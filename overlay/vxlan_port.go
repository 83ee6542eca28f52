package overlay

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/overlay/internal/paths"
)

// Port is the default UDP port of the tunnels. It is not VXLAN's standard port 4789 (RFC 7348), because the engine's
// built-in overlay listens there, and each VNI can be used only once per port.
const Port = 4793

// checkPort rejects a tunnel port that something else needs, because this host drops IPv4 and IPv6 packets to that port
// unless they come from a host of the network. If a program uses the port in the tunnels' own IP family, the kernel
// rejects the port.
func (c *Cluster) checkPort(n record.Network) error {
	p, own := n.Options.Port, c.c.WireGuardPort
	if p == 0 {
		return nil
	}
	if first := paths.FirstPort(own); own != 0 && (p == own || p >= first && p < first+paths.Ports) {
		return fmt.Errorf("option port=%d: weft itself uses UDP %d and %d to %d for encrypted networks; choose another port", p, own, first, first+paths.Ports-1)
	}
	if at, ok := c.c.Network.Beside(p, n.Underlay.Is6()); ok {
		return fmt.Errorf("option port=%d: a program of this host uses UDP %s, and would no longer receive packets; choose another port",
			p, netip.AddrPortFrom(at, p))
	}
	return nil
}
