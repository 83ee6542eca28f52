package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// advertisesNamesLocked reports whether other hosts learn the names of the network's containers.
// The caller holds d.mu or n.mu.
func (n *network) advertisesNamesLocked() bool { return n.rec.Options.DNS && n.traits.Spans }

// withdrawFormerName takes a new endpoint's name from the endpoint that is still advertised with it. The engine reports
// no rename, but names are unique on a host, so that container has been renamed.
func (d *Driver) withdrawFormerName(ctx context.Context, r endpointRequest) {
	id := d.formerNameHolder(r)
	if id == "" {
		return
	}
	err := d.withEndpointIfAny(r.n.id, id, func(n *network, e *endpoint) error {
		rec := e.rec
		rec.Container = ""
		err := d.commitEndpointLocked(ctx, e, rec)
		d.advertiseEndpoint(n, e)
		return err
	})
	if err != nil {
		d.log.WithField("endpoint", id).WithError(err).Warn("withdraw the former name of a renamed container")
	}
}

// formerNameHolder returns the ID of another endpoint that is advertised with the name in a request, or "".
func (d *Driver) formerNameHolder(r endpointRequest) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r.name == "" || !r.n.advertisesNamesLocked() {
		return ""
	}
	for id, e := range r.n.endpoints {
		if e.rec.Container == r.name && id != r.rec.ID && e.holdsLocked() {
			return id
		}
	}
	return ""
}

// unnamedWarningLocked returns a warning and its remedy if the IPAM has not supplied the name of each container.
// The caller holds d.mu.
func (n *network) unnamedWarningLocked() (warning, remedy string) {
	var ids []string
	for id, e := range n.endpoints {
		if e.holdsLocked() && e.rec.Container == "" {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return "", ""
	}
	warning = fmt.Sprintf("dns=true has no name for endpoint %s, and the plugin lacks Docker's socket", record.Short(slices.Min(ids)))
	return warning, socketRemedy + "; or, with Docker 29 and weft as --ipam-driver, restart the container"
}
