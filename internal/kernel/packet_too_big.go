package kernel

import (
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
)

// SendUnfragmented sends a heartbeat message to one host, in an IP packet of size bytes that must not be fragmented. The
// host receives it through its [datapath.Heartbeat].
func (k *Kernel) SendUnfragmented(p datapath.TunnelPath, size int, message []byte) error {
	if err := lan.SendUnfragmented(p, size, message); err != nil {
		return fmt.Errorf("send %d bytes to %s: %w", size, p.To, err)
	}
	return nil
}

// LearnPath sets the path MTU to a host for some minutes. The kernel then sends ICMP errors to containers whose
// packets are too large.
func (k *Kernel) LearnPath(p datapath.TunnelPath, mtu int) error {
	if err := lan.LearnPath(p, mtu); err != nil {
		return fmt.Errorf("set the path MTU to %s to %d: %w", p.To, mtu, err)
	}
	return nil
}
