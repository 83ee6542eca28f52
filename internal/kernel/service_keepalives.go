package kernel

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/netdev"
)

// TCPConnections returns the connections of a container that a service address leads to one of the tasks.
func (k *Kernel) TCPConnections(ctx context.Context, p datapath.ServicePort, tasks map[netip.Addr]bool) ([]netdev.Connection, error) {
	return k.services.TCPConnections(ctx, p, tasks)
}

// SendTCPKeepalives makes a container send an ACK on each of the connections. mac is the container's. A connection
// whose task still has its entry is not harmed.
func (k *Kernel) SendTCPKeepalives(p datapath.ServicePort, mac datapath.MAC, connections []netdev.Connection) error {
	link, err := k.links.Get(p.Link)
	if err != nil {
		return fmt.Errorf("send TCP keepalives to %s: %w", p.Addr, err)
	}
	for _, c := range connections {
		if err := k.lan.SendTCPKeepalive(link.Index, mac, c.Service, c.Client); err != nil {
			return fmt.Errorf("send a TCP keepalive to %s: %w", c.Client, err)
		}
	}
	return nil
}
