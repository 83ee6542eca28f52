// Package dns serves DNS for networks with dns=true: to their containers at the gateway's address, and to the host at a
// loopback address.
//
// It owns which resolvers run, and who may learn which name. A [Directory] for each mode knows the containers, and
// package resolver speaks DNS.
//
// Server.mu guards the list of networks. It is never held during a call to a Directory.
//
// Entry points: [New], [Server.Open], [Server.Close], [Server.Run], [Server.Find].
package dns
