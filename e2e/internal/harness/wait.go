//go:build e2e

package harness

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// longWaits is the multiple of waittest.Timeout for a wait that includes one of weft's timers of a minute or two, or
// the start of a large program.
const longWaits = 3

// pollLong polls like waittest.Poll, for up to longWaits times its timeout.
func pollLong(check func() error) error {
	var err error
	for range longWaits {
		if err = waittest.Poll(check); err == nil {
			break
		}
	}
	return err
}

// WaitLong waits like waittest.For, for up to longWaits times its timeout.
func WaitLong(tb testing.TB, what string, check func() error) {
	tb.Helper()
	if err := pollLong(check); err != nil {
		tb.Fatalf("%s: %d times %v", what, longWaits, err)
	}
}

// Patience returns the value of the probe's flags -wait and -timeout where a reply must come.
func Patience() string { return waittest.Timeout.String() }
