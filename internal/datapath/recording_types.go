package datapath

import (
	"net/netip"
	"time"
)

// The sets that select the containers whose connections the firewall records.
const (
	SetRecorded      Set = "recorded"       // Net is a container's address; for packets that the host routes, sends or receives
	SetFrameRecorded Set = "frame_recorded" // Link is a container's bridge port; for frames between the ports of a bridge
)

// RecordTimeout is how long the firewall keeps an Attempt. Further packets do not renew it, but add it anew afterwards.
const RecordTimeout = time.Minute

// AttemptKind says what the firewall has recorded.
type AttemptKind uint8

// These are the kinds of Attempt.
const (
	// AttemptStarted counts the packets that may start a connection.
	AttemptStarted AttemptKind = iota
	// AttemptOpen stands for the client's later packets, and has no count.
	AttemptOpen
	// AttemptContainerLimited and AttemptClientLimited say that a local container, or another client, has exceeded its
	// rate of new entries. AttemptServerLimited says so of all clients of a container. They have only the address or the
	// Link of their subject.
	AttemptContainerLimited
	AttemptClientLimited
	AttemptServerLimited
)

// Attempt is the key of an entry that the firewall has recorded, before any policy saw the packet.
type Attempt struct {
	Kind AttemptKind
	// Link is set for a frame between the ports of a bridge. It is the client's port if the client is a local container,
	// and otherwise the server's.
	Link     string
	From, To netip.Addr
	Proto    Proto
	Port     uint16 // the server's port, or 0 if the protocol has none
}

// AttemptCount is the state of an Attempt in the firewall.
type AttemptCount struct {
	Packets uint64
	Expires time.Duration // the time that is left
}
