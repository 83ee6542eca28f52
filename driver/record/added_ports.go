package record

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/weftnet/weft/internal/datapath"
)

// Mapping is a port or range that `weft publish` added to a container. Unlike a [PublishedPort], it has no address of
// the container, so it holds for each of its endpoints.
type Mapping struct {
	Proto  datapath.Proto
	HostIP netip.Addr `json:",omitzero"` // zero for the network's default
	// HostPort is 0 for any free port. With HostEnd, it is the first of several to choose from. Once a port is
	// chosen, HostPort has it and HostEnd is 0.
	HostPort uint16 `json:",omitempty"`
	HostEnd  uint16 `json:",omitempty"`
	Port     uint16 // the container's
	// More is the number of further consecutive ports, on both sides.
	More uint16 `json:",omitempty"`
}

// String returns the mapping as users write it after -p.
func (m Mapping) String() string {
	host := ""
	if m.HostPort != 0 {
		host = span(m.HostPort, max(m.HostEnd, m.HostPort+m.More)) + ":"
	}
	switch {
	case m.HostIP.Is4() && host == "":
		host = m.HostIP.String() + "::"
	case m.HostIP.Is4():
		host = m.HostIP.String() + ":" + host
	case m.HostIP.Is6() && host == "":
		host = "[" + m.HostIP.String() + "]::"
	case m.HostIP.Is6():
		host = "[" + m.HostIP.String() + "]:" + host
	}
	return fmt.Sprintf("%s%s/%s", host, span(m.Port, m.Port+m.More), m.Proto)
}

func span(first, last uint16) string {
	if first == last {
		return strconv.Itoa(int(first))
	}
	return fmt.Sprintf("%d-%d", first, last)
}

// RememberedPrefix starts the key of a network's [Remembered] record. The network's ID follows.
const RememberedPrefix = "published/"

// Remembered has the ports that containers of one network get again when they start. It is a record of its own, which
// releases without `weft publish` ignore.
type Remembered struct {
	Version int
	Ports   map[string][]Mapping // by the container's name
}
