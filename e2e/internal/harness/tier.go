//go:build e2e

package harness

import (
	"os"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// Nightly reports whether this run includes the slow cases that seldom change, as `make nightly` and the shares of
// `make test-landing` do. The summary lists the cases that are left out.
func Nightly(what string) bool {
	if os.Getenv("WEFT_NIGHTLY") == "1" {
		return true
	}
	Note("left to make nightly: %s", what)
	return false
}

// OnlyNightly skips a test except in its share, in `make nightly` and in `make soak`.
func OnlyNightly(t *testing.T, what string) {
	t.Helper()
	if !Soak() && !Nightly(t.Name()+": "+what) {
		t.Skip("left to make nightly")
	}
}

// OnlySoak skips a test except in `make soak`.
func OnlySoak(t *testing.T, what string) {
	t.Helper()
	if !Soak() {
		Note("left to make soak: %s: %s", t.Name(), what)
		t.Skip("left to make soak")
	}
}

// Many returns the number of repetitions for a test: all if [Nightly] is true, otherwise enough to detect a fault.
func Many(t *testing.T, all, enough int, what string) int {
	t.Helper()
	if Nightly(t.Name() + ": " + what) {
		return all
	}
	return enough
}

// Soak reports whether faults last as long as real ones.
func Soak() bool { return os.Getenv("WEFT_SOAK") != "" }

// NeedKind skips a test if the kernel does not support the kind of link, and notes that in the summary.
func NeedKind(t *testing.T, kind string) {
	t.Helper()
	defer func() {
		if t.Skipped() {
			Note("SKIPPED, for make vm: %s: this kernel has no links of kind %s", t.Name(), kind)
		}
	}()
	netnstest.Needs(t, kind)
}
