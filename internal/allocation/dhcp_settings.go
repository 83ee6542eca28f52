package allocation

import "net/netip"

// DHCPSettings are what a DHCP server or an address server sent with an address. They are untrusted: any device on the
// LAN may act as a DHCP server.
type DHCPSettings struct {
	MTU        int // the MTU in bytes, or 0 if the server sent none
	Routes     []Route
	MoreRoutes int // the number of routes that were already dropped from Routes
}

// Route is a route that a server sent. A zero NextHop means that the destination is on-link.
type Route struct {
	Destination netip.Prefix
	NextHop     netip.Addr
}
