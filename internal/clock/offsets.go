package clock

import (
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unsafe"
)

// A test of the whole program lets hours pass at once, and sets the date, through a file. It has no other way: a Go
// program reads the clock without the C library, and a time namespace shifts neither the date nor a running process.

// OffsetVariable is the environment variable with which a test names the file for [FollowOffset]. It is no setting of the
// plugin.
const OffsetVariable = "WEFT_TEST_CLOCK"

// pollInterval is how often a timer looks whether a test has advanced the clock.
const pollInterval = 100 * time.Millisecond

var offsetFile atomic.Pointer[string]

// FollowOffset makes [Now] and [After] follow what a file has at each moment: the time that has passed beside the real
// time, and optionally a shift of the date alone. "7h -1h" means that seven hours have passed, and that the date was set
// back by one. It does nothing if file is "".
func FollowOffset(file string) {
	if file != "" {
		offsetFile.Store(&file)
	}
}

// readOffsets returns zero for what is missing or no duration.
func readOffsets(file string) (passed, date time.Duration) {
	text, _ := os.ReadFile(file)
	first, second, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	passed, _ = time.ParseDuration(first)
	date, _ = time.ParseDuration(second)
	return passed, date
}

// timeLayout is the beginning of a [time.Time] that has a monotonic reading.
type timeLayout struct {
	_         uint64
	monotonic time.Duration
}

// ShiftDate returns what [time.Now] would have returned instead of t if the date had been set forward by d. It is only
// for tests. Package time cannot make such a value, so TestShiftDateLeavesMonotonicReading checks the layout.
func ShiftDate(t time.Time, d time.Duration) time.Time {
	shifted := t.Add(d)
	if hasMonotonic := shifted != shifted.Round(0); hasMonotonic {
		(*timeLayout)(unsafe.Pointer(&shifted)).monotonic -= d
	}
	return shifted
}

// After is like [time.After], but follows the offsets of a test.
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
