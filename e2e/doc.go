// Package e2e runs weft as users run it: in a real engine, as a managed plugin, with containers, and
// a client on another machine.
//
// It owns the machines made of namespaces (machine_test.go), the engines in them (engine_test.go,
// seed_test.go), the parity tables against the built-in drivers (parity_test.go, *table_test.go,
// lan_kinds_test.go), networks on a LAN (lan_*.go), addresses that stay or are leased (lease_*.go),
// networks across hosts (overlay_*.go), FRR and BIRD (routers_test.go, announced_test.go,
// evpn_test.go), the conditions that hold after every test
// (settled_test.go), queries of engines and plugins (api_test.go), faults, the Compose files of
// examples/, and the benchmarks that need an engine.
//
// It also writes the state of releases that later ones have to open (released_*.go).
//
// It never imports the code under test. It knows the plugin by its bundle (build/plugin), its
// driver name, and the document of "weft status --json", which it also reads from the admin socket.
//
// A machine is one process with its own network, mount, host name and process namespaces. When that
// process ends, for whatever reason, the kernel ends everything in them and deletes every link. So
// a killed test leaves only a directory. A machine has its own /run and /etc/resolv.conf, and sees
// nothing of a Docker or weft that runs on the real machine.
//
// All files except this one have the build tag e2e: they need root and an engine. Settings:
//
//   - ENGINE=20 (docker.io of Debian 12), 26 or 28 (from Debian trixie and sid), or 29 (compiled, see
//     hack/engine.sh). Without it, this machine's engine, whatever its release.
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
