//go:build e2e

package e2e

import (
	"testing"
)

// everyday skips the built-in drivers' half of a table, except in `make nightly`. Every run compares weft with the
// table's expected results. `make nightly` compares the built-in drivers too, and so shows that both agree.
func everyday(t *testing.T, table []group) []group {
	t.Helper()
	if nightly(t.Name() + ": the built-in driver's half, and with it the comparison") {
		return table
	}
	for i := range table {
		table[i].builtinSince = never
	}
	return table
}

// onlyNightly skips a test except in `make nightly` and `make soak`.
func onlyNightly(t *testing.T, what string) {
	t.Helper()
	if !soak() && !nightly(t.Name()+": "+what) {
		t.Skip("left to make nightly")
	}
}

// onlySoak skips a test except in `make soak`.
func onlySoak(t *testing.T, what string) {
	t.Helper()
	if !soak() {
		note("left to make soak: %s: %s", t.Name(), what)
		t.Skip("left to make soak")
	}
}

// many returns the number of repetitions for a test: all in `make nightly`, otherwise enough to detect a fault.
func many(t *testing.T, all, enough int, what string) int {
	t.Helper()
	if nightly(t.Name() + ": " + what) {
		return all
	}
	return enough
}
