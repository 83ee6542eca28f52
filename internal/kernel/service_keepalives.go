package kernel

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// SendTCPKeepalives makes a container send an ACK on each connection that a service address leads to one of the tasks,
// and returns their number. mac is the container's. A connection whose task still has its entry is not harmed.
func (k *Kernel) SendTCPKeepalives(ctx context.Context, p datapath.ServicePort, mac datapath.MAC, tasks map[netip.Addr]bool) (int, error) {
	connections, err := k.services.TCPConnections(ctx, p, tasks)
	if err != nil || len(connections) == 0 {
		return 0, err
	}
	link, err := k.links.Get(p.Link)
	if err != nil {
		return 0, fmt.Errorf("send TCP keepalives to %s: %w", p.Addr, err)
	}
	for _, c := range connections {
		if err := k.lan.SendTCPKeepalive(link.Index, mac, c.Service, c.Client); err != nil {
			return 0, fmt.Errorf("send a TCP keepalive to %s: %w", c.Client, err)
		}
	}
	return len(connections), nil
}
