//go:build e2e

// Package harness builds the hosts of the end-to-end tests, and checks them when a test ends.
//
// A [Machine] is one process with its own network, mount, host name and process namespaces. When that process ends, for
// whatever reason, the kernel ends everything in them and deletes every link. So a killed test leaves only a directory.
// A machine has its own /run and /etc/resolv.conf, gets another boot ID at every boot, and sees nothing of a Docker or
// weft that runs on the real machine. A [LAN] is a switch between machines.
//
// An [Engine] is a machine with a dockerd, and [Members] are the engines of a cluster. After every test, each engine
// must have settled: repair has nothing to do, and every address has an owner (settled.go, address_leaks.go).
//
// The package also runs the servers that weft meets: dnsmasq, etcd, BIRD, FRR, Open vSwitch, weft-ipam and Neutron.
//
// Tests call [Main] from TestMain, and run in the folder e2e, whose doc.go lists the settings.
package harness
