package probe

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
)

const (
	// knownTime is how long an address stays known after its container has stopped.
	knownTime = 5 * time.Minute
	// failureTime is how long a failed probe is cached. The DHCP server may confirm the address all the same.
	failureTime = 24 * time.Hour
)

// Key is an address on the LAN behind a link of the host.
type Key struct {
	Link string
	Addr netip.Addr
}

// Holder is a container that has an address.
type Holder struct {
	Endpoint string
	Name     string // "" if the engine has sent none
	MAC      datapath.MAC
	// CarrierChanges is the link's count at the container's start. Without a carrier, nobody defends the address.
	CarrierChanges int
}

type entry struct {
	holder  Holder // the present or last holder, if any
	running bool
	stopped time.Time // when the holder stopped, if it certainly had the address until then
	changed time.Time

	failed   bool         // whether the last probe found a device, or was not finished
	conflict datapath.MAC // the device that replied after the last probe
	passed   *Plan        // the whole or split probe that has found the address free for the next holder
}

// departure is the end of a container's use of an address.
type departure struct {
	mac datapath.MAC
	at  time.Time
}

// Plan says how an address is probed before a container starts, and when it is announced.
type Plan struct {
	Known    bool // whether one frame is enough
	Part     datapath.ProbePart
	Announce datapath.AnnounceTime
}

// KnownAddresses has the addresses of running containers, and those that were in use or probed lately.
// The zero value is empty.
type KnownAddresses struct {
	mu      sync.Mutex // mu guards the maps and their contents.
	entries map[Key]*entry
	// departures also has the containers that an earlier process has started.
	departures map[netip.Addr]departure
}

// Plan chooses the probe for a request.
func (t *KnownAddresses) Plan(k Key, request allocation.ProbeHint, carrierChanges int, now time.Time) Plan {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.knownLocked(k, request, carrierChanges, now):
		return Plan{Known: true}
	case request.HeldAtShutdown && request.OwnDriver && t.entries[k] == nil && !t.anyFailedLocked(k):
		// Only Join sends the other frames. Until then, an announcement would draw the traffic of a device
		// that has not replied yet.
		return Plan{Part: datapath.FirstFrame, Announce: datapath.AnnounceLater}
	case request.Fixed || t.departedLatelyLocked(k.Addr, now):
		return Plan{Announce: datapath.AnnounceAtStart}
	}
	return Plan{Announce: datapath.AnnounceUnlessBusy}
}

// anyFailedLocked reports whether a probe has failed for this address, or for any address on its link. If a device has
// taken one address while the host was down, others may have too.
// The caller holds t.mu.
func (t *KnownAddresses) anyFailedLocked(k Key) bool {
	for other, e := range t.entries {
		if e.failed && (other.Link == k.Link || other.Addr == k.Addr) {
			return true
		}
	}
	return false
}

// departedLatelyLocked reports whether a container of this host had an address within knownTime.
// The caller holds t.mu.
func (t *KnownAddresses) departedLatelyLocked(a netip.Addr, now time.Time) bool {
	d, ok := t.departures[a]
	return ok && now.Sub(d.at) < knownTime
}

// knownLocked reports whether a short probe is enough for a request.
// The caller holds t.mu.
func (t *KnownAddresses) knownLocked(k Key, request allocation.ProbeHint, carrierChanges int, now time.Time) bool {
	if t.failedOnOtherLinkLocked(k) {
		return false
	}
	e := t.entries[k]
	if e == nil {
		return request.LeaseConfirmed
	}
	sameName := request.Container != "" && request.Container == e.holder.Name
	held := sameName && e.stoppedLately(now) && carrierChanges == e.holder.CarrierChanges
	return !e.failed && (request.LeaseConfirmed || held)
}

// failedOnOtherLinkLocked reports whether the latest news of an address is a failed probe on another link. That may be
// the same card under an earlier name.
// The caller holds t.mu.
func (t *KnownAddresses) failedOnOtherLinkLocked(k Key) bool {
	var changed time.Time
	if e := t.entries[k]; e != nil {
		changed = e.changed
	}
	for other, e := range t.entries {
		if other.Addr == k.Addr && e.failed && e.changed.After(changed) {
			return true
		}
	}
	return false
}

// stoppedLately consults both clocks: the monotonic one stands still while the host is suspended, and the other can be
// set back.
func (e *entry) stoppedLately(now time.Time) bool {
	return now.Sub(e.stopped) < knownTime && now.Round(0).Sub(e.stopped) < knownTime
}

// Passed records that a whole probe, or the first frame of a split one, has found an address free. Anybody may have had
// it since its last holder.
func (t *KnownAddresses) Passed(k Key, plan Plan, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*t.changeLocked(k, now) = entry{changed: now, passed: &plan}
}

// Failed records that a probe has found a device, or was not finished.
func (t *KnownAddresses) Failed(k Key, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.changeLocked(k, now)
	e.failed = true
	e.conflict = datapath.MAC{} // That was the conflict of an earlier container.
}

// LateReply records a reply that came after a probe, and reports whether it shows a new conflict.
func (t *KnownAddresses) LateReply(k Key, from datapath.MAC, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[k]; e != nil && (e.failed || from == e.holder.MAC) {
		return false
	}
	e := t.changeLocked(k, now)
	e.failed = true
	e.conflict = from
	return true
}

// Unfinished reports whether the last probe of an address that was assigned all the same has proved nothing.
func (t *KnownAddresses) Unfinished(k Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[k]
	return e != nil && e.failed && e.conflict == datapath.MAC{}
}

// Shared records that a device has the address of a running endpoint.
func (t *KnownAddresses) Shared(k Key, endpoint string, device datapath.MAC, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*t.changeLocked(k, now) = entry{holder: Holder{Endpoint: endpoint}, running: true, changed: now, failed: true, conflict: device}
}

// Resolved records that the device has given an address up. The next container still gets a whole probe.
func (t *KnownAddresses) Resolved(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[k]; e != nil {
		e.conflict = datapath.MAC{}
	}
}

// Conflict returns the device that has an address besides its container.
func (t *KnownAddresses) Conflict(k Key) (device datapath.MAC, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[k]; e != nil {
		device = e.conflict
	}
	return device, device != datapath.MAC{}
}

// Started records that a container has an address. It returns when to announce the address, and whether the rest of a
// split probe must come first. probed is false for a network without probes.
func (t *KnownAddresses) Started(k Key, h Holder, probed bool, now time.Time) (announce datapath.AnnounceTime, split bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.changeLocked(k, now)
	split = e.passed != nil && e.passed.Part == datapath.FirstFrame
	switch {
	case t.departedLatelyLocked(k.Addr, now) && t.departures[k.Addr].mac != h.MAC:
		announce = datapath.AnnounceAtStart
	case split:
		announce = datapath.AnnounceLater
	case e.failed:
		announce = datapath.AnnounceAtStart
	case e.passed != nil:
		announce = e.passed.Announce
	case e.holder.MAC == h.MAC && e.stoppedLately(now):
		announce = datapath.AnnounceLater // The neighbors' caches are right.
	default:
		announce = datapath.AnnounceAtStart
	}
	if !probed {
		e.conflict = datapath.MAC{}
	}
	*e = entry{holder: h, running: true, changed: now, failed: e.failed, conflict: e.conflict}
	return announce, split
}

// Departed records that a container with a MAC address has given up some addresses.
func (t *KnownAddresses) Departed(addrs []netip.Prefix, mac datapath.MAC, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.departures, func(_ netip.Addr, d departure) bool { return now.Sub(d.at) >= knownTime })
	if t.departures == nil {
		t.departures = map[netip.Addr]departure{}
	}
	for _, a := range addrs {
		t.departures[a.Addr()] = departure{mac: mac, at: now}
	}
}

// Stopped records that an endpoint has given up its addresses. heldUntilNow is false if it may have lost them earlier.
func (t *KnownAddresses) Stopped(endpoint string, heldUntilNow bool, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if !e.running || e.holder.Endpoint != endpoint {
			continue
		}
		e.running = false
		e.changed = now
		if heldUntilNow {
			e.stopped = now
		}
	}
}

// changeLocked deletes the entries that have expired, and returns that of an address, which may be new.
// The caller holds t.mu.
func (t *KnownAddresses) changeLocked(k Key, now time.Time) *entry {
	maps.DeleteFunc(t.entries, func(_ Key, e *entry) bool { return e.expired(now) })
	if t.entries == nil {
		t.entries = map[Key]*entry{}
	}
	if t.entries[k] == nil {
		t.entries[k] = &entry{}
	}
	t.entries[k].changed = now
	return t.entries[k]
}

func (e *entry) expired(now time.Time) bool {
	lifetime := knownTime
	if e.failed {
		lifetime = failureTime
	}
	return !e.running && now.Sub(e.changed) >= lifetime
}
