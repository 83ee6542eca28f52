package kernel

import (
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/lan"
)

// SendWhole sends a message to one host, whose [datapath.Heartbeat] hears it: in an IP packet of size bytes that no
// router may split.
func (k *Kernel) SendWhole(p datapath.TunnelPath, size int, said []byte) error {
	if err := lan.SendWhole(p, size, said); err != nil {
		return fmt.Errorf("send %d bytes to %s: %w", size, p.To, err)
	}
	return nil
}

// LearnPath has the kernel use packets of at most mtu bytes on a path for some minutes. It then tells containers whose
// packets do not fit.
func (k *Kernel) LearnPath(p datapath.TunnelPath, mtu int) error {
	if err := lan.LearnPath(p, mtu); err != nil {
		return fmt.Errorf("set the path MTU to %s to %d: %w", p.To, mtu, err)
	}
	return nil
}
