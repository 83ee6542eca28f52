package leases

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// weft learns the subnet and router of a LAN from an offer that it never accepts. udhcpd holds that offer like a lease.
// A container that asks for the same address would be offered another one, and from then on nothing else. So weft turns
// the offer down before such a request. In all other cases the offer just expires, and the server gets no message.
//
// The plugin cannot turn the offer down after a restart, behind DHCP snooping, or if `weft network create --lan` has
// requested the offer itself.

// offerHeld is how long a server is assumed to hold an offer. udhcpd's default is one minute.
const offerHeld = 2 * time.Minute

// probeOffer is an IPv4 offer to the client that only probes.
type probeOffer struct {
	client   dhcp.Identity
	lease    dhcp.Lease
	received time.Time
}

// probeOffers has the latest offer of each link.
type probeOffers struct {
	mu     sync.Mutex
	byLink map[string]probeOffer
}

// probe requests an offer, and remembers it.
func (m *Manager) probe(ctx context.Context, link string, client dhcp.Identity, six bool) (dhcp.Lease, error) {
	lease, err := m.Offer(ctx, link, client, six)
	if err != nil || six {
		return lease, err
	}
	m.probed.mu.Lock()
	defer m.probed.mu.Unlock()
	if m.probed.byLink == nil {
		m.probed.byLink = map[string]probeOffer{}
	}
	m.probed.byLink[link] = probeOffer{client: client, lease: lease, received: m.now()}
	return lease, nil
}

// forgetProbeOffer forgets that an address was offered to a probe on a link. It returns the offer if the server may
// still hold it.
func (m *Manager) forgetProbeOffer(link string, a netip.Addr) (offer probeOffer, held bool) {
	m.probed.mu.Lock()
	defer m.probed.mu.Unlock()
	for name, offer := range m.probed.byLink {
		if offer.lease.Address.Addr() == a && m.SameLink(name, link) {
			delete(m.probed.byLink, name)
			return offer, m.now().Sub(offer.received) < offerHeld
		}
	}
	return probeOffer{}, false
}

// turnDownProbeOffer frees an address that a client is about to request, if the server holds it for a probe.
func (m *Manager) turnDownProbeOffer(ctx context.Context, link string, client dhcp.Identity, want netip.Addr) {
	offer, held := m.forgetProbeOffer(link, want)
	if !held || sameClient(offer.client, client) {
		return
	}
	// Behind DHCP snooping, a probe names the host's MAC address. A release that did so could end the host's own lease.
	offer.client.Probe = false
	offer.client.Gone = true
	_ = m.TurnDown(ctx, link, offer.client, offer.lease) // after a failure, the request reports the server's refusal
}
