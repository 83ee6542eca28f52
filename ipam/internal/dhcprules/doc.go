// Package dhcprules decides how a container gets its address in a network with DHCP: which client asks for which
// address, what follows a refusal or silence, and what becomes of the lease when the container stops.
//
// It has no I/O, lock or clock. Package ipam reads the records and carries the steps out. docs/design/dhcp.md gives the
// reasons.
//
// Entry points: [ChooseClient], [Next], [AtStop].
package dhcprules
