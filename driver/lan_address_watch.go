package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/internal/addresswatch"
	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// AddressWatch returns the loop that watches the addresses of running LAN containers.
func (d *Driver) AddressWatch(lan addresswatch.LAN) func(context.Context) error {
	w := &addresswatch.Watch{LAN: lan, Known: &d.known, Running: d.watchedContainers, Wake: d.watchDue, Now: d.now, Log: d.log}
	return w.Run
}

// watchedContainers returns the running endpoints of the networks with probes, without the addresses that are shared on
// purpose: those that a container of the network names in allowed_addresses.
func (d *Driver) watchedContainers() (list []addresswatch.Container) {
	for _, l := range d.probedLANs() {
		shared := map[netip.Addr]bool{}
		for _, rec := range l.endpoints {
			for _, allowed := range rec.Sender.Addrs {
				shared[allowed.Addr()] = shared[allowed.Addr()] || allowed.IsSingleIP()
			}
		}
		for e, rec := range l.endpoints {
			c := addresswatch.Container{State: &e.watch, Network: l.rec.ID, Endpoint: rec.ID, Link: l.link}
			c.Addrs = slices.DeleteFunc(slices.Clone(rec.Addrs), func(a netip.Prefix) bool { return shared[a.Addr()] })
			c.Own = datapath.Mute{Name: record.HostEnd(rec.ID), MAC: rec.MAC}
			if l.n.traits.Parent {
				c.Own.Parent = l.link
			}
			c.Silent = l.rec.Options.OVS() != ""
			if len(c.Addrs) > 0 {
				list = append(list, c)
			}
		}
	}
	return list
}

// conflictsLocked returns the devices and the copy that have the addresses of an endpoint too.
// The caller holds d.mu.
func (d *Driver) conflictsLocked(n *network, e *endpoint) (list []status.Conflict) {
	for _, a := range e.rec.Addrs {
		if device, found := d.known.Conflict(probe.Key{Link: n.lanLinkLocked(), Addr: a.Addr()}); found {
			list = append(list, status.Conflict{Address: a.Addr(), MAC: device})
		}
	}
	if host, gaveWay, found := e.watch.Copy(); found {
		list = append(list, status.Conflict{Address: e.rec.Addrs[0].Addr(), MAC: e.rec.MAC, Copy: true, Host: host, GaveWay: gaveWay})
	}
	return list
}
