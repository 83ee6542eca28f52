package restore

import (
	"maps"

	"github.com/weftnet/weft/internal/input"
)

// optionsAsCreated returns the options with which to recreate a network on a host. A stored dhcp= may spell the host's
// name inexactly, as H11 for h11, although that is refused for a new network. Such a network has the parent meant for
// all other hosts, and keeps it, because its leases still come from that interface.
func (n Network) optionsAsCreated(host string) map[string]string {
	_, earlier := input.FindInexactHost(n.IPAM.Options["dhcp"], host)
	parent, inexact := input.FindInexactHost(n.Options["parent"], host)
	if !earlier || !inexact {
		return n.Options
	}
	options := maps.Clone(n.Options)
	options["parent"] = parent.Others
	return options
}
