// Package clock is the time by which leases, names and known addresses age. It is the system's time, unless a test of the
// whole program lets hours pass at once: a Go program reads the clock without the C library, and a time namespace
// shifts neither the date nor a running process.
package clock

import (
	"os"
	"sync/atomic"
	"time"
)

// OffsetVariable is the environment variable with which a test names the file for [FollowOffset]. It is no setting of the
// plugin.
const OffsetVariable = "WEFT_TEST_CLOCK"

// pollInterval is how often a timer looks whether a test has advanced the clock.
const pollInterval = 100 * time.Millisecond

var offsetFile atomic.Pointer[string]

// FollowOffset sets the clock ahead by the duration that a file has at each moment. It does nothing if file is "".
func FollowOffset(file string) {
	if file != "" {
		offsetFile.Store(&file)
	}
}

// Now is like [time.Now].
func Now() time.Time {
	file := offsetFile.Load()
	if file == nil {
		return time.Now()
	}
	text, _ := os.ReadFile(*file)
	offset, _ := time.ParseDuration(string(text)) // Without a file or a duration, there is no offset.
	return time.Now().Add(offset)
}

// After is like [time.After].
func After(d time.Duration) <-chan time.Time {
	if offsetFile.Load() == nil {
		return time.After(d)
	}
	end := Now().Add(d)
	fired := make(chan time.Time, 1)
	go func() {
		for Now().Before(end) {
			<-time.After(pollInterval)
		}
		fired <- Now()
	}()
	return fired
}
