// Package daemon tests DHCP, egress, policy, clusters and etcd through the whole program: processes of `weft serve` in
// network namespaces, with real servers. The tests make the engine's calls themselves, so they need root but no engine.
//
// They have the build tag e2e, and `make test-all` runs them. Under `go test -race`, the program has the race detector too.
package daemon
