package driver

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// joinTime limits how long the engine takes from CreateEndpoint until it has moved the interface into the container.
// That takes milliseconds or, before version 28, as long as the container's process needs to start.
const joinTime = time.Minute

// abandonedEndpoints returns the endpoints that the engine does not know. There are two causes. Either the plugin
// stopped before it replied to CreateEndpoint: no container has joined the endpoint, and the container's end of the
// link, if any, is still in the host's namespace. Or the plugin stopped while the engine was deleting the endpoint.
//
// An endpoint that is not in a container within joinTime of its creation never will be, so older endpoints are found
// right at the plugin's start. A missing link does not prove that its container has stopped, so the driver waits for
// joinTime after the plugin's start for the engine to report the stop. It waits equally long for the engine to move
// back an interface that is still in its container after Leave.
func (d *Driver) abandonedEndpoints(have datapath.State) []wanted {
	d.mu.Lock()
	defer d.mu.Unlock()
	var list []wanted
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			at := n.place(have, e.rec)
			if e.deleting || !e.isAbandonedLocked(at) || at != onHost && d.now().Sub(d.started) < joinTime {
				continue
			}
			if d.now().Sub(e.created) >= joinTime {
				list = append(list, wanted{n: n, e: e})
			}
		}
	}
	return list
}

// isAbandonedLocked reports whether the engine will never delete the endpoint: its link has been in no container since
// the plugin started, or the engine requested the deletion before that start and does not repeat the request.
// The caller holds e.mu or d.mu.
func (e *endpoint) isAbandonedLocked(at place) bool {
	switch {
	case e.rec.Left:
		return e.loaded
	case e.joined:
		return false
	}
	return at == onHost || at == nowhere && e.loaded
}

// place is the location of the link that becomes a container's interface.
type place int

const (
	nowhere place = iota
	onHost
	inContainer
)

// link returns the name of an endpoint's link on the host.
func (n *network) link(endpoint string) string {
	if n.traits.Parent {
		return record.PeerEnd(endpoint)
	}
	return record.HostEnd(endpoint)
}

// place returns the location of an endpoint's link. A sub-interface that is not on the host cannot
// be seen: if the container has joined, it is assumed to be there.
func (n *network) place(have datapath.State, e record.Endpoint) place {
	if n.traits.Parent {
		switch {
		case slices.ContainsFunc(have.Children, func(c datapath.Child) bool { return c.Name == record.PeerEnd(e.ID) }):
			return onHost
		case !e.Joined:
			return nowhere
		}
		return inContainer
	}
	switch v, ok := have.Veth(record.HostEnd(e.ID)); {
	case !ok:
		return nowhere
	case v.Peer == "":
		return inContainer
	}
	return onHost
}

// makeRoomLocked deletes the network's other endpoints that the engine has finished with, if the mode allows only one
// sub-interface on the parent (macvlan passthru). Endpoints that seem to be in a container stay: their links may have
// vanished with the containers, and the kernel reports a conflict if they have not.
// The caller holds n.mu.
func (d *Driver) makeRoomLocked(ctx context.Context, n *network, id string) error {
	if !n.traits.Alone {
		return nil
	}
	d.mu.Lock()
	others := maps.Clone(n.endpoints)
	d.mu.Unlock()
	delete(others, id)
	for _, e := range others {
		e.mu.Lock()
		_, err := d.deleteIfAbandonedLocked(ctx, n, e)
		e.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteIfAbandonedLocked deletes an endpoint that the engine evidently no longer knows, and reports whether it is
// gone. This is an endpoint whose link is gone, one that an interrupted CreateEndpoint left (loaded at the start and
// never joined), or one that has left while its link blocks others.
// The caller holds e.mu.
func (d *Driver) deleteIfAbandonedLocked(ctx context.Context, n *network, e *endpoint) (ended bool, err error) {
	d.mu.Lock()
	present, done := n.endpoints[e.rec.ID] == e, e.rec.Left || e.deleting
	d.mu.Unlock()
	switch {
	case present && done && n.traits.Alone:
		return true, d.removeEndpointsLocked(ctx, n, e)
	case !present || done:
		return true, nil // The endpoint was deleted meanwhile, or is being deleted.
	}
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return false, err
	}
	if at := n.place(have, e.rec); at == inContainer || at == onHost && (e.joined || !e.loaded) {
		return false, nil
	}
	d.log.WithField("network", n.rec.ID).WithField("endpoint", e.rec.ID).
		Warnf("forgotten: its link is no longer in use, and its address %s is being reassigned", e.rec.Addresses())
	return true, d.removeEndpointsLocked(ctx, n, e)
}
