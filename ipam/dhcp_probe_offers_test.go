package ipam

import (
	"context"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// turnDownRecorder is a server that notes the clients that turn down an offer.
type turnDownRecorder struct {
	*modelServer
	clients []dhcp.Identity
}

func (r *turnDownRecorder) TurnDown(ctx context.Context, link string, s dhcp.Identity, offer dhcp.Lease) error {
	r.clients = append(r.clients, s)
	return r.modelServer.TurnDown(ctx, link, s, offer)
}

// The server has offered firstLeased to the probe for the subnet. A DHCPRELEASE of a client that is marked as a probe
// could name the host's MAC address.
func TestProbesOfferIsTurnedDownWithoutHostsMAC(t *testing.T) {
	l := newDHCPHost(t, nil)
	server := &turnDownRecorder{modelServer: l.server}
	l.dhcp.Servers = server
	l.startContainer("web", firstLeased, firstLeased)
	if len(server.clients) != 1 || server.clients[0].Probe || !server.clients[0].Gone {
		t.Errorf("these clients have turned down an offer: %+v", server.clients)
	}
}

func TestProbesOfferIsLeftToExpireUnlessItIsInTheWay(t *testing.T) {
	for name, start := range map[string]func(*dhcpHost){
		"another address": func(l *dhcpHost) {
			l.startContainer("web", secondLeased, secondLeased)
		},
		"long after the offer": func(l *dhcpHost) {
			l.after(3 * time.Minute)
			l.startContainer("web", firstLeased, firstLeased)
		},
		"the server has granted the address since": func(l *dhcpHost) {
			l.startContainer("web", "", firstLeased)
			l.stopContainers(firstLeased)
			l.startContainer("web", "", firstLeased)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			start(l)
			if l.server.turnedDown > 0 {
				t.Errorf("%d offers were turned down", l.server.turnedDown)
			}
		})
	}
}
