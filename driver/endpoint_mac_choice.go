package driver

import (
	"cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// chooseMAC returns the MAC address of an endpoint for which the user gave none: the one that the IPAM assigned with
// an IP address, or else the first derived one that no other container has.
func (d *Driver) chooseMAC(n *network, rec record.Endpoint) (_ datapath.MAC, fromIPAM bool) {
	for _, a := range rec.Addrs {
		s, _ := n.rec.Subnet(a.Addr())
		if mac, ok := d.ipam.MACOf(n.scope(), s.Pool, a.Addr()); ok {
			return mac, true
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := n.endpoints[rec.ID]; e != nil { // A repeated CreateEndpoint keeps the MAC address of the first call.
		return e.rec.MAC, false
	}
	for _, rec.MAC = range record.EndpointMACs(rec.ID, rec.Addrs) {
		if _, taken := d.remoteMACHolder(n, rec); taken {
			continue
		}
		// An endpoint that also has the same IP address is no obstacle: addEndpoint evicts it, or fails.
		if e := cmp.Or(n.holder(rec), d.holderOnSameLAN(n, rec)); e == nil || e.rec.Shares(rec) {
			break
		}
	}
	return rec.MAC, false
}
