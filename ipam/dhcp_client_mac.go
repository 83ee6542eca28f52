package ipam

import (
	"bytes"
	"cmp"
	"context"
	"net"
	"slices"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// The engine sends --mac-address only after the address is leased, but a server may have another address for it. So a
// name asks with the MAC address that its last container had. CreateEndpoint corrects that before any container has it.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, createEndpoint.

// chosenMACKeys starts the key of a chosenMAC. The client's own MAC address follows, which tells a name's clients apart.
const chosenMACKeys = "ipam/dhcp-mac/"

// chosenMAC is the --mac-address of a name's last container.
type chosenMAC struct {
	Name string
	MAC  [6]byte
}

func macText(mac [6]byte) string { return net.HardwareAddr(mac[:]).String() }

// mayReuseMAC reports whether the client with a key may ask with the MAC address of its last container.
func (i *IPAM) mayReuseMAC(p *pool, key string) bool {
	return leases.NameOf(key) != "" && p.Prefix.Addr().Is4() && i.onlyOwnDriver(p)
}

// useChosenMAC gives a request's client the MAC address of its last container, unless that may be another's now.
func (i *IPAM) useChosenMAC(ctx context.Context, q *leaseRequest) {
	if !i.mayReuseMAC(q.pool, q.record.Key) {
		return
	}
	own := q.record.Identity.MAC
	mac := i.chosenMACs.Get(macText(own)).MAC
	// The server knows an idle lease by its MAC address, also if that is not recorded as chosen, or is from an ended
	// reservation.
	if idle, ok := q.pool.savedLeases()[q.record.Key]; ok && bytes.Equal(idle.Identity.DUID, q.record.Identity.DUID) {
		if reservation := q.pool.reservationOf(q.record.Key); reservation.MAC == [6]byte{} {
			mac = cmp.Or(mac, idle.Identity.MAC)
		}
	}
	if mac == [6]byte{} || mac == own || i.macInUse(q.pool, mac) {
		return
	}
	if q.avoid.IsValid() { // the device that answered the probe may have taken the MAC address over too
		i.forgetChosenMACs(ctx, func(key string, _ chosenMAC) bool { return key == macText(own) })
		return
	}
	q.ownMAC = own
	q.record.Identity.MAC = mac
}

// expectedIdentity returns the identity that a request's client will probably have once its endpoint exists. One that
// cannot ask with the MAC address of its last container is expected to get that again.
func (i *IPAM) expectedIdentity(q *leaseRequest, idle leases.Record) dhcp.Identity {
	client := q.record.Identity
	hasReservedMAC := q.pool.reservationOf(q.record.Key).MAC != options.MAC{}
	if !hasReservedMAC && !i.mayReuseMAC(q.pool, q.record.Key) {
		client.MAC = idle.Identity.MAC
	}
	return client
}

// macInUse reports whether a running container on a pool's LAN has a lease for a MAC address.
func (i *IPAM) macInUse(p *pool, mac [6]byte) bool {
	return slices.ContainsFunc(i.poolsBeside(p), func(other *pool) bool {
		other.mu.Lock()
		defer other.mu.Unlock()
		return slices.ContainsFunc(other.leases.All(), func(l *leases.Lease) bool { return l.Identity.MAC == mac })
	})
}

// endIdleLeasesOfMAC ends the idle leases that have the MAC address of a new endpoint, except that of its client, which
// has the key. A server may take those clients for the same.
func (i *IPAM) endIdleLeasesOfMAC(ctx context.Context, p *pool, key string, mac [6]byte) {
	for _, l := range i.idleLeasesBeside(ctx, p, key) {
		otherClient := l.pool != p || l.Key != key
		if otherClient && l.Identity.MAC == mac && l.Releasable && !i.isFixed(l) {
			i.endIdle(ctx, l)
		}
	}
}

// noteChosenMAC records the MAC address of a new endpoint for the client with a key, whose own MAC address is own.
func (i *IPAM) noteChosenMAC(ctx context.Context, p *pool, key string, own, mac [6]byte) {
	if mac == own {
		i.forgetChosenMACs(ctx, func(client string, _ chosenMAC) bool { return client == macText(own) })
		return
	}
	chosen := chosenMAC{Name: leases.NameOf(key), MAC: mac}
	i.forgetChosenMACs(ctx, func(_ string, other chosenMAC) bool { return other.MAC == mac && other.Name != chosen.Name })
	if !i.mayReuseMAC(p, key) || i.chosenMACs.Get(macText(own)) == chosen {
		return
	}
	if err := i.chosenMACs.Put(ctx, macText(own), chosen); err != nil {
		i.log.WithError(err).Warnf("recording the MAC address of %s failed", chosen.Name)
	}
}

func (i *IPAM) forgetChosenMACs(ctx context.Context, match func(client string, chosen chosenMAC) bool) {
	if err := i.chosenMACs.DeleteFunc(ctx, match); err != nil {
		i.log.WithError(err).Debug("deleting the record of a MAC address failed")
	}
}

// renameChosenMACs hands the records of a name to another name. A renamed client keeps its MAC address, and so its key.
func (i *IPAM) renameChosenMACs(ctx context.Context, from, to string) error {
	for key, chosen := range i.chosenMACs.All() {
		if chosen.Name != from {
			continue
		}
		chosen.Name = to
		if err := i.chosenMACs.Put(ctx, key, chosen); err != nil {
			return err
		}
	}
	return nil
}

// nameInSpace identifies a name's client whatever the host's identity.
type nameInSpace struct{ name, space string }

// ownMACs returns the derived MAC addresses of all names that have a chosenMAC.
func (i *IPAM) ownMACs() map[nameInSpace]string {
	macs := map[nameInSpace]string{}
	for _, chosen := range i.chosenMACs.All() {
		for _, c := range i.clients.ClientsOf(chosen.Name) {
			client := i.dhcp.Client(c.Origin, leases.NameKey(chosen.Name), options.MAC{})
			macs[nameInSpace{chosen.Name, c.Space}] = macText(client.MAC)
		}
	}
	return macs
}

// moveChosenMACs gives the records their keys under a new host identity. before is the earlier result of [IPAM.ownMACs].
func (i *IPAM) moveChosenMACs(ctx context.Context, before map[nameInSpace]string) {
	for client, newKey := range i.ownMACs() {
		oldKey := before[client]
		chosen := i.chosenMACs.Get(oldKey)
		if chosen.Name == "" || oldKey == newKey {
			continue
		}
		if err := i.chosenMACs.Put(ctx, newKey, chosen); err != nil {
			i.log.WithError(err).Warnf("recording the MAC address of %s failed", chosen.Name)
		}
		i.forgetChosenMACs(ctx, func(key string, _ chosenMAC) bool { return key == oldKey })
	}
}
