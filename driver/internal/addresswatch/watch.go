package addresswatch

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

const (
	// idlePause is the time between two looks at the links, which may have been replaced or unplugged.
	idlePause = 30 * time.Second
	// busyPause is the time between two looks at the open questions.
	busyPause = time.Second
	// turnTime limits the wait of a frame for the rate limit, during which no other container is looked after.
	turnTime = 5 * time.Second
)

// LAN is the part of the kernel that a Watch uses.
type LAN interface {
	WatchOnLAN(ctx context.Context, links map[string]datapath.WatchedLink, report func(datapath.Claim)) error
	ProbeOnLAN(ctx context.Context, p datapath.Probe) (holder datapath.MAC, taken bool, err error)
	AnnounceOnLAN(ctx context.Context, x datapath.Announcement) error
	CarrierChanges(link string) int
	Mute(ctx context.Context, m datapath.Mute) error
	PruneMutes(ctx context.Context, keep func(name string) bool) error
}

// Container is a running endpoint on a LAN.
type Container struct {
	*State
	Network, Endpoint string
	Link              string         // the parent or the bridge
	Addrs             []netip.Prefix // not empty; the first stands for all in the search for a copy
	// Own is the container's link. Its MAC is zero on ipvlan, where that is the host's.
	Own datapath.Mute
	// Silent is set where the host must not announce the container, and so cannot look for a copy.
	Silent bool
}

func (c Container) key(a netip.Addr) probe.Key { return probe.Key{Link: c.Link, Addr: a} }

// Watch watches the addresses of the running containers.
type Watch struct {
	LAN     LAN
	Known   *probe.KnownAddresses // Known has the conflicts with devices.
	Running func() []Container
	Wake    chan struct{} // Wake is signaled when the result of Running or a State has changed.
	Now     func() time.Time
	Log     logrus.FieldLogger

	watched  atomic.Pointer[watched]
	muted    []string  // the names of the mutes in the kernel
	mutesSet time.Time // when they were last compared with the kernel; zero until those of an earlier process are read
}

// watched is what a frame is compared with.
type watched struct {
	byAddress map[probe.Key]Container
	macs      map[datapath.MAC]bool
}

// Run watches until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	defer func() { _ = w.LAN.WatchOnLAN(ctx, nil, nil) }()
	for {
		pause := w.Step(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-w.Wake:
		case <-time.After(pause):
		}
	}
}

// Step brings the kernel up to date, and does the first thing that is due. It returns the time until the next step.
func (w *Watch) Step(ctx context.Context) (pause time.Duration) {
	containers := w.Running()
	if err := w.updateMutes(ctx, containers); err != nil {
		w.Log.WithError(err).Warn("could not update the containers that give way to their copies")
	}
	if err := w.listen(ctx, containers); err != nil {
		w.Log.WithError(err).Warn("could not watch the containers' addresses")
	}
	pause = idlePause
	for _, c := range containers {
		send, busy := w.next(c)
		if send != nil {
			ctx, cancel := context.WithTimeout(ctx, turnTime)
			defer cancel()
			send(ctx)
			return 0
		}
		if busy {
			pause = busyPause
		}
	}
	return pause
}

// next returns what to send for a container now, if anything. busy is set while a conflict or a question is open.
func (w *Watch) next(c Container) (send func(context.Context), busy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	send = w.followDevicesLocked(c)
	if c.Silent {
		return send, len(c.devices) > 0
	}
	if send == nil {
		send = w.followCopyLocked(c)
	}
	return send, len(c.devices) > 0 || c.hasCopyLocked() || c.isCheckingLocked() || !c.copy.asked.IsZero()
}

// listen tells the kernel which frames to report.
func (w *Watch) listen(ctx context.Context, containers []Container) error {
	links := map[string]datapath.WatchedLink{}
	carrierChanges := map[string]int{}
	all := watched{byAddress: map[probe.Key]Container{}, macs: map[datapath.MAC]bool{}}
	for _, c := range containers {
		l, seen := links[c.Link]
		if !seen {
			carrierChanges[c.Link] = w.LAN.CarrierChanges(c.Link)
		}
		for _, a := range c.Addrs {
			l.Addrs = append(l.Addrs, a.Addr())
			all.byAddress[c.key(a.Addr())] = c
		}
		all.macs[c.Own.MAC] = true
		if c.awaitsRequest(carrierChanges[c.Link]) {
			l.Asked = append(l.Asked, c.Addrs[0].Addr())
		}
		links[c.Link] = l
	}
	for _, l := range links { // The same addresses must result in the same filter.
		slices.SortFunc(l.Addrs, netip.Addr.Compare)
		slices.SortFunc(l.Asked, netip.Addr.Compare)
	}
	w.watched.Store(&all)
	return w.LAN.WatchOnLAN(ctx, links, w.hear)
}

// hear notes a frame. It never sends one.
func (w *Watch) hear(claim datapath.Claim) {
	all := w.watched.Load()
	c, found := all.byAddress[probe.Key{Link: claim.Link, Addr: claim.Addr}]
	if !found {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	news := false
	switch {
	case claim.MAC == datapath.MAC{}:
		news = c.hearRequestLocked()
	case claim.Reflected:
		c.hearsItself = true
	case claim.MAC == c.Own.MAC:
		news = w.hearOwnMACLocked(c, claim)
	case all.macs[claim.MAC]: // A container with two interfaces on one LAN uses either for both addresses.
	default:
		news = w.hearDeviceLocked(c, claim)
	}
	if news {
		supervise.Wake(w.Wake)
	}
}

func (w *Watch) logOf(c Container) logrus.FieldLogger { return w.Log.WithField("network", c.Network) }
