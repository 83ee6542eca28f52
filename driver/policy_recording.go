package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/recorder"
	"github.com/weftnet/weft/internal/datapath"
)

// This file tells package recorder about the driver's networks and the host.

// Recorder returns the lists of who has connected to whom.
func (d *Driver) Recorder() *recorder.Recorder { return d.recorder }

// CountProxied counts a new connection that the proxy has got for a container, if the container's network records.
func (d *Driver) CountProxied(client netip.Addr, proto datapath.Proto, to netip.AddrPort) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if e := n.holders[to.Addr().String()]; e != nil && (n.rec.Records() || e.portRules.Names(proto, to.Port())) {
			d.recorder.NoteProxied(datapath.AttemptStarted, client, proto, to)
			return
		}
	}
}

// recordedNetworks implements [recorder.Networks].
type recordedNetworks struct{ d *Driver }

func (r recordedNetworks) List() []recorder.Network {
	list := r.snapshot()
	for i, n := range list {
		list[i].SharesGroups = r.d.sharesGroups(n.Network)
		if unwatched := n.Network; n.Watched {
			unwatched.Watched = false
			list[i].FastPathOff = len(r.d.stateOf(unwatched).FastPaths) > 0
		}
	}
	return list
}

func (r recordedNetworks) snapshot() (list []recorder.Network) {
	d := r.d
	d.mu.Lock()
	defer d.mu.Unlock()
	anyRecords := slices.ContainsFunc(slices.Collect(maps.Values(d.networks)), func(n *network) bool { return n.rec.Records() })
	for _, n := range d.networks {
		if n.deleting {
			continue
		}
		x := recorder.Network{Network: n.rec, OnLink: n.table.Load().OnLink()}
		if len(n.state.Bridges) > 0 {
			x.Bridge = n.state.Bridges[0].Name
		}
		for _, e := range n.endpoints {
			if anyRecords && e.holdsLocked() {
				x.Local = append(x.Local, connections.Local{Endpoint: e.rec, Name: e.nameLocked(), OtherAddrs: e.siblingAddrs, PortRules: e.portRulesLocked(n)})
			}
		}
		list = append(list, x)
	}
	return list
}

func (r recordedNetworks) RemoteMembers(n record.Network) []matrix.Member {
	if n.VNI != 0 {
		return r.d.cluster.Members(n.VNI)
	}
	return r.d.routed.RoutedMembers(n.ID)
}

// Watch also turns the network's fast path off or on.
func (r recordedNetworks) Watch(ctx context.Context, id string, watched bool) error {
	d := r.d
	d.change.Lock()
	defer d.change.Unlock()
	n, err := d.networkForCommandLocked(id)
	if err != nil {
		return err
	}
	if err := mode.CheckRecording(n.rec); err != nil {
		return err
	}
	defer d.advertise(n) // The cluster derives the fast path to other hosts from the record.
	if n.rec.Watched == watched {
		return nil
	}
	d.recorder.ReadBeforeChange(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	rec := n.rec
	rec.Watched = watched
	if err := d.changeOrRollBackLocked(ctx, n, rec); err != nil || !watched {
		return err
	}
	return d.kernel.Exchange(ctx, nil, nil) // The proxy checks its open connections again, and so reports them.
}

// recordedHost implements [recorder.Host].
type recordedHost struct{ d *Driver }

func (r recordedHost) Attempts(ctx context.Context) (map[datapath.Attempt]datapath.AttemptCount, error) {
	return r.d.kernel.Attempts(ctx)
}

func (r recordedHost) OnLinkPrefixes(ctx context.Context) ([]netip.Prefix, error) {
	return r.d.onLinkPrefixes(ctx)
}

func (r recordedHost) Addresses(ctx context.Context) (map[string][]netip.Prefix, error) {
	d := r.d
	foreign, err := d.cachedHostAddresses(ctx)
	if err != nil {
		return nil, err
	}
	all := map[string][]netip.Prefix{}
	maps.Copy(all, foreign)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		for _, b := range n.state.Bridges {
			if !b.Existing {
				all[b.Name] = b.Addrs
			}
		}
		for _, c := range n.state.Children {
			all[c.Name] = c.Addrs
		}
	}
	return all, nil
}
