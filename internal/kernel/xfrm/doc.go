// Package xfrm sets the IPsec states and policies of this instance's XFRM interface.
//
// It owns all states and policies with the ID of that interface, and removes those that are not wanted.
//
// It never creates the interface, its addresses or routes: package rtnl does. It never changes states and policies of
// other programs, such as an IKE daemon.
//
// Locking: Interface has one mutex, held during a change.
//
// Entry points: [Interface.Set], [Interface.States], [Interface.Try].
package xfrm
