// Package gateway chooses the subnet and the gateway of a network on a LAN.
//
// The engine gives every network a gateway. If the user set none, it takes the first address of the subnet. On a LAN,
// that address belongs to some device, so there the gateway is the host's own router, or none.
//
// The package does no I/O: a [LAN] has the facts of the host's link.
package gateway
