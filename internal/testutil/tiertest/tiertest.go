// Package tiertest decides how much a run of the tests includes.
//
// `go test ./...` and `make test` run the short form of every test with many cases or seeds (a sweep), and skip tests
// that are long or need a program that only `make deps-all` installs. With WEFT_TEST_ALL=1, which `make test-all` sets,
// they run in full. The slowest cases need WEFT_NIGHTLY=1, which `make nightly` sets, and a share for its tests of e2e/.
// The package is never imported outside tests.
package tiertest

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// packageDir is the directory of the package under test, in which go test starts the process.
var packageDir, _ = os.Getwd() // Without it, the list of shortened tests names no package, and its reader fails.

// All reports whether this run includes long tests and whole sweeps.
//
// If it does not, and WEFT_SHORTENED names a file, the test and its package's directory are appended to that file. No
// other test differs between the tiers, so `make unraced` then needs to run only these.
func All(tb testing.TB) bool {
	tb.Helper()
	if os.Getenv("WEFT_TEST_ALL") == "1" || isNightly() {
		return true
	}
	if path := os.Getenv("WEFT_SHORTENED"); path != "" {
		test, _, _ := strings.Cut(tb.Name(), "/")
		if err := appendLine(path, test+" "+packageDir); err != nil {
			tb.Errorf("WEFT_SHORTENED: %v", err)
		}
	}
	return false
}

func isNightly() bool {
	return os.Getenv("WEFT_NIGHTLY") == "1" || os.Getenv("WEFT_SOAK") != ""
}

// OnlyAll skips a test unless [All] is true. why is the reason that the skip message gives.
func OnlyAll(tb testing.TB, why string) {
	tb.Helper()
	if !All(tb) {
		tb.Skipf("left to make test-all (WEFT_TEST_ALL=1): %s", why)
	}
}

// Size returns the size of a sweep, such as its number of seeds or its cases: all if [All] is true, otherwise short.
func Size[T any](tb testing.TB, all, short T) T {
	tb.Helper()
	if All(tb) {
		return all
	}
	return short
}

// OnlyNightly skips a test except with the nightly cases and in `make soak`. If WEFT_LEFT_OUT names a file, the skipped
// test and the reason are appended to it. hack/lanes.sh prints that list at its end.
func OnlyNightly(tb testing.TB, why string) {
	tb.Helper()
	if isNightly() {
		return
	}
	if path := os.Getenv("WEFT_LEFT_OUT"); path != "" {
		if err := appendLine(path, tb.Name()+": "+why); err != nil {
			tb.Fatalf("WEFT_LEFT_OUT: %v", err)
		}
	}
	tb.Skipf("left to make nightly (WEFT_NIGHTLY=1): %s", why)
}

// appendLine adds a line to a file that several test binaries may write at once.
func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(line + "\n")
	return errors.Join(err, file.Close())
}
