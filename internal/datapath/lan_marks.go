package datapath

// Some packets of LAN networks carry a tag in the top byte of their mark, until they leave the host. A tag is a value
// of seven bits, because any single bit is part of other programs' marks.
const (
	// TagMask selects the tag. It leaves out AcceptMark.
	TagMask = 0xff000000 &^ AcceptMark
	// PortTag selects the routing tables of LAN networks without host access.
	PortTag = 0x47000000
	// OnLinkTag lets a packet pass the policy of FORWARD, but none of its rules. It is for on-link devices: those that
	// share a parent's link with the containers.
	OnLinkTag = 0x46000000
)
