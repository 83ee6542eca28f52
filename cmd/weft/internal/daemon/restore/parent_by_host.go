package restore

import (
	"maps"

	"github.com/weftnet/weft/internal/plugin"
)

// optionsAsCreated returns the options with which to recreate a network on a host. If dhcp= does not spell the host's
// name exactly, as H11 for h11, an earlier release created the network, because the current one refuses such options.
// That network got the parent meant for all other hosts, and keeps it, because its leases still come from that
// interface.
func (n Network) optionsAsCreated(host string) map[string]string {
	_, earlier := plugin.FindInexactHost(n.IPAM.Options["dhcp"], host)
	parent, inexact := plugin.FindInexactHost(n.Options["parent"], host)
	if !earlier || !inexact {
		return n.Options
	}
	options := maps.Clone(n.Options)
	options["parent"] = parent.Others
	return options
}
