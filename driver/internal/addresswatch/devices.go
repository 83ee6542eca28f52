package addresswatch

import (
	"bytes"
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/datapath"
)

// hearDeviceLocked notes a claim by another MAC address, and reports whether the conflict is new. The first device
// stays until it has gone, so that forged frames fill neither the memory nor the log.
// The caller holds c.mu.
func (w *Watch) hearDeviceLocked(c Container, claim datapath.Claim) (isNew bool) {
	if isVirtualRouter(claim.MAC) {
		return false
	}
	device, known := w.Known.Conflict(c.key(claim.Addr))
	if q := c.devices[claim.Addr]; q != nil && device == claim.MAC {
		q.hear(w.Now())
	}
	if !known {
		w.Known.Shared(c.key(claim.Addr), c.Endpoint, claim.MAC, w.Now())
		w.logOf(c).Warnf("address %s: assigned to a container, but %s claims it too; see weft doctor", claim.Addr, claim.MAC)
	}
	return !known
}

// isVirtualRouter reports whether a MAC address is one of VRRP (RFC 9568, 7.3), which shares addresses on purpose.
func isVirtualRouter(mac datapath.MAC) bool {
	return bytes.HasPrefix(mac[:], []byte{0, 0, 0x5e, 0}) && (mac[4] == 1 || mac[4] == 2)
}

// followDevicesLocked ends the conflicts with devices that have gone, and returns the probe that is due, if any.
// The caller holds c.mu.
func (w *Watch) followDevicesLocked(c Container) (send func(context.Context)) {
	now := w.Now()
	for _, prefix := range c.Addrs {
		a := prefix.Addr()
		device, known := w.Known.Conflict(c.key(a))
		switch q := c.devices[a]; {
		case !known:
			delete(c.devices, a)
		case q == nil:
			if c.devices == nil {
				c.devices = map[netip.Addr]*inquiry{}
			}
			c.devices[a] = new(inquiry)
			c.devices[a].hear(now)
		case q.hasGone(now, 0):
			delete(c.devices, a)
			w.Known.Resolved(c.key(a))
			w.logOf(c).Infof("address %s: %s no longer has it", a, device)
		case q.due(now):
			q.scheduleNext(now)
			return func(ctx context.Context) { w.ask(ctx, c, q, a, device) }
		}
	}
	return nil
}

// ask probes an address, and tells an inquiry whether its holder answers.
func (w *Watch) ask(ctx context.Context, c Container, q *inquiry, a netip.Addr, holder datapath.MAC) {
	hear := func(datapath.MAC) {
		c.mu.Lock()
		defer c.mu.Unlock()
		q.hear(w.Now())
	}
	began := w.Now()
	p := datapath.Probe{Link: c.Link, Addr: a, OwnersOnly: true, Background: true, Only: holder, LateReply: hear}
	_, answers, err := w.LAN.ProbeOnLAN(ctx, p)
	switch {
	case answers:
		hear(holder)
	case err == nil:
		c.mu.Lock()
		defer c.mu.Unlock()
		q.asked = began
	}
}
