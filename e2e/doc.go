// Package e2e runs weft as users run it: in a real engine, as a managed plugin, with containers, and
// a client on another machine.
//
// This folder has the tests and the benchmarks. They stand on packages below internal/: harness (machines,
// engines, and what must hold after every test), parity (tables that compare weft with the built-in drivers),
// reachability (the same for every path of one host), guarantees (generated histories), released (the state of
// releases that later ones have to open) and limit (the verdict of make bench).
//
// The plugin under test comes from its bundle (build/plugin). The tests import weft's packages for types, names and
// clients, and for the servers around the plugin.
//
// All files except this one have the build tag e2e: they need root and an engine. Settings:
//
//   - ENGINE=20 (docker.io of Debian 12), 26 or 28 (from Debian trixie and sid), or 29 (compiled, see
//     hack/engine.sh). Without it, this machine's engine, whatever its release.
//     The make targets set ENGINE=29.
//   - TMPDIR is the directory for the run's files. By default, they are in memory if there is
//     plenty of it.
//   - E2E_PROBE=FILE is the probe's binary. By default, the tests build it.
//   - E2E_SLOW=N multiplies waittest.Timeout and the other time limits, for emulated processors.
//   - E2E_LOGS=DIR keeps the daemon logs of failed tests.
//   - WEFT_NIGHTLY=1 also runs the cases that the summary lists as left out.
//   - WEFT_RELEASED=COMMIT writes the state that this release leaves, for the tests of later ones.
//   - WEFT_SOAK=1 makes faults of clusters last as long as real ones.
//   - REQUIRE_KERNEL=1 makes tests fail that are otherwise skipped because the kernel lacks a
//     feature.
package e2e
