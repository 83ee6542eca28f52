package rulediff

import (
	"net/netip"

	"github.com/weftnet/weft/internal/plugin"
)

// insider is the server of a container's connection that stays on the network's bridge. It is "" for other connections.
type insider string

const (
	theHost  insider = "the host"
	aSibling insider = "each other"
)

// insideSamples returns a running container's connection to its gateway and, if the firewall sees that, to a sibling.
func (c *comparison) insideSamples() (list []sample) {
	n := c.network
	if !n.runs() {
		return nil
	}
	to := func(server insider, addr netip.Addr) sample {
		return sample{
			outgoing: true, inside: server, protocol: "tcp",
			client: netip.AddrPortFrom(n.Running[0], clientPort), target: netip.AddrPortFrom(addr, serverPort),
		}
	}
	list = []sample{to(theHost, n.gateway())}
	filtersBridges := c.firewall.listings.FiltersBridges[string(c.family)+"tables"]
	if len(n.Running) > 1 && filtersBridges && n.Docker.enabled(plugin.OptionICC, true) {
		list = append(list, to(aSibling, n.Running[1]))
	}
	return list
}

// connectInside follows the packets of such a sample.
func (w *walk) connectInside(s sample, p *packet) passage {
	for next := firstRequest; next <= laterReply; next++ {
		var passes bool
		if s.inside == theHost && next.isReply() {
			p.begin(next, "")
			p.out = w.bridge
			passes = w.pass(p, localOut, routing, postrouting)
		} else {
			p.begin(next, w.bridge)
			passes = w.pass(p, prerouting) && (w.translated != nil || w.deliverInside(s, p))
		}
		switch {
		case !passes:
			return passage{blocked: true}
		case w.translated != nil:
			return passage{diverted: w.translated}
		}
	}
	return passage{}
}

// deliverInside leads a packet from a container on from the hook prerouting. The bridge needs no route for it.
func (w *walk) deliverInside(s sample, p *packet) bool {
	if s.inside == theHost {
		return w.pass(p, localIn)
	}
	p.out = w.bridge
	return w.pass(p, forward, postrouting)
}
