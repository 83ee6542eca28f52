package discovery

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/kernel/multicast"
	"github.com/weftnet/weft/internal/supervise"
)

var ssdpGroup = netip.MustParseAddrPort("239.255.255.250:1900")

const (
	ssdpHops  = 2                       // the IP TTL of SSDP packets, which is UPnP's default
	probeWait = 1200 * time.Millisecond // how long a search for a device name waits; devices get one second to respond
)

// devices tracks the unique names of UPnP devices, in lower case. The relay cannot rename a container's device, because
// the device description repeats the name. So the relay first searches the LAN for the name, and a LAN device wins a
// conflict.
type devices struct {
	onLAN   table[string, struct{}]
	claimed table[string, claim]
}

// claim records that a container uses a device name.
type claim struct {
	container netip.Addr
	valid     time.Time // when the LAN search for the name ends
}

// relaySSDP relays a multicast message that arrived on this side.
func (x *side) relaySSDP(ctx context.Context, d multicast.Datagram) {
	m, ok := parseSSDP(d.Data)
	switch from := d.From.Addr(); {
	case ok && m.kind == ssdpNotify:
		x.relayDevice(ctx, from, m, ssdpGroup)
	case ok && m.kind == ssdpSearch && x.view.Load().relays(m):
		if !x.onLAN {
			if m, ok = x.view.Load().ssdpOut(m, from); !ok {
				return
			}
		}
		x.other.query(ctx, from, m.pack(), time.Duration(m.delay()+1)*time.Second, func(device netip.Addr, data []byte) {
			if answer, ok := parseSSDP(data); ok && answer.kind == ssdpResponse {
				x.other.relayDevice(ctx, device, answer, d.From)
			}
		})
	}
}

// relayDevice relays a device's announcement or search response from this side to the other side.
func (x *side) relayDevice(ctx context.Context, from netip.Addr, m ssdp, to netip.AddrPort) {
	v := x.view.Load()
	if x.onLAN {
		x.noteDevice(from, m)
		if v.relays(m) {
			x.other.send(to, m.pack())
		}
		return
	}
	out, ok := v.ssdpOut(m, from)
	if !ok || !v.relays(m) {
		return
	}
	c, ok := x.claim(ctx, from, out)
	if !ok {
		return
	}
	send := func() {
		if _, taken := x.devices.onLAN.get(strings.ToLower(out.device())); !taken {
			x.other.send(to, out.pack())
		}
	}
	if time.Now().After(c.valid) {
		send()
		return
	}
	x.tasks.Go(func() { // the rate limiter bounds the number of these goroutines
		if supervise.Sleep(ctx, time.Until(c.valid)) {
			send()
		}
	})
}

// noteDevice records the name of a device on the LAN, unless this host relayed the message.
func (n *network) noteDevice(from netip.Addr, m ssdp) {
	switch id := strings.ToLower(m.device()); {
	case m.has(relayedHeader) && n.view.Load().isHost(from):
	case m.leaves():
		n.devices.onLAN.delete(id)
	default:
		n.devices.onLAN.put(from, id, struct{}{})
		n.devices.claimed.delete(id)
	}
}

// claim returns a container's claim to the device name in its message. For a new claim, it starts a LAN search for the
// name. A container can withdraw only a name that it has claimed.
func (x *side) claim(ctx context.Context, from netip.Addr, m ssdp) (claim, bool) {
	id := strings.ToLower(m.device())
	if _, taken := x.devices.onLAN.get(id); taken {
		return claim{}, false
	}
	c, ok := x.devices.claimed.get(id)
	if !ok || c.container != from {
		if m.leaves() || !x.other.query(ctx, from, searchFor(m.device()).pack(), probeWait, func(device netip.Addr, data []byte) {
			if answer, ok := parseSSDP(data); ok && answer.kind == ssdpResponse {
				x.noteDevice(device, answer)
			}
		}) {
			return claim{}, false
		}
		c = claim{from, time.Now().Add(probeWait)}
	}
	x.devices.claimed.put(from, id, c)
	return c, true
}
