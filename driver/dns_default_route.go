package driver

import (
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

// Some engines forward no DNS query of a container without an IPv4 gateway, and networks with egress_allow or an egress
// gateway name none. With Config.DNSDefaultRoute, they name it for the containers that have --dns. Every engine queries
// those servers from inside the container, where the network's limits apply. Other containers never get the gateway:
// the engine would query the host's servers for them, past the network.
//
// Upstream: Docker 23.0.11, 25.0.17, 26.1.2 (not 26.1.3): libnetwork/resolver.go, serveDNS.

// DNS_DEFAULT_ROUTE is the user's choice, because the route has a price, and Join does not carry Docker's version.
//
// It is a setting, not an option, because the hosts of one network can have different engines. An earlier release also
// ignores a setting, but refuses an option.
//
// Older engines omit --dns from CreateEndpoint once a bridge of Docker's has the container's ports. That bridge then
// has the default route, and after a disconnect from it, the container needs a restart.
//
// Ports that Docker 29 has forgotten do not follow this route to another network. That engine does not need the
// setting.

// dnsOf reports whether the container of a new endpoint has --dns, or the engine's setting dns in its place, and whether it
// is known to have neither.
//
// Upstream: Docker 20.10.24, 26.1.5: daemon/network.go, buildCreateEndpointOptions.
func dnsOf(req plugin.CreateEndpointRequest) (ownDNS, hostDNS bool) {
	servers, _ := req.Options[plugin.OptionDNSServers].([]any)
	_, complete := req.Options[plugin.OptionPortMap] // Older engines omit the servers whenever they omit the port map.
	return len(servers) > 0, complete && len(servers) == 0
}

// noteOwnDNS notes the result of dnsOf in the new endpoint.
func (d *Driver) noteOwnDNS(n *network, req plugin.CreateEndpointRequest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := n.endpoints[req.EndpointID]; e != nil {
		e.ownDNS, e.hostDNS = dnsOf(req)
	}
}

// addDNSDefaultRouteLocked adds the IPv4 gateway to the response to Join, if the container is to have it for its DNS
// queries. The routes to public and listed addresses stay, so that no second network takes that traffic.
// The caller holds e.mu.
func (d *Driver) addDNSDefaultRouteLocked(at *mode.Attachment, n *network, e *endpoint) {
	if !d.dnsDefaultRoute || !n.rec.GaveNoDefaultRoute(e.rec) || e.rec.EgressGateway {
		return
	}
	d.mu.Lock()
	ownDNS := e.ownDNS
	d.mu.Unlock()
	subnet, ok := n.rec.Subnet(e.rec.Addr(record.IPv4))
	if !ownDNS || !ok || !subnet.Router().IsValid() {
		return
	}
	at.Gateways = append(at.Gateways, subnet.Router())
	at.NoGateway = false
}
