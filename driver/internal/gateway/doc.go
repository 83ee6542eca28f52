// Package gateway chooses the subnet and the gateway of a network on a LAN.
//
// The engine gives every network a gateway. If the user set none, the engine picks the first address of the subnet. On
// a LAN, that address may belong to any device, so this package uses the host's own router instead, or no gateway.
//
// [ChooseRouter] decides whether the LAN has a new IPv4 router, and a [RouterRecord] stores the result.
//
// The package does no I/O: the caller describes the host's link in a [LAN].
//
// Upstream: Docker 27.5.1, 29.6.0: daemon/libnetwork/network.go, ipamAllocateVersion.
package gateway
