package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/internal/swarm"
)

// probeValidity is how long an address counts as free after a probe: the IPAM probes before it assigns an address, and
// CreateEndpoint follows at once.
const probeValidity = 15 * time.Second

// deferMargin is the time that an address request needs for its response, after it has deferred the probe.
const deferMargin = 500 * time.Millisecond

// probeLinkLocked returns the link on which the network's addresses are probed before they are assigned, or "" if no
// other device can have them.
// The caller holds n.mu or d.mu.
func (n *network) probeLinkLocked() string {
	if n.rec.Options.NoProbe {
		return ""
	}
	return n.lanLinkLocked()
}

// CheckFree returns an error if another device on the LAN, or another host of the cluster, uses an address of the
// network with exactly this subnet. The error names that device or host. No lock is held during the
// probe. CheckFree returns nil if there is no such network, or if no other device can have its addresses.
func (d *Driver) CheckFree(ctx context.Context, tenant string, pool netip.Prefix, a netip.Addr) error {
	d.mu.Lock()
	var onLAN []*network
	var span *record.Network
	gateway := false
	for _, x := range d.networksOfLocked(tenant) {
		s, ok := x.rec.Subnet(a)
		if !ok || s.Pool != pool || x.deleting {
			continue
		}
		gateway = gateway || a == s.Gateway.Addr() && x.traits.LAN != "" || x.hasLaterGatewayLocked(a)
		if x.traits.LAN != "" {
			onLAN = append(onLAN, x)
		}
		if x.sharesAddressesLocked() {
			span = new(x.rec)
		}
	}
	n := requestingNetworkLocked(onLAN, pool, allocation.ProbeHintFrom(ctx))
	d.mu.Unlock()
	if span != nil {
		if host, ok := d.cluster.Holder(*span, a); ok {
			d.log.WithField("network", span.ID).Warnf("address %s: not assigned, because it is in use on host %s; give each host its own --ip-range", a, host)
			return inUseOnHostError(host, a)
		}
	}
	if gateway {
		return gatewayAddressError(a)
	}
	if n == nil {
		return nil
	}
	if n.traits.Parent && !d.findsParent(ctx, n) {
		return nil // Another card may have the parent's name. CreateEndpoint waits for the parent, and probes.
	}
	return d.probeOrDefer(ctx, n, a)
}

// findsParent lets a network follow its parent, which may have been renamed a moment ago. It reports false if the parent is
// known to be missing.
func (d *Driver) findsParent(ctx context.Context, n *network) bool {
	_, at, err := d.followParent(ctx, n, d.hostLinks(ctx))
	return err != nil || at.Lowest != ""
}

// probeOrDefer probes for an address request. If the call runs out of time, as after the wait for a silent DHCP server,
// it leaves the probe to CreateEndpoint, provided that this call is certain to follow.
// The probe keeps its place in the queue there, but a conflict is a refusal, because no other address can be chosen.
// The wait cannot move on to Join, where a refusal costs the container its network.
func (d *Driver) probeOrDefer(ctx context.Context, n *network, a netip.Addr) error {
	deadline, limited := ctx.Deadline()
	if !limited || !allocation.ProbeHintFrom(ctx).OwnDriver {
		return d.probeAddress(ctx, n, a)
	}
	shorter, cancel := context.WithDeadline(ctx, deadline.Add(-deferMargin))
	defer cancel()
	err := d.probeAddress(shorter, n, a)
	if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	deleteExpiredProbes(n.deferredProbes, d.now())
	n.deferredProbes[a] = deadline
	return nil
}

func deleteExpiredProbes(probes map[netip.Addr]time.Time, now time.Time) {
	maps.DeleteFunc(probes, func(_ netip.Addr, at time.Time) bool { return now.Sub(at) >= probeValidity })
}

// probeAddress probes n's LAN for one address, unless a recent probe found it free or an endpoint of weft
// has it.
func (d *Driver) probeAddress(ctx context.Context, n *network, a netip.Addr) error {
	deadline, _ := ctx.Deadline()
	d.mu.Lock()
	link := n.probeLinkLocked()
	lan := n.lanLinkLocked()
	rec := n.rec
	probed := d.recentlyProbedLocked(link, a)
	due := cmp.Or(n.deferredProbes[a], deadline)
	delete(n.deferredProbes, a)
	d.mu.Unlock()
	if err := d.evictFromLAN(ctx, lan, a); err != nil {
		return err
	}
	if link == "" || probed {
		return nil
	}
	p := datapath.Probe{Link: link, Addr: a, Due: due, Leaseholder: d.leaseState(rec, a).MAC}
	p.Start.EngineSilent = rec.Options.EngineSilent
	holder, taken, err := d.sendProbe(ctx, n, p)
	if taken {
		if name := d.ownAddress(ctx, a); name != "" {
			return fmt.Errorf("address %s is this host's own, on %s; "+errtext.ChooseAnother, a, name)
		}
		return allocation.InUseError{MAC: holder, Err: usedOnLANError(a, holder, link)}
	}
	if ctx.Err() != nil {
		return probeTimeoutError(ctx, a)
	}
	if err != nil {
		// A container starts without a carrier too. If the link is missing, creating the endpoint fails anyway.
		d.log.WithField("network", n.id).WithError(err).Debug("could not probe the LAN")
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	deleteExpiredProbes(n.probed, d.now())
	n.probed[a] = d.now()
	return nil
}

// usedOnLANError returns the error for an address that a probe has found taken. A MAC address that is derived from the
// address belongs to a container.
func usedOnLANError(a netip.Addr, holder datapath.MAC, link string) error {
	derived := record.EndpointMACs("", []netip.Prefix{netip.PrefixFrom(a, a.BitLen())})
	if slices.Contains(derived, holder) {
		return fmt.Errorf("address %s: used on the LAN by "+errtext.ContainerOnOtherHost+", %s (%s); "+
			"stop one of the two, or if they are different services, "+errtext.ChooseAnother+" address", a, holder, link)
	}
	return fmt.Errorf("address %s: used on the LAN by %s (%s); "+errtext.ChooseAnother+", or give that device another", a, holder, link)
}

// sendProbe sends as much of a probe as must come before the container's start. The address of a swarm's task always
// gets the whole probe and an announcement at once, because it moves between nodes.
func (d *Driver) sendProbe(ctx context.Context, n *network, p datapath.Probe) (holder datapath.MAC, taken bool, err error) {
	key := probe.Key{Link: p.Link, Addr: p.Addr}
	plan := probe.Plan{Announce: datapath.AnnounceAtStart}
	if !swarm.IsNetwork(n.id) {
		plan = d.known.Plan(key, allocation.ProbeHintFrom(ctx), d.pacedLAN.CarrierChanges(p.Link), d.now())
	}
	p.Known = plan.Known
	p.Part = plan.Part
	p.Start.Announce = plan.Announce
	p.LateReply = d.lateReplyHandler(n, key)
	holder, taken, err = d.pacedLAN.ProbeOnLAN(ctx, p)
	switch {
	case taken || err != nil:
		d.known.Failed(key, d.now())
	case !p.Known:
		d.known.Passed(key, plan, d.now())
	}
	return holder, taken, err
}

// lateReplyHandler returns the function that records a reply which comes after a probe has ended.
func (d *Driver) lateReplyHandler(n *network, key probe.Key) func(from datapath.MAC) {
	return func(from datapath.MAC) {
		if d.known.LateReply(key, from, d.now()) {
			d.warnOfConflict(n, key.Addr, from)
		}
	}
}

func (d *Driver) warnOfConflict(n *network, a netip.Addr, device datapath.MAC) {
	d.log.WithField("network", n.id).Warnf("address %s: assigned to a container, but %s answers for it too; see weft doctor", a, device)
	supervise.Wake(d.watchDue)
}

// probeTimeoutError returns the error for a call that has ended before its probe.
func probeTimeoutError(ctx context.Context, a netip.Addr) error {
	return fmt.Errorf("address %s: no time was left to probe the LAN for it at a rate that switches accept (%w); try again", a, ctx.Err())
}

// recentlyProbedLocked reports whether a probe that still counts has found an address free, for any network on a link.
// The caller holds d.mu.
func (d *Driver) recentlyProbedLocked(link string, a netip.Addr) bool {
	for _, n := range d.networks {
		if at, ok := n.probed[a]; ok && n.probeLinkLocked() == link && d.now().Sub(at) < probeValidity {
			return true
		}
	}
	return false
}

// expireProbes ends the validity of the probes for a new endpoint. The next container with one of its addresses needs a
// probe of its own.
func (d *Driver) expireProbes(n *network, e record.Endpoint) {
	if n.traits.LAN == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range e.Addrs {
		for _, x := range d.networks {
			delete(x.probed, a.Addr())
		}
	}
}

// evictFromLAN returns an error if an endpoint on the LAN has the address, in any of the LAN's networks: a container
// does not receive probes that the host sends through the parent of its sub-interface. If the engine no longer knows the
// endpoint, evictFromLAN deletes it instead.
func (d *Driver) evictFromLAN(ctx context.Context, link string, a netip.Addr) error {
	d.mu.Lock()
	e := d.holderOnLocked(link, a.String())
	id := ""
	if e != nil {
		id = e.rec.Network
	}
	d.mu.Unlock()
	n, unlock := d.find(id)
	defer unlock()
	if n == nil {
		return nil
	}
	return d.evictLocked(ctx, n, e, record.Endpoint{})
}

// ownAddress returns the host interface that has the address, or "".
func (d *Driver) ownAddress(ctx context.Context, a netip.Addr) string {
	links, err := d.host.Addressed(ctx)
	if err != nil {
		return "" // The interface's name only improves an error message.
	}
	for name, list := range links {
		if slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return name
		}
	}
	return ""
}

// probeHostAddresses probes the LAN for the addresses that the host is to use on a new network.
func (d *Driver) probeHostAddresses(ctx context.Context, n record.Network) error {
	d.mu.Lock()
	known := d.networks[n.ID] != nil
	d.mu.Unlock()
	if known {
		return nil
	}
	for _, a := range n.Options.HostAddrs {
		if err := d.evictFromLAN(ctx, n.Options.Parent, a); err != nil {
			return fmt.Errorf("option host_address: %w", err)
		}
		if n.Options.NoProbe {
			continue
		}
		// A probe error is ignored. If the parent link is missing, either weft creates it and no other device is on it,
		// or a later check rejects the network.
		if mac, taken, err := d.lan.Probe(ctx, n.Options.Parent, a); err == nil && taken {
			return fmt.Errorf("option host_address: %s is used on the LAN by %s (%s); choose another", a, mac, n.Options.Parent)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("option host_address: %w", probeTimeoutError(ctx, a))
		}
	}
	return nil
}
