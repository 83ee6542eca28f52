// Package request translates between the plugin protocol and the driver's records. It parses the subnets and endpoints
// that the engine requests, and builds the responses to CreateEndpoint and Join.
//
// It owns the syntax of addresses and IDs in requests, and the rules by which a DHCP server's MTU and routes are applied
// to an endpoint, or left out with a reason. It never does I/O, and knows no network besides the one that it is given.
//
// Locking: none; everything is a value. Entry points: [Subnets], [Endpoint], [EndpointAnswer], [JoinAnswer],
// [ApplyServerMTU], [ApplyServerRoutes].
package request
