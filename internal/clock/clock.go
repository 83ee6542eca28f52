// Package clock separates the time that passes from the date, which NTP or the user may set at any moment.
//
// A time from [Now] has both: the date, and Go's monotonic reading, by which times are compared. UTC, Round, Truncate
// and every encoding drop that reading. So a time by which something waits or ages stays in memory as Now has returned
// it. [Date] converts it for a record or for people, and [FromDate] converts it back. A date that records an order comes
// from [NotBefore].
//
// The monotonic clock stands still while the machine is suspended; see dhcp.Asleep.
package clock

import "time"

// Now is like [time.Now], but follows the offsets of a test.
func Now() time.Time {
	now := time.Now()
	if file := offsetFile.Load(); file != nil {
		passed, date := readOffsets(*file)
		return ShiftDate(now.Add(passed), date)
	}
	return now
}

// Step returns how far the date was set forward between two times, in whole seconds. A suspend counts too.
func Step(from, to time.Time) time.Duration {
	byDate := to.Round(0).Sub(from.Round(0))
	return (byDate - to.Sub(from)).Round(time.Second)
}

// Date returns t in UTC, as far from the date of now as it is from now.
func Date(t, now time.Time) time.Time { return t.UTC().Add(Step(t, now)) }

// FromDate converts the date of a past event to a time that later steps of the date do not affect. A date in the future
// counts as now.
func FromDate(date, now time.Time) time.Time { return now.Add(-max(now.Sub(date), 0)) }

// NotBefore returns the date of now in UTC. If the date was set back since one of some earlier events, it returns the
// moment after the last of them, which keeps their order.
func NotBefore(now time.Time, earlier ...time.Time) time.Time {
	date := now.UTC()
	last := date
	for _, t := range earlier {
		if t.After(last) {
			last = t.UTC()
		}
	}
	if last.After(date) {
		return last.Add(time.Nanosecond)
	}
	return date
}
