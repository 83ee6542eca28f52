package driver

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
)

// nameServer serves DNS for networks with dns=true. For bridge networks, it looks up names in the Driver.
type nameServer interface {
	// CheckPort returns an error if another program has the server's port on all addresses of the host.
	CheckPort() error
	Open(n record.Network, bridge datapath.Bridge) // Open may be called repeatedly for a network.
	Close(id string)
}

// socketRemedy is the remedy in errors and warnings if the plugin lacks the engine's socket to query container names.
const socketRemedy = "run weft install --docker-socket, " + remedy.SocketRisk

// admitDNS rejects dns=true if this host cannot serve DNS for the network. modern means Docker 28 or later.
func (d *Driver) admitDNS(n record.Network, req wire.CreateNetworkRequest, modern bool) error {
	switch {
	case !n.Options.DNS:
	case d.names == nil && d.traits(n).Spans && len(n.Options.Names) == 0:
		// Docker 28 sends the IPAM no names either, but its request looks like that of 29. The status warns there.
		ownIPAM := slices.ContainsFunc(slices.Concat(req.IPv4Data, req.IPv6Data), d.isLocalPool)
		if d.isNewNetwork(req) && (!modern || !ownIPAM) {
			return errors.New("option dns: without Docker's socket, names need Docker 29 and weft as --ipam-driver; " + socketRemedy)
		}
	case d.names == nil:
		return fmt.Errorf("option %s: only Docker knows the names of containers; %s", n.Options.DNSOption(), socketRemedy)
	case !d.traits(n).Spans: // On an overlay, dns=true also serves other hosts, so a busy DNS port on this host is no error.
		if err := d.dns.CheckPort(); err != nil {
			return fmt.Errorf("option %s: %w", n.Options.DNSOption(), err)
		}
	}
	return nil
}

// servesDNSLocked reports whether the network's DNS server looks up names in the Driver.
// The caller holds d.mu.
func (n *network) servesDNSLocked() bool { return n.rec.Options.DNS && !n.traits.Spans }

// eachContainer yields the endpoints of a network that hold their addresses, with d.mu held.
func (d *Driver) eachContainer(id string) func(func(*endpoint) bool) {
	return func(yield func(*endpoint) bool) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if n := d.networks[id]; n != nil {
			for _, e := range n.endpoints {
				if e.holdsLocked() && !yield(e) {
					return
				}
			}
		}
	}
}

// endpointAtLocked returns the endpoint of a network that holds an address, or nil.
// The caller holds d.mu.
func (d *Driver) endpointAtLocked(id string, a netip.Addr) *endpoint {
	if n := d.networks[id]; n != nil {
		if e := n.holders[a.String()]; e != nil && e.holdsLocked() {
			return e
		}
	}
	return nil
}

// ContainerAt implements names.Directory.
func (d *Driver) ContainerAt(n record.Network, a netip.Addr) (id string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.endpointAtLocked(n.ID, a); e != nil {
		return e.container.ID, true
	}
	return "", false
}

// Attached reports whether the container with address a on one network is also on another. Both are IDs.
func (d *Driver) Attached(network string, a netip.Addr, other string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.endpointAtLocked(network, a)
	return e != nil && slices.ContainsFunc(d.siblings[e.sandbox], func(o *endpoint) bool {
		return o.rec.Network == other && o.holdsLocked()
	})
}

// NetworkName implements names.Directory.
func (d *Driver) NetworkName(n record.Network, container string) (name string, attached bool) {
	for e := range d.eachContainer(n.ID) {
		if e.container.ID != "" {
			name = e.container.Network
			if container == "" || e.container.ID == container {
				return name, container != ""
			}
		}
	}
	return name, false
}

// AddressesOf implements names.Directory.
func (d *Driver) AddressesOf(n record.Network, name string) (list []netip.Addr) {
	for e := range d.eachContainer(n.ID) {
		if slices.ContainsFunc(e.container.Names, func(s string) bool { return strings.EqualFold(s, name) }) {
			for _, a := range e.rec.Addrs {
				list = append(list, a.Addr())
			}
		}
	}
	return list
}

// NameOf implements names.Directory.
func (d *Driver) NameOf(n record.Network, a netip.Addr) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.endpointAtLocked(n.ID, a); e != nil {
		return e.nameLocked()
	}
	return ""
}
