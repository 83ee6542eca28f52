// Package networks keeps the settings ([Terms]) of the networks that use a pool: the range and the gateways of each
// network, and the options and reservations that are common to all.
//
// It does no I/O and has no lock: the owner of the [Terms] guards them. It does not know which
// addresses are taken.
//
// Usually, a pool has one network. Networks on one LAN may share its subnet, each with its own
// range. Whatever the range, an address is assigned once. Only the gateway, which no container
// gets, may be common to several networks.
//
// Entry points: [New], [Read], [Terms.Ask], [Terms.Leave].
package networks
