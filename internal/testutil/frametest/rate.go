package frametest

import (
	"slices"
	"time"
)

// PeakPerSecond returns the most frames in any one second, given the times at which they were sent.
func PeakPerSecond(sent []time.Time) (peak int) {
	sent = slices.SortedFunc(slices.Values(sent), time.Time.Compare)
	first := 0
	for last, at := range sent {
		for at.Sub(sent[first]) >= time.Second {
			first++
		}
		peak = max(peak, last-first+1)
	}
	return peak
}
