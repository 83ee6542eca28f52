package allocator

import (
	"net/netip"
	"slices"
	"time"
)

// A restarted container releases its address and requests one. Before Docker 29, the engine does not say that it is the
// same container. So an address released only moments ago is chosen before the lowest free one, which may belong to a
// container that was stopped some time ago.
//
// Upstream: Docker 20.10.24, 28.5.2 (not 29.0.0): libnetwork/network.go, createEndpoint; moby/moby#50586.

// Release is a released address with a key of its last holder.
type Release struct {
	Address netip.Addr
	Key     string

	at time.Time
	// start means that the address was released while the engine itself started or stopped. All of the engine's
	// containers restart afterwards.
	start bool
	// newOwner means that the address has been reserved since, perhaps for another name.
	newOwner bool
}

const (
	// restartTime is the longest time that a container's restart takes on a busy host, from the
	// release of its address to the next request. Of the addresses released in that time, only
	// those released within togetherTime of the last one count: containers stopped before that
	// are not restarting.
	restartTime  = 10 * time.Second
	togetherTime = 3 * time.Second
	// startTime is the time that a started engine takes to notice containers that ended while it was down. After
	// startedTime, all containers that restart by themselves are running again.
	startTime   = time.Minute
	startedTime = 2 * time.Minute
	// maxRecent limits the number of recorded releases.
	maxRecent = 256
)

// Return frees an address that a container of this host released. It returns bindings that ended
// because there are too many.
func (al *Allocator) Return(a netip.Addr, key string, now time.Time) (lost []Binding) {
	al.released(a, now)
	al.noteRelease(Release{Address: a, Key: key, at: now})
	al.Free(a)
	return al.trim()
}

// Recall records an address that was released because the engine stopped, before this Allocator was created.
func (al *Allocator) Recall(a netip.Addr, key string) {
	al.noteRelease(Release{Address: a, Key: key, at: al.started.Add(-restartTime), start: true})
}

// Returned returns the free addresses that were released since a time. It returns none if an address that this host
// chose is still taken, because that shows that the engine is not stopping.
func (al *Allocator) Returned(since time.Time) (out []Release) {
	for _, r := range al.releases {
		if al.chosen.len() == 0 && !al.taken.has(r.Address) && !r.at.Before(since) {
			out = append(out, r)
		}
	}
	return out
}

// HeldAtShutdown reports whether a container had an address until the last process ended, and the engine is still
// starting its containers.
func (al *Allocator) HeldAtShutdown(a netip.Addr, now time.Time) bool {
	if now.Sub(al.started) >= startedTime {
		return false
	}
	return slices.ContainsFunc(al.releases, func(r Release) bool { return r.Address == a && r.start && !r.newOwner })
}

// noteNewOwner records that an address has got a reservation.
func (al *Allocator) noteNewOwner(a netip.Addr) {
	if i := slices.IndexFunc(al.releases, func(r Release) bool { return r.Address == a }); i >= 0 {
		al.releases[i].newOwner = true
	}
}

// RecentlyReleased returns the available addresses that this host's containers have released lately or at the last
// shutdown, in ascending order. It includes those that are in quarantine because the engine released them at its start.
func (al *Allocator) RecentlyReleased() (list []netip.Addr) {
	for _, r := range al.releases {
		a := r.Address
		unused := !al.taken.has(a) && al.owners[a] == "" && al.byAddr[a] == nil
		if al.Available(a) || r.start && unused {
			list = append(list, a)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}

func (al *Allocator) noteRelease(r Release) {
	if al.order == InTurn {
		return
	}
	r.start = r.start || al.old.remove(r.Address) && r.at.Sub(al.started) < startTime
	al.releases = slices.DeleteFunc(al.releases, func(o Release) bool {
		return o.Address == r.Address || al.order == Lowest && r.at.Sub(o.at) > startedTime
	})
	al.releases = append(al.releases[max(0, len(al.releases)+1-maxRecent):], r)
}

// recent returns the usable addresses that may belong to a restarting container. With OwnFirst,
// these are all usable ones.
func (al *Allocator) recent(now time.Time, usable func(Release) bool) []Release {
	var last time.Time
	var all []Release
	for _, r := range al.releases {
		if usable(r) {
			all = append(all, r)
			if r.at.After(last) {
				last = r.at
			}
		}
	}
	return slices.DeleteFunc(all, func(r Release) bool {
		if al.order == OwnFirst || r.start && now.Sub(al.started) < startedTime {
			return false
		}
		// Measure from the last release, so that addresses released together expire together.
		return now.Sub(last) >= restartTime || last.Sub(r.at) >= togetherTime
	})
}

// nextRecent returns the lowest address that was released only moments ago.
func (al *Allocator) nextRecent(s Search, now time.Time) (a netip.Addr, ok bool) {
	for _, r := range al.recent(now, func(r Release) bool {
		return !r.Address.Less(s.First) && !s.Last.Less(r.Address) && !al.unavailable.has(r.Address) && !s.Skip(r.Address)
	}) {
		if !ok || r.Address.Less(a) {
			a, ok = r.Address, true
		}
	}
	return a, ok
}

// RecentKey returns the key of the last holder of an address that was released only moments ago. Of
// several, it returns the lowest key that is not in use.
func (al *Allocator) RecentKey(now time.Time, used func(key string) bool) (key string, ok bool) {
	for _, r := range al.recent(now, func(r Release) bool { return r.Key != "" && !used(r.Key) }) {
		if !ok || len(r.Key) < len(key) || len(r.Key) == len(key) && r.Key < key {
			key, ok = r.Key, true
		}
	}
	return key, ok
}
