package waittest

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// Timeout ends every wait for something that must happen. It only keeps a broken test from hanging: a passing test
// stays far below it on any machine, so no test chooses its own. Only TestMain may raise it, for a program that needs
// minutes to start.
var Timeout = 2 * time.Minute * Slowdown()

// Slowdown returns the factor for time limits on emulated processors: the value of E2E_SLOW, or 1.
func Slowdown() time.Duration {
	value := os.Getenv("E2E_SLOW")
	if value == "" {
		return 1
	}
	factor, err := strconv.ParseUint(value, 10, 8)
	if err != nil || factor == 0 {
		panic(fmt.Sprintf("E2E_SLOW=%s: want a whole number from 1 to 255", value))
	}
	return time.Duration(factor)
}

// The pause between two checks grows from minPause to maxPause. After a slow check, it may be as long as maxRest.
const (
	minPause = time.Millisecond
	maxPause = 200 * time.Millisecond
	maxRest  = 500 * time.Millisecond
)

// Poll calls check until it returns nil. After [Timeout], it returns the last error. Tests use [For] or [Until];
// Poll is for goroutines and cleanups, which must not call t.Fatal.
//
// check runs on the caller's goroutine, and so in the caller's network namespace. Under testing/synctest, the pauses
// advance the fake clock.
func Poll(check func() error) error {
	start := time.Now()
	for {
		// A check that began before the timeout does not count as the last check, because the machine may have stalled
		// during it.
		checkStart := time.Now()
		expired := checkStart.Sub(start) > Timeout
		err := check()
		if err == nil {
			return nil
		}
		if expired {
			return fmt.Errorf("not within %v: %w", Timeout, err)
		}
		// Long waits and expensive checks poll less often, to leave the processor to what is awaited.
		backoff := min(max(minPause, time.Since(start)/20), maxPause)
		rest := min(2*time.Since(checkStart), maxRest)
		time.Sleep(max(backoff, rest))
	}
}

// For waits until check returns nil. Otherwise the test fails with what was awaited and the last error.
func For(tb testing.TB, what string, check func() error) {
	tb.Helper()
	if err := Poll(check); err != nil {
		tb.Fatalf("%s: %v", what, err)
	}
}

var errFalse = errors.New("the condition is still false")

// Until is like [For], but takes a boolean condition instead of a check that returns an error.
func Until(tb testing.TB, what string, condition func() bool) {
	tb.Helper()
	For(tb, what, func() error {
		if !condition() {
			return errFalse
		}
		return nil
	})
}
