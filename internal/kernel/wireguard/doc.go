// Package wireguard sets the keys and peers of this instance's WireGuard device.
//
// It owns the whole configuration of that device, and removes peers that are not wanted.
//
// It never creates the device, its addresses or routes: package rtnl does. It never reads other devices.
//
// Locking: Device has one mutex, held during a change.
//
// Entry points: [Device.Set], [Device.Peers], [Device.SendKeepalives].
package wireguard
