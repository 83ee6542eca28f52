package leases

import (
	"bytes"
	"context"
	"net/netip"
	"reflect"

	"github.com/weftnet/weft/internal/dhcp"
)

// A server knows a lease by the identity that it has granted it to. The client of the lease can have another by now:
// its container has started without a server, or with a reservation that names a MAC address. A server that identifies
// clients by the changed part refuses the address until it gets a release from the former identity.
//
// DHCPv6 needs none of this, because it knows neither MAC addresses nor weft's client identifiers.

// grantKeys starts the key of a grantee. The IPv4 address follows. The record outlives the lease's own, because an idle
// lease outlives its network.
const grantKeys = "ipam/dhcp-granted/"

// grantee has the parts of a [dhcp.Identity] by which a DHCPv4 server may tell clients apart.
type grantee struct {
	MAC      [6]byte
	IAID     uint32
	DUID     []byte
	ClientID []byte `json:",omitempty"`
	ByMAC    bool   `json:",omitempty"`
}

func granteeOf(client dhcp.Identity) grantee {
	return grantee{MAC: client.MAC, IAID: client.IAID, DUID: client.DUID, ClientID: client.ClientID, ByMAC: client.ByMAC}
}

func (g grantee) is(client dhcp.Identity) bool { return reflect.DeepEqual(g, granteeOf(client)) }

// RecordGrant records that a server has granted an address to a client. A failure is only logged.
func (m *Manager) RecordGrant(ctx context.Context, a netip.Addr, client dhcp.Identity) {
	if !a.Is4() || m.grantees.Get(a.String()).is(client) {
		return
	}
	if err := m.grantees.Put(ctx, a.String(), granteeOf(client)); err != nil {
		m.log.WithError(err).Debugf("recording the client of %s failed; the next renewal repeats it", a)
	}
}

// formerIdentity returns a lease with the identity that it was granted to, if that is known and is not that of client.
func (m *Manager) formerIdentity(r Record, client dhcp.Identity) (former Record, ok bool) {
	g := m.grantees.Get(r.Lease.Address.Addr().String())
	ofThisLease := g.DUID != nil && g.IAID == r.Identity.IAID && bytes.Equal(g.DUID, r.Identity.DUID)
	if !ofThisLease || g.is(client) {
		return Record{}, false
	}
	r.Identity.MAC = g.MAC
	r.Identity.ClientID = g.ClientID
	r.Identity.ByMAC = g.ByMAC
	r.Identity.Idle = true // no container has that identity
	return r, true
}

// GrantedToOther reports whether a lease is known to be granted to another identity than that of a client.
func (m *Manager) GrantedToOther(r Record, client dhcp.Identity) bool {
	_, ok := m.formerIdentity(r, client)
	return ok
}

// releaseFormerIdentity releases a lease that was granted to another identity than that of a client, and waits until
// the server can grant it again. It reports whether it has sent a release.
func (t *Table) releaseFormerIdentity(ctx context.Context, r Record, client dhcp.Identity) bool {
	former, ok := t.manager.formerIdentity(r, client)
	if ok {
		t.manager.sendEnd(ctx, t.link, &Lease{Record: former})
		t.manager.AwaitRelease(ctx, r.Lease.Address.Addr())
	}
	return ok
}
