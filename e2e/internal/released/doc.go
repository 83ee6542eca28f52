//go:build e2e

// Package released writes the state that a release leaves on hosts that lose power while containers run. `make
// released` calls it, and the tests of later releases open the result in cmd/weft/testdata/released.
package released
