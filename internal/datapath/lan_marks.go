package datapath

// Some packets of LAN networks carry a tag in the top byte of their mark, until they leave the host. A tag is a value
// of seven bits, because any single bit is part of other programs' marks.
const (
	// TagMask selects the tag. It leaves out AcceptMark.
	TagMask = 0xff000000 &^ AcceptMark
	// PortTag selects the routing tables of LAN networks without host access.
	PortTag = 0x47000000
	// GuestTag lets a packet pass the policy of FORWARD, but none of its rules. Guests are the clients of a VPN on the
	// host, and virtual machines on its bridges.
	GuestTag = 0x46000000
)
