//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/internal/waittest"
)

// longWaits is how many times waittest.Timeout a wait may last that includes one of weft's timers of a minute or two,
// or the start of a large program.
const longWaits = 3

// pollLong is waittest.Poll for such a wait.
func pollLong(check func() error) error {
	var err error
	for range longWaits {
		if err = waittest.Poll(check); err == nil {
			break
		}
	}
	return err
}

// waitLong is waittest.For for such a wait.
func waitLong(tb testing.TB, what string, check func() error) {
	tb.Helper()
	if err := pollLong(check); err != nil {
		tb.Fatalf("%s: %d times %v", what, longWaits, err)
	}
}

// patience is the value of the probe's flags -wait and -timeout where an answer must come.
func patience() string { return waittest.Timeout.String() }
