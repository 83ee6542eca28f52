package tunnelmon

import (
	"context"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// echoSize marks an MTU probe that only tests whether the tunnel works. Every release replies to it.
const echoSize = 0

// Probe sends one packet through the tunnel with an encryption to the host with an ID, and waits for the reply.
func (x *Monitor) Probe(ctx context.Context, id string, encryption record.Encryption) cluster.TunnelProbe {
	t, ok := x.snapshot(tunnelKey{id, encryption})
	if !ok {
		return cluster.TunnelProbe{}
	}
	result := cluster.TunnelProbe{Here: t.path.From, There: t.vtep, Port: t.port}
	if encryption != "" {
		result.Here = x.c.Underlay().Addr
	}
	start := time.Now()
	// An error is a loss too: the kernel returns one if this host's firewall drops the packet.
	_ = x.c.Network.SendUnfragmented(t.path.TunnelPath, echoSize, probe(typeProbe, x.c.Self, echoSize))
	select {
	case <-ctx.Done():
	case <-t.echoed:
		result.Sent, result.Answered, result.RoundTrip = true, true, time.Since(start)
	case <-time.After(replyTimeout):
		// The other host replies only from its first heartbeat to this one on.
		result.Sent = t.Answered > 0 || start.Sub(t.began) >= x.c.Interval
		result.Reason, result.Remedy = t.diagnose("probes through it get no reply", encryption, x.c.Reach()[id])
	}
	return result
}

// snapshot returns a copy of a tunnel's state.
func (x *Monitor) snapshot(key tunnelKey) (tunnelState, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if t := x.hosts[key]; t != nil {
		return *t, true
	}
	return tunnelState{}, false
}
