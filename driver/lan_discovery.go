package driver

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// discovery relays mDNS, SSDP and Wake-on-LAN between networks and the LAN.
type discovery interface {
	Open(n record.Network, bridge string) // Open may be called repeatedly for a network.
	Close(id string)
}

// hostOnly matches the loopback interface and the names that Docker gives its bridges.
var hostOnly = regexp.MustCompile(`^(lo|docker0|docker_gwbridge|br-[0-9a-f]{12})$`)

// admitDiscovery rejects a discovery_lan that cannot be the LAN.
func (d *Driver) admitDiscovery(ctx context.Context, n record.Network) error {
	name := n.Options.Discovery.LAN
	if name == "" {
		return nil
	}
	link, ok, err := d.host.Link(ctx, name)
	if err == nil && (!ok || hostOnly.MatchString(name) || link.Ours || link.Other || link.Master != "" && len(link.Addrs) == 0) {
		err = fmt.Errorf("option discovery_lan: %s is not this host's interface on a LAN; choose the one with its address there from `ip -br addr`", name)
	}
	return err
}

// storedDefaultTypes are the default mDNS service types that a network relays only if its record lists them. So an
// upgrade announces no file share that the LAN has not seen before.
var storedDefaultTypes = []string{"_matterc._udp", "_smb._tcp"}

// discoveryTypes returns the service types for a network's record. Only a new network gets storedDefaultTypes, and it
// keeps them if the request is repeated. A successor gets them too: if its predecessor lacked them, its options list
// the other types instead of the default.
func (d *Driver) discoveryTypes(given record.Discovery, req wire.CreateNetworkRequest) []string {
	types := given.Types
	if len(types) == 0 {
		types = []string{record.TypesDefault}
	}
	if !given.MDNS || !slices.Contains(types, record.TypesDefault) {
		return given.Types
	}
	types = slices.Concat(types, storedDefaultTypes)
	old, _ := d.networkRecord(req.NetworkID)
	if d.isNewNetwork(req) || isSuccessor(req) || slices.Equal(old.Options.Discovery.Types, types) {
		return types
	}
	return given.Types
}

// PublishedBy returns the ports that a network publishes for the container with an address.
func (d *Driver) PublishedBy(networkID string, a netip.Addr) []record.PublishedPort {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.endpointAtLocked(networkID, a); e != nil {
		return slices.Clone(e.rec.Ports)
	}
	return nil
}

// PolicyOf returns a network's policy, and the policy party of the container with an address. If no container has the
// address, the returned parties stand for every container. The policy of an unknown network allows nothing.
func (d *Driver) PolicyOf(networkID string, a netip.Addr) (policy.Policy, []policy.Party) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := policy.Policy{Closed: true, Egress: policy.EgressNone}
	if n := d.networks[networkID]; n != nil {
		p = n.rec.Options.Policy
		if e := n.holders[a.String()]; e != nil && e.holdsLocked() {
			return p, []policy.Party{{Member: true, Groups: e.rec.Groups}}
		}
	}
	return p, p.EveryMember()
}
