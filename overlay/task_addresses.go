package overlay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
)

// ownAddress returns the service address that leads only to this endpoint. With ip=FIRST-LAST, the task's slot selects
// the address.
func (n *network) ownAddress(e record.Endpoint) netip.Addr {
	first, last, slot := e.Service.Own, e.Service.Last, n.tasks[e.ID].Slot
	if !last.IsValid() {
		return first
	}
	if slot == 0 {
		return netip.Addr{} // the task's slot is not known yet
	}
	at := first.As4()
	binary.BigEndian.PutUint32(at[:], binary.BigEndian.Uint32(at[:])+uint32(slot-1))
	a := netip.AddrFrom4(at)
	if a.Less(first) || last.Less(a) {
		return netip.Addr{} // there are more tasks than addresses
	}
	return a
}

// AdmitEndpoint rejects an endpoint whose address is a service address, or that needs task numbers which this host
// cannot query.
func (c *Cluster) AdmitEndpoint(n record.Network, e record.Endpoint) error {
	if e.Service.Last.IsValid() && c.c.Tasks == nil {
		return errors.New("endpoint option ip=FIRST-LAST: only Docker knows which task of a swarm has which number; " +
			"choose one address; or, on each node, run weft install --docker-socket --swarm, " + remedy.SocketRisk)
	}
	services := c.table.View(n.VNI).Services
	for _, a := range e.Addrs {
		if len(services[a.Addr()]) > 0 {
			return fmt.Errorf("address %s is the address of a service; create the network with an --ip-range that does not have it", a.Addr())
		}
	}
	return nil
}

// logMissingIPs logs the containers that get no address from their ip=FIRST-LAST range.
func (n *network) logMissingIPs(log logrus.FieldLogger) {
	for _, e := range n.endpoints {
		if t, ok := n.tasks[e.ID]; ok && e.Service.Last.IsValid() && !n.ownAddress(e).IsValid() {
			log.WithField("endpoint", e.ID).Warnf("ip=%s-%s: no address for task %d; "+
				"only the tasks of a replicated service have one, by their number", e.Service.Own, e.Service.Last, t.Slot)
		}
	}
}
