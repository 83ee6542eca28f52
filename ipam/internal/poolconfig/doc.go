// Package poolconfig keeps the configuration of a pool ([Config]): the range and the gateways of each network that uses
// the pool, and the options and reservations that are common to all.
//
// It does no I/O and has no lock: the owner of a [Config] value guards it. It does not know which addresses are
// allocated.
//
// Usually, a pool has one network. Networks on one LAN may share its subnet, each with its own
// range. Whatever the range, an address is assigned once. Only the gateway, which no container
// gets, may be common to several networks.
//
// Entry points: [New], [Read], [Config.Ask], [Config.Leave].
package poolconfig
