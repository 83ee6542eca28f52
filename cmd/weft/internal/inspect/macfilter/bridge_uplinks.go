package macfilter

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/datapath"
)

const kindBridge = "bridge"

// queueTimeout limits the reading of packets that a socket has already received.
const queueTimeout = interval / 4

// uplinks has a socket on each port of a Linux bridge that may lead to the gateway. A broadcast appears on the bridge
// itself even if the host's firewall, a VLAN or port isolation keeps it from those ports.
type uplinks []*nettrace.ARPSocket

// openUplinks returns no sockets if parent is not a Linux bridge.
func openUplinks(host *nettrace.Namespace, links []nettrace.Link, parent nettrace.Link) (uplinks, error) {
	if parent.Kind != kindBridge {
		return nil, nil
	}
	var ports uplinks
	for _, l := range links {
		if l.Master != parent.Index || !l.Up || strings.HasPrefix(l.Name, datapath.HostPrefix) {
			continue
		}
		port, err := host.OpenARP(l.Index)
		if err != nil {
			ports.close()
			return nil, err
		}
		ports = append(ports, port)
	}
	return ports, nil
}

func (u uplinks) close() {
	for _, port := range u {
		port.Close()
	}
}

// forwarded reports whether a container's request has left by a port on which the gateway replies.
func (u uplinks) forwarded(container [6]byte, gateway netip.Addr) bool {
	return slices.ContainsFunc(u, func(port *nettrace.ARPSocket) bool {
		var request, reply bool
		both, err := port.Await(queueTimeout, func(a nettrace.ARP) bool {
			request = request || a.SenderMAC == container && a.Target == gateway
			reply = reply || a.Reply && a.Sender == gateway
			return request && reply
		})
		return err == nil && both
	})
}
