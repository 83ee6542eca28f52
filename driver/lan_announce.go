package driver

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/internal/addresswatch"
	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/swarm"
)

const (
	// announceTimes and announceInterval have the values that the engine uses since version 28. The engine announces
	// addresses for remote drivers too, but its IPv4 announcements are for 0.0.0.0.
	// Upstream: Docker 28.5.2, 29.6.0: daemon/libnetwork/internal/l2disco/unsol_arp_linux.go, NewUnsolARP.
	announceTimes    = 3
	announceInterval = time.Second
	// maxAnnouncements limits how many announcements may wait for Announce. Only an overloaded host
	// starts more containers at once.
	maxAnnouncements = 1024
	// announceTime ends the announcements that get no turn because containers keep starting.
	announceTime = 5 * time.Minute
	// joinAnnounceTime limits how long Join waits for the rate limit.
	joinAnnounceTime = 2 * time.Second
)

// announcement has addresses of an endpoint that are to be announced to its neighbors.
type announcement struct {
	datapath.Announcement
	network string
	onLAN   bool
	sent    int
	// finishProbe, if set, sends the rest of a split probe. Only an urgent announcement comes before it.
	finishProbe func(context.Context)
	// watch, if set, sends the last frame, at the first request for the address. Until then, the switch may pass nothing.
	watch *addresswatch.State
}

// announceJoinedLocked announces an endpoint that has just joined, or queues it for Announce. Endpoints on a LAN are
// announced several times, because devices there may be asleep or several switches away. Endpoints on a bridge of
// weft's are announced once, before the engine moves their interface: a later announcement would reach the container
// itself, and its kernel would report a duplicate address.
// The caller holds e.mu.
func (d *Driver) announceJoinedLocked(ctx context.Context, n *network, e *endpoint) {
	x := announcement{
		network: n.id, onLAN: n.lanLinkLocked() != "",
		Link: n.lanLinkLocked(), Addrs: e.rec.Addrs, MAC: e.rec.MAC,
		Obsolete: func() bool { return !d.stillHolds(n, e) },
	}
	if x.onLAN {
		d.announceStartOnLANLocked(ctx, n, e, x)
	} else if v, ok := d.backends[n.rec.Mode].Endpoint(n.rec, e.rec).Veth(record.HostEnd(e.rec.ID)); ok {
		x.Link = v.Master
		d.queueAnnouncement(x)
	}
}

func (d *Driver) queueAnnouncement(x announcement) {
	select {
	case d.announcements <- x:
	default:
	}
}

// announceStartOnLANLocked announces each address of all at its own time.
// The caller holds e.mu.
func (d *Driver) announceStartOnLANLocked(ctx context.Context, n *network, e *endpoint, all announcement) {
	var list []announcement
	urgent := all.Announcement
	urgent.Urgent = true
	urgent.Addrs = nil
	for _, a := range all.Addrs {
		x := d.noteStartOnLANLocked(n, e, a, all)
		list = append(list, x)
		if x.Urgent {
			urgent.Addrs = append(urgent.Addrs, a)
			urgent.Unchecked = x.Unchecked
		}
	}
	urgentSent := len(urgent.Addrs) > 0 && d.announceThroughMacvlanLocked(ctx, n, e, urgent)
	for _, x := range list {
		switch {
		case n.rec.Options.OVS() != "": // Open vSwitch would learn the container's MAC address on the host's port.
			x.sent = announceTimes
		case x.Urgent && urgentSent:
			x.sent = 1
		}
		d.queueAnnouncement(x)
	}
}

// stillHolds reports whether an endpoint exists and has its addresses.
func (d *Driver) stillHolds(n *network, e *endpoint) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !n.deleting && n.endpoints[e.rec.ID] == e && e.holdsLocked()
}

// noteStartOnLANLocked records that an endpoint has an address, tells the rate limit, and returns x for that address.
// The caller holds e.mu.
func (d *Driver) noteStartOnLANLocked(n *network, e *endpoint, a netip.Prefix, x announcement) announcement {
	key := probe.Key{Link: x.Link, Addr: a.Addr()}
	holder := probe.Holder{Endpoint: e.rec.ID, Name: e.requester, MAC: e.rec.MAC, CarrierChanges: d.pacedLAN.CarrierChanges(x.Link)}
	when, split := d.known.Started(key, holder, !n.rec.Options.NoProbe, d.now())
	if swarm.IsNetwork(n.id) {
		when = datapath.AnnounceAtStart
	}
	x.Addrs = []netip.Prefix{a}
	x.Unchecked = d.known.Unfinished(key)
	x.Urgent = d.pacedLAN.StartingOnLAN(a.Addr(), datapath.Start{EngineSilent: n.rec.Options.EngineSilent, Announce: when})
	if !n.rec.Options.NoProbe && a == e.rec.Addrs[0] && e.rec.MAC != (datapath.MAC{}) {
		x.watch = &e.watch
	}
	if split {
		x.finishProbe = func(ctx context.Context) { d.finishSplitProbe(ctx, e, a) }
		x.Obsolete = func() bool {
			_, conflict := d.known.Conflict(key)
			return conflict || !d.stillHolds(n, e)
		}
	}
	return x
}

// noteStopOnLANLocked records that an endpoint has given up its addresses. heldUntilNow is false if it may have lost them
// earlier.
// The caller holds e.mu, and may hold d.mu.
func (d *Driver) noteStopOnLANLocked(n *network, e *endpoint, heldUntilNow bool) {
	if n.traits.LAN == "" {
		return
	}
	d.known.Stopped(e.rec.ID, heldUntilNow, d.now())
	d.known.Departed(e.rec.Addrs, e.rec.MAC, d.now())
	supervise.Wake(d.watchDue)
}

// announceThroughMacvlanLocked sends an announcement through the container's own interface, before the engine takes it,
// and reports whether that worked. Shims and containers on the same card never receive what the parent sends.
// The caller holds e.mu.
//
// Upstream: Linux 6.1.195, 7.2.13: drivers/net/macvlan.c, macvlan_queue_xmit.
func (d *Driver) announceThroughMacvlanLocked(ctx context.Context, n *network, e *endpoint, x datapath.Announcement) bool {
	x.Macvlan, _ = d.macvlanLocked(n, e.rec)
	reachesSiblings := n.rec.Options.SubMode == "" || n.rec.Options.SubMode == "bridge"
	if x.Macvlan == "" || !reachesSiblings {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, joinAnnounceTime)
	defer cancel()
	err := d.pacedLAN.AnnounceOnLAN(ctx, x)
	d.logAnnounceError(n.id, err)
	return err == nil
}

// Announce announces the addresses of joined endpoints until ctx ends, because neighbors may still have another MAC
// address cached for the same IP address.
func (d *Driver) Announce(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case x := <-d.announcements:
			if x.onLAN {
				running.Go(func() { d.announceOnLAN(ctx, x) })
			} else {
				d.announceOnBridge(x)
			}
		}
	}
}

// announceOnLAN sends the remaining frames for an address, while its endpoint exists.
func (d *Driver) announceOnLAN(ctx context.Context, x announcement) {
	ctx, cancel := context.WithTimeout(ctx, announceTime)
	defer cancel()
	if x.Urgent && x.sent == 0 {
		d.logAnnounceError(x.network, d.pacedLAN.AnnounceOnLAN(ctx, x.Announcement))
		x.sent++
	}
	x.Urgent = false
	if x.finishProbe != nil {
		x.finishProbe(ctx)
	}
	for ; x.sent < announceTimes; x.sent++ {
		if x.watch != nil && x.sent == announceTimes-1 {
			x.watch.AnnounceWhenAsked()
			supervise.Wake(d.watchDue)
			return
		}
		if x.sent > 0 && !supervise.Sleep(ctx, announceInterval) {
			return
		}
		if x.Obsolete() {
			return
		}
		d.logAnnounceError(x.network, d.pacedLAN.AnnounceOnLAN(ctx, x.Announcement))
	}
}

// announceOnBridge announces an endpoint on a bridge of weft's, which leads to no switch and so needs no rate limit.
func (d *Driver) announceOnBridge(x announcement) {
	if x.Obsolete() {
		return
	}
	for _, a := range x.Addrs {
		d.logAnnounceError(x.network, d.lan.Announce(x.Link, a.Addr(), x.MAC))
	}
}

func (d *Driver) logAnnounceError(network string, err error) {
	if err != nil {
		d.log.WithField("network", network).WithError(err).Debug("could not announce an address")
	}
}
