package datapath

import (
	"fmt"
	"net/netip"
)

// Done records the changes of one Ensure.
type Done struct {
	Made  State      // what did not exist before
	Addrs []LinkAddr // addresses added to existing links
	Lines []string   // for the log, one for each change
}

// LinkAddr is an address of a link.
type LinkAddr struct {
	Link string
	Addr netip.Prefix
}

// Say appends a line to the log of changes.
func (d *Done) Say(format string, args ...any) {
	d.Lines = append(d.Lines, fmt.Sprintf(format, args...))
}
