package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// checkIPAMMisreads finds IPAM options and per-host values that weft interprets differently than the user probably
// meant. Only the engine has the options as the user typed them.
func checkIPAMMisreads(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		list = append(list, leaseMisreads(p)...)
		driver, _ := DriverOf(p, f.Drivers)
		if f.Engine == nil || driver == "" {
			continue
		}
		for _, n := range f.Engine.Networks {
			var misreads []error
			link := n.Options["parent"] // for another driver's network, the link is in its option "parent"
			if n.Driver == driver {
				link = linkOfNetwork(p, n.ID)
				misreads = parentMisreads(n, link, f.HostName)
			}
			if n.IPAM.Driver == driver && !n.ConfigOnly {
				misreads = slices.Concat(misreads, options.Misreads(n.IPAM.Options, f.HostName), autoLinkMisreads(p, n, link, f.HostName))
			}
			for _, err := range misreads {
				list = append(list, health.MisreadOption.Of("network "+n.Name, "%v", err))
			}
		}
	}
	return list
}

// linkOfNetwork returns a network's parent or bridge, or "" if the plugin does not have the network.
func linkOfNetwork(p Plugin, id string) string {
	at := slices.IndexFunc(p.Networks, func(n status.Network) bool { return n.ID == id })
	if at < 0 {
		return ""
	}
	return p.Networks[at].Link
}

// parentMisreads returns an error if the per-host list in parent= does not spell this host's name exactly, so that the
// network got the parent meant for all other hosts.
func parentMisreads(n engine.Network, link, host string) []error {
	inexact, ok := input.FindInexactHost(n.Options["parent"], host)
	if !ok || link == "" || link == inexact.Value || inexact.Value == "auto" && link != inexact.Others {
		return nil
	}
	return []error{fmt.Errorf("option parent: %w", inexact.Missed(host))}
}

// autoLinkMisreads returns an error if a network has dhcp=true or dhcp=auto, but no pool uses DHCP on the network's
// link. A stored pool may have "true" or "auto" as the name of its interface.
func autoLinkMisreads(p Plugin, n engine.Network, link, host string) []error {
	typed := n.IPAM.Options["dhcp"]
	chosen, _ := options.LinkOn(typed, host) // chosen is "" if the option is invalid
	onLink := func(pool poolstatus.Pool) bool { return pool.DHCP != nil && pool.DHCP.Link == link }
	onWord := func(pool poolstatus.Pool) bool { return pool.DHCP != nil && pool.DHCP.Link == typed }
	switch {
	case chosen == "" && slices.ContainsFunc(p.Pools, onWord):
		return []error{fmt.Errorf("ipam option dhcp: %q is taken for the name of an interface; leave the option out", typed)}
	case chosen != options.AutoLink:
	case slices.ContainsFunc(p.Pools, onWord):
		return []error{fmt.Errorf("ipam option dhcp: %q is taken for the name of an interface; write dhcp=%s", typed, cmp.Or(link, "INTERFACE"))}
	case link != "" && len(p.Pools) > 0 && !slices.ContainsFunc(p.Pools, onLink):
		return []error{fmt.Errorf("ipam option dhcp: weft chose another interface than the network's; write dhcp=%s", link)}
	}
	return nil
}

// leaseMisreads finds DHCP client identifiers that are sent as text but look like hex or a keyword. A client_id that is
// set on an endpoint is visible only in its lease.
func leaseMisreads(p Plugin) (list []health.Finding) {
	for _, pool := range p.Pools {
		if pool.DHCP == nil {
			continue
		}
		for _, l := range pool.DHCP.Leases {
			if l.ClientIDText == l.Name {
				continue
			}
			for _, err := range options.EndpointMisreads(map[string]string{"client_id": l.ClientIDText}) {
				finding := health.MisreadOption.Of("address "+l.Address.String(), "option client_id: %v", errors.Unwrap(err))
				list = append(list, finding.Doing("correct the option where it is set; the DHCP server may then assign another address"))
			}
		}
	}
	return list
}
