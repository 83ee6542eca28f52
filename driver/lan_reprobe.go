package driver

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// reprobeInterval is the time between two looks at carriers and leases, while an address is in doubt.
	reprobeInterval = 2 * time.Second
	// splitProbePause keeps the second frame of a split probe as far from the first as in a whole one.
	splitProbePause = 100 * time.Millisecond
)

// Reprobe probes the addresses of running containers again, until ctx ends: those that were assigned without a carrier,
// and those whose lease no server confirms.
// A probe without a carrier proves nothing, and an address without a confirmed lease may have gone to a device.
// A restart of the plugin forgets a missing carrier.
func (d *Driver) Reprobe(ctx context.Context) error {
	for {
		wait := period
		if d.reprobeAll(ctx) {
			wait = reprobeInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-d.reprobeDue:
		case <-time.After(wait):
		}
	}
}

// scheduleReprobeLocked notes a joined endpoint whose probe may not have reached the LAN.
// The caller holds e.mu.
func (d *Driver) scheduleReprobeLocked(n *network, e *endpoint) {
	link := n.probeLinkLocked()
	if link == "" {
		return
	}
	signs := d.leaseSigns(n.rec, e.rec)
	unfinished := false
	for _, a := range e.rec.Addrs {
		unfinished = unfinished || d.known.Unfinished(probe.Key{Link: link, Addr: a.Addr()})
	}
	if unfinished && e.rec.MAC != (datapath.MAC{}) {
		e.watch.StartedUnchecked()
	}
	supervise.Wake(d.watchDue)
	if !unfinished && !signs.LeaseInDoubt {
		return
	}
	signs.CarrierChanges = d.pacedLAN.CarrierChanges(link)
	e.reprobe.Store(new(probe.Schedule{}.After(signs, d.now())))
	supervise.Wake(d.reprobeDue)
}

func (d *Driver) leaseSigns(n record.Network, e record.Endpoint) (signs probe.Signs) {
	for _, a := range e.Addrs {
		lease := d.leaseState(n, a.Addr())
		signs.LeaseInDoubt = signs.LeaseInDoubt || lease.InDoubt
		signs.LeaseRefused = signs.LeaseRefused || lease.Refused
	}
	return signs
}

// finishSplitProbe sends the frames that the split probe of an address has left for after the start. If they prove
// nothing, Reprobe takes over.
func (d *Driver) finishSplitProbe(ctx context.Context, e *endpoint, a netip.Prefix) {
	if !supervise.Sleep(ctx, splitProbePause) {
		return
	}
	for _, l := range d.probedLANs() {
		if _, running := l.endpoints[e]; !running || d.hasConflict(l.n, e) {
			continue
		}
		p := datapath.Probe{Link: l.link, Addr: a.Addr(), Part: datapath.RemainingFrames}
		p.LateReply = d.lateReplyHandler(l.n, probe.Key{Link: l.link, Addr: a.Addr()})
		if err := d.reprobeAddress(ctx, l, e, p, datapath.MAC{}); err != nil {
			e.reprobe.CompareAndSwap(nil, new(probe.Schedule))
			supervise.Wake(d.reprobeDue)
		}
	}
}

// probedLAN is a copy of what the probes need of a network, so that they hold no lock.
type probedLAN struct {
	n         *network
	rec       record.Network
	link      string
	gateway   netip.Addr
	endpoints map[*endpoint]record.Endpoint // the running ones
}

func (d *Driver) probedLANs() (list []probedLAN) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if n.deleting || n.probeLinkLocked() == "" || n.wrongParent.Load() {
			continue
		}
		l := probedLAN{n: n, rec: n.rec, link: n.probeLinkLocked(), endpoints: map[*endpoint]record.Endpoint{}}
		if s, ok := d.routerSubnet(n.rec); ok {
			l.gateway = cmp.Or(n.router.Gateway, s.Router())
		}
		for _, e := range n.endpoints {
			if e.holdsLocked() && (e.joined || e.loaded) {
				l.endpoints[e] = e.rec
			}
		}
		list = append(list, l)
	}
	return list
}

func (d *Driver) hasConflict(n *network, e *endpoint) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.conflictsLocked(n, e) != nil
}

// reprobeAll sends the probes that are due, and reports whether any address was in doubt.
func (d *Driver) reprobeAll(ctx context.Context) (inDoubt bool) {
	for _, l := range d.probedLANs() {
		carrierChanges := sync.OnceValue(func() int { return d.pacedLAN.CarrierChanges(l.link) })
		due := map[*endpoint]probe.Signs{}
		for e, rec := range l.endpoints {
			if d.hasConflict(l.n, e) { // The address watch follows it.
				continue
			}
			signs := d.leaseSigns(l.rec, rec)
			if signs.LeaseInDoubt {
				e.reprobe.CompareAndSwap(nil, new(probe.Schedule))
			}
			schedule := e.reprobe.Load()
			if schedule == nil {
				continue
			}
			inDoubt = true
			signs.CarrierChanges = carrierChanges()
			if schedule.Due(signs, d.now()) {
				due[e] = signs
			}
		}
		if len(due) > 0 {
			d.reprobeLAN(ctx, l, due)
		}
	}
	return inDoubt
}

// reprobeLAN probes the addresses of some endpoints. It begins with the gateway: a switch's port may have a carrier long
// before it forwards, and some routers answer ARP for their clients.
func (d *Driver) reprobeLAN(ctx context.Context, l probedLAN, due map[*endpoint]probe.Signs) {
	router, reached := d.probeGateway(ctx, l)
	for e, signs := range due {
		err := d.reprobeEndpoint(ctx, l, e, router)
		if err == nil && reached {
			e.watch.ReachedLAN()
			supervise.Wake(d.watchDue)
		}
		if err == nil && reached && !signs.LeaseInDoubt {
			e.reprobe.Store(nil)
		} else {
			e.reprobe.Store(new(e.reprobe.Load().After(signs, d.now())))
		}
	}
}

// probeGateway returns the gateway's MAC address. A LAN without a gateway counts as reached.
func (d *Driver) probeGateway(ctx context.Context, l probedLAN) (router datapath.MAC, reached bool) {
	if !l.gateway.IsValid() {
		return router, true
	}
	router, reached, err := d.pacedLAN.ProbeOnLAN(ctx, datapath.Probe{Link: l.link, Addr: l.gateway, OwnersOnly: true, Background: true})
	return router, reached && err == nil
}

// errRouterReturned means that a reply to a probe came from a router that had been silent just before.
var errRouterReturned = errors.New("the router has returned during the probe")

// reprobeEndpoint probes the addresses of an endpoint.
func (d *Driver) reprobeEndpoint(ctx context.Context, l probedLAN, e *endpoint, router datapath.MAC) error {
	for _, a := range l.endpoints[e].Addrs {
		if err := d.reprobeAddress(ctx, l, e, datapath.Probe{Link: l.link, Addr: a.Addr()}, router); err != nil {
			return err
		}
	}
	return nil
}

// reprobeAddress sends a probe for an address of a running endpoint, and records a conflict. router is zero if the
// gateway's MAC address is unknown.
func (d *Driver) reprobeAddress(ctx context.Context, l probedLAN, e *endpoint, p datapath.Probe, router datapath.MAC) error {
	if !d.stillHolds(l.n, e) {
		return nil
	}
	rec := l.endpoints[e]
	p.OwnersOnly = true
	p.Background = true
	p.Ignore = []datapath.MAC{rec.MAC}
	if p.Addr != l.gateway {
		p.Ignore = append(p.Ignore, router)
	}
	device, taken, err := d.pacedLAN.ProbeOnLAN(ctx, p)
	if err != nil || !taken || !d.stillHolds(l.n, e) {
		return err
	}
	if router == (datapath.MAC{}) {
		if returned, _ := d.probeGateway(ctx, l); returned == device {
			return errRouterReturned
		}
	}
	d.known.Shared(probe.Key{Link: l.link, Addr: p.Addr}, rec.ID, device, d.now())
	d.warnOfConflict(l.n, p.Addr, device)
	return nil
}
