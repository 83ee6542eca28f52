package kernel

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/ports"
)

// Reserve reserves a host port, the same on every address of the request, holds it and returns it:
// the first free one of the range, or one that the kernel chooses. Ensure with the Sockets adopts
// held ports. Remove releases them, adopted or not. A request for exactly one port that is already
// reserved, but not adopted, succeeds. On error, no port that this call reserved stays reserved.
func (k *Kernel) Reserve(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	return k.sockets.Reserve(ctx, r)
}

// Enter lets in a connection that the plugin passes on; see [ports.Sockets.Enter].
func (k *Kernel) Enter(client netip.Addr, ofPort *int, end func()) (leave func(), ok bool) {
	return k.sockets.Enter(client, ofPort, end)
}

// ReturnsAnswers reports whether the kernel can send answers back to the host through which a client came.
func (k *Kernel) ReturnsAnswers() bool { return k.returns.Usable() }

// Busy reports whether a socket of the host accepts IPv4 packets to a port, weft's included.
func (k *Kernel) Busy(proto datapath.Proto, port uint16) bool {
	busy, err := ports.Busy(proto, port)
	if err != nil {
		k.log.WithError(err).Debug("nobody knows whether a port is in use")
	}
	return busy
}

// Beside returns the address at which a program of the host uses a UDP port that tunnels could use as well, because the
// program has the other IP family alone.
func (k *Kernel) Beside(port uint16, v6 bool) (netip.Addr, bool) {
	at, ok, err := ports.Beside(port, v6)
	if err != nil {
		k.log.WithError(err).Debug("nobody knows whether a port is in use")
	}
	return at, ok
}
