// Package dhcp leases addresses from the DHCP servers of a LAN, on behalf of containers. An [Identity] describes each of
// them as a DHCP client.
//
// It owns the messages of DHCPv4 (RFC 2131) and DHCPv6 (RFC 8415) and, for the duration of a call,
// one packet socket on the link to the LAN. It never sets an address, keeps a lease, or decides
// when to extend one. A [Lease] is a plain value that the caller keeps, and the caller decides when
// to call [Client.Extend].
//
// A client need not exist yet. The messages name its MAC address (chaddr), and request broadcast replies: nothing is
// sent to or from the leased address. Frames have the link's own MAC address, or the client's behind DHCP snooping.
// In every message, clients identify themselves to servers by client identifiers of RFC 4361.
// See docs/design/dhcp.md.
//
// The link may be a bridge, or the parent of macvlan or ipvlan networks. Frames that a parent sends never reach the
// links above it, so this package cannot reach a server in a container on the same parent, or on the host itself.
//
// Sockets are opened in the network namespace of the calling thread. A call waits on its caller's goroutine and leaves
// no goroutine behind. Calls for different clients share only a mutex, for a moment: a [Client] records when each
// link's server last replied, to which source address, and which DHCPv6 server is preferred. Make only one call at a
// time for a client, or its server decides the outcome.
//
// Entry points: [Client.Acquire], [Client.Extend], [Client.Release], [Client.Decline];
// [Client.Offer] queries the settings of a LAN.
package dhcp
