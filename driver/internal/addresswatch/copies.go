package addresswatch

import (
	"context"
	"errors"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/internal/datapath"
)

const (
	// defendInterval is the time after an announcement in which a host answers none. Otherwise two would never end.
	defendInterval = 5 * time.Second
	// checkTimes is how many announcements must stay unanswered before a container counts as checked. One may be lost.
	checkTimes = 3
	// absenceTime is how long a copy must be silent before the container that gave way returns. It may only be restarting.
	absenceTime = 15 * time.Second
)

// awaitsRequest reports whether the next request for the address leads to an announcement. While the cable was out,
// another host may have started a copy.
func (s *State) awaitsRequest(carrierChanges int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.carrierChanges != nil && *s.carrierChanges != carrierChanges {
		s.announceWhenAsked = true
	}
	s.carrierChanges = &carrierChanges
	return s.announceWhenAsked
}

// hearRequestLocked notes that a device asks for the address, and reports whether something is due.
// The caller holds s.mu.
func (s *State) hearRequestLocked() bool {
	if !s.announceWhenAsked {
		return false
	}
	s.announceWhenAsked = false
	s.announceNow = true
	s.reachedLAN = true
	return true
}

// hearOwnMACLocked notes a frame in the container's name, and reports whether something is due. Without another host's
// signature, it may be a reflected one, and only makes this host ask. A bridge shows all frames of its own containers.
// The caller holds c.mu.
func (w *Watch) hearOwnMACLocked(c Container, claim datapath.Claim) (isDue bool) {
	now := w.Now()
	isSigned := claim.Host != datapath.MAC{}
	if c.Silent || !isSigned && (c.hearsItself || c.Own.Parent == "" || c.hasCopyLocked()) {
		return false
	}
	if isSigned && !c.hasCopyLocked() {
		w.logOf(c).Warnf("address %s: the host %s runs a copy of its container; see weft doctor", c.Addrs[0].Addr(), claim.Host)
		isDue = true
	}
	if isSigned {
		c.copyHost = claim.Host
		c.copy.hear(now)
	}
	if c.gaveWay {
		return false
	}
	if isSigned && c.unchecked && !claim.Unchecked && now.Sub(c.verified) >= defendInterval {
		c.verify, c.verified = true, now
		isDue = true
	}
	if !c.announceNow && now.Sub(c.announced) >= defendInterval {
		c.announceNow = true
		isDue = true
	}
	return isDue
}

// followCopyLocked ends the conflict with a copy that has gone, and returns what is due, if anything.
// The caller holds c.mu.
func (w *Watch) followCopyLocked(c Container) (send func(context.Context)) {
	now := w.Now()
	if c.gaveWay {
		return w.awaitReturnLocked(c)
	}
	if c.copy.hasGone(now, defendInterval) {
		if c.hasCopyLocked() {
			w.logOf(c).Infof("address %s: the copy of its container has gone", c.Addrs[0].Addr())
			c.announceWhenAsked = true // It may only be unplugged.
		}
		if c.isCheckingLocked() {
			c.unanswered++
			c.unchecked = c.unanswered < checkTimes
		}
		c.copyHost, c.copy = datapath.MAC{}, inquiry{}
	}
	if c.verify {
		c.verify = false
		return func(ctx context.Context) { w.giveWayOnProof(ctx, c) }
	}
	if c.hasCopyLocked() && c.copy.due(now) {
		c.copy.scheduleNext(now)
		c.announceNow = true
	}
	if c.isCheckingLocked() && now.Sub(c.announced) > defendInterval {
		c.announceNow = true
	}
	if !c.announceNow || c.devices[c.Addrs[0].Addr()] != nil { // An announcement would draw the device's traffic.
		return nil
	}
	c.announceNow, c.announced = false, now
	x := datapath.Announcement{Link: c.Link, Addrs: c.Addrs[:1], MAC: c.Own.MAC, Unchecked: c.unchecked}
	return func(ctx context.Context) { w.announce(ctx, c, x) }
}

// announce sends a signed announcement, which a host with a copy answers.
func (w *Watch) announce(ctx context.Context, c Container, x datapath.Announcement) {
	err := w.LAN.AnnounceOnLAN(ctx, x)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announced = w.Now()
	if err == nil {
		c.copy.asked = c.announced
	} else {
		w.logOf(c).WithError(err).Debug("could not announce an address")
	}
	c.announceNow = errors.Is(err, context.DeadlineExceeded) // It has had no turn, because many containers are starting.
}

// giveWayOnProof mutes an unchecked container if the copy that a host has announced also answers a probe.
func (w *Watch) giveWayOnProof(ctx context.Context, c Container) {
	a := c.Addrs[0].Addr()
	p := datapath.Probe{Link: c.Link, Addr: a, OwnersOnly: true, Background: true, Only: c.Own.MAC}
	c.mu.Lock()
	p.Twice = c.hearsItself || c.Own.Parent == "" // This host's container answers too.
	c.mu.Unlock()
	if _, answers, _ := w.LAN.ProbeOnLAN(ctx, p); !answers {
		return // The next signed announcement leads here again.
	}
	err := w.LAN.Mute(ctx, c.Own)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unchecked = false
	if err != nil {
		w.logOf(c).WithError(err).Warnf("address %s: its container cannot give way to the copy", a)
		return
	}
	c.gaveWay = true
	w.muted = append(w.muted, c.Own.Name)
	w.logOf(c).Warnf("address %s: its container has started without a carrier, and is cut off while the copy runs", a)
}

// awaitReturnLocked lets a muted container return, or returns the probe for its copy if that is due. The pause does not
// grow, because the service is down from the copy's end until the return.
// The caller holds c.mu.
func (w *Watch) awaitReturnLocked(c Container) (send func(context.Context)) {
	now := w.Now()
	if c.copy.hasGone(now, absenceTime) {
		w.logOf(c).Infof("address %s: the copy has gone, so its container is on the LAN again", c.Addrs[0].Addr())
		c.gaveWay, c.copyHost, c.copy = false, datapath.MAC{}, inquiry{}
		c.uncheckLocked() // The switch may only have stopped passing frames.
		c.announceNow, c.announceWhenAsked = true, true
		return func(context.Context) {} // The next step lifts the mute before it announces.
	}
	if !c.copy.due(now) {
		return nil
	}
	c.copy.schedule = probe.Schedule{}.After(probe.Signs{}, now)
	return func(ctx context.Context) { w.ask(ctx, c, &c.copy, c.Addrs[0].Addr(), c.Own.MAC) }
}
