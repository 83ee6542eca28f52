package driver

import (
	"context"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/internal/store"
)

// closedPortsPrefix starts the keys of the records that list the ports that a disconnect has closed; see
// orphaned_ports.go. The ports are not in the endpoint's record, because earlier releases would refuse a new field.
const closedPortsPrefix = "closed-ports/"

func closedPortsKey(e *endpoint) string { return closedPortsPrefix + e.rec.Network + "/" + e.rec.ID }

// setClosedPorts makes the status report ports as closed. The endpoint is locked.
func (d *Driver) setClosedPorts(ctx context.Context, e *endpoint, ports []string) error {
	d.mu.Lock()
	e.closedPorts = ports
	d.mu.Unlock()
	return put(ctx, d.eps, closedPortsKey(e), portmove.Closed{Version: store.RecordVersion, Ports: ports})
}

// clearClosedPorts reverses setClosedPorts. The endpoint is locked.
func (d *Driver) clearClosedPorts(ctx context.Context, e *endpoint) error {
	if len(e.closedPorts) == 0 {
		return nil
	}
	if err := d.eps.Delete(ctx, closedPortsKey(e)); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e.closedPorts = nil
	return nil
}

// loadClosedPorts gives the endpoints their closed ports. It deletes records that are unreadable, or whose endpoint an
// earlier release has deleted.
func (d *Driver) loadClosedPorts(ctx context.Context, networks map[string]*network) error {
	list, err := d.eps.List(ctx, closedPortsPrefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		networkID, endpointID, _ := strings.Cut(strings.TrimPrefix(r.Key, closedPortsPrefix), "/")
		var rec portmove.Closed
		err := store.Decode(r.Key, r.Value, &rec)
		if n := networks[networkID]; err == nil && n != nil && n.endpoints[endpointID] != nil {
			n.endpoints[endpointID].closedPorts = rec.Ports
			continue
		}
		if err := d.eps.Delete(ctx, r.Key); err != nil {
			return err
		}
	}
	return nil
}

// closedPortsLocked returns the closed ports that the status shows for an endpoint. If several endpoints of a container
// have the same, only the one with the lowest ID shows them. d.mu is held.
func (d *Driver) closedPortsLocked(e *endpoint) []string {
	showsInstead := func(o *endpoint) bool {
		return o.holds() && o.rec.ID < e.rec.ID && slices.Equal(o.closedPorts, e.closedPorts)
	}
	if !e.holds() || slices.ContainsFunc(d.siblings[e.sandbox], showsInstead) {
		return nil
	}
	return slices.Clone(e.closedPorts)
}
