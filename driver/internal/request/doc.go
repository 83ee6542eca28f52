// Package request translates between the plugin protocol and the driver's records. It parses the subnets and endpoints
// that the engine requests, and builds the responses to CreateEndpoint and Join.
//
// It owns the syntax of addresses and IDs in requests. It never does I/O, and knows no network
// besides the one that it is given.
//
// Locking: none; everything is a value. Entry points: [Subnets], [Endpoint], [EndpointAnswer], [JoinAnswer].
package request
