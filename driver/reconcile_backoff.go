package driver

import (
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// A repair counts as endless once it was made endlessCount times, over at least endlessTime, without a pause of
// endlessPause. The pause is longer than two of the longest periods.
const (
	endlessCount = 10
	endlessTime  = time.Minute
	endlessPause = 5 * period
)

// repairHistory finds repairs that repeat without end. Driver.mu guards it.
type repairHistory struct {
	series map[string]repairSeries // The keys of series are the lines of the log.
}

// repairSeries counts the repetitions of one repair.
type repairSeries struct {
	first, last time.Time
	count       int
	objects     datapath.State // objects has what differed before the latest repetition, once the repair is endless.
}

func (s repairSeries) ended(now time.Time) bool { return now.Sub(s.last) >= endlessPause }

func (s repairSeries) endless() bool {
	return s.count >= endlessCount && s.last.Sub(s.first) >= endlessTime
}

// add records the repairs of one pass, and the objects that differed before it.
func (h *repairHistory) add(now time.Time, lines []string, objects datapath.State) {
	maps.DeleteFunc(h.series, func(_ string, s repairSeries) bool { return s.ended(now) })
	if len(h.series) == 0 {
		*h = repairHistory{series: map[string]repairSeries{}}
	}
	for _, line := range slices.Compact(slices.Sorted(slices.Values(lines))) {
		s, known := h.series[line]
		if !known {
			s.first = now
		}
		s.last = now
		s.count++
		if s.endless() {
			s.objects = objects
		}
		h.series[line] = s
	}
}

// endless returns the sorted lines of the endless repairs.
func (h *repairHistory) endless(now time.Time) (lines []string) {
	for line, s := range h.series {
		if s.endless() && !s.ended(now) {
			lines = append(lines, line)
		}
	}
	slices.Sort(lines)
	return lines
}

// covers reports whether endless repairs account for all the objects.
func (h *repairHistory) covers(now time.Time, objects datapath.State) bool {
	for _, line := range h.endless(now) {
		objects = objects.Without(h.series[line].objects)
		if objects.Empty() {
			return true
		}
	}
	return false
}

// backsOff reports whether all the differences can wait for the periodic reconciliation.
func (d *Driver) backsOff(f findings) bool {
	if f.mayExpose || f.unclaimed || len(f.parts) > 0 {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.repairs.covers(d.now(), f.objects)
}

// mayExpose reports whether the objects that differ may let packets pass that should not. That is assumed of all but
// the links and routes of LAN networks, and bridges that are down. have is the kernel's state.
func mayExpose(differing, have datapath.State) bool {
	present := differing.Index().Within(have)
	if slices.ContainsFunc(present.Children, func(c datapath.Child) bool { return c.Open }) {
		return true
	}
	differing.Parents, differing.Children, differing.Routes = nil, nil, nil
	differing.Bridges = filter(differing.Bridges, func(b datapath.Bridge) bool {
		return !slices.ContainsFunc(present.Bridges, func(x datapath.Bridge) bool { return x.Name == b.Name && x.Down && !x.Open })
	})
	return !differing.Empty()
}
