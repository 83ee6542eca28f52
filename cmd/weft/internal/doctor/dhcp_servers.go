package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/macfilter"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/errtext"
)

// dhcpProbeClient requests offers and accepts none. Its identity is constant, so a server sets aside at most one
// address for it.
var dhcpProbeClient = dhcp.Identity{MAC: [6]byte{0x02, 'w', 'e', 'f', 't', 'd'}, DUID: []byte("weft doctor"), ByMAC: true, Patience: 4 * time.Second}

// maxConcurrentLANs limits how many LANs are probed at once.
const maxConcurrentLANs = 64

// findDHCPServers looks for DHCP servers where pools depend on them. A server may ping an address for 3 s
// before it offers it.
func findDHCPServers(ctx context.Context, h hoststatus.Host) (map[string][]dhcp.Server, error) {
	var links []string
	for _, p := range h.Pools {
		if p.DHCP == nil || strings.Contains(p.Pool, ":") {
			continue
		}
		if link := presentLink(h, p.DHCP.Link, p.Pool); !slices.Contains(links, link) && !namesOtherCard(h, link) {
			links = append(links, link)
		}
	}
	byLink, err := searchLinks(ctx, links, dhcpProbeClient)
	// DHCP snooping may have dropped the requests, while it passes those of containers.
	silent := slices.DeleteFunc(links, func(link string) bool {
		servers, searched := byLink[link]
		return !searched || len(servers) > 0 || !passesSnooping(h, link)
	})
	asHost := dhcpProbeClient
	asHost.Probe = true
	behindSnooping, again := searchLinks(ctx, silent, asHost)
	maps.Copy(byLink, behindSnooping)
	return byLink, errors.Join(err, again)
}

// namesOtherCard reports whether a parent is missing, and its name leads to another segment.
func namesOtherCard(h hoststatus.Host, link string) bool {
	return slices.ContainsFunc(h.Networks, func(n status.Network) bool {
		return strings.HasPrefix(n.Warning, errtext.ParentNameTaken(link))
	})
}

// passesSnooping reports whether the plugin may request leases on a link from the MAC addresses of containers.
func passesSnooping(h hoststatus.Host, link string) bool {
	return slices.ContainsFunc(h.Networks, func(n status.Network) bool { return n.Link == link && macfilter.ShowsMACs(n) })
}

// maxPings is how many addresses dnsmasq pings in a row. It offers further ones at once.
const maxPings = 6

// searchLinks gives silent links more time if another one has answered. One router often serves several VLANs, and
// dnsmasq pings for one offer after the other.
func searchLinks(ctx context.Context, links []string, client dhcp.Identity) (map[string][]dhcp.Server, error) {
	byLink, err := searchLinksOnce(ctx, links, client)
	var silent []string
	for link, servers := range byLink {
		if len(servers) == 0 {
			silent = append(silent, link)
		}
	}
	if len(silent) == 0 || len(silent) == len(byLink) {
		return byLink, err
	}
	client.Patience *= time.Duration(min(len(silent), maxPings))
	later, again := searchLinksOnce(ctx, silent, client)
	maps.Copy(byLink, later)
	return byLink, errors.Join(err, again)
}

func searchLinksOnce(ctx context.Context, links []string, client dhcp.Identity) (map[string][]dhcp.Server, error) {
	byLink := map[string][]dhcp.Server{}
	var errs []error
	for some := range slices.Chunk(links, maxConcurrentLANs) {
		found, err := new(dhcp.Client).Servers(ctx, some, client)
		maps.Copy(byLink, found)
		errs = append(errs, err)
	}
	return byLink, errors.Join(errs...)
}

// presentLink returns the link that a pool's network uses now, which may have replaced the one that dhcp= names.
func presentLink(h hoststatus.Host, named, pool string) string {
	for _, n := range h.Networks {
		for _, s := range n.Subnets {
			if n.Options["parent"] == named && s.Pool.String() == pool {
				return n.Link
			}
		}
	}
	return named
}

// checkDHCPServers checks that exactly one DHCP server answers on each LAN.
func checkDHCPServers(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for link, servers := range p.Servers {
			switch len(servers) {
			case 0:
				list = append(list, silentServerFinding(p, link))
			case 1:
			default:
				var addresses []string
				for _, s := range servers {
					addresses = append(addresses, s.Address.String())
				}
				list = append(list, health.DHCPSeveral.Of("interface "+link, "%s", strings.Join(addresses, " ")))
			}
		}
	}
	return list
}

// silentServerFinding reports that no DHCP server answers on a link. It names the idle leases there, because a server
// without a free address is silent too.
func silentServerFinding(p Plugin, link string) health.Finding {
	const mostNames = 20
	finding := health.DHCPUnavailable.Of("interface "+link, "")
	var names []string
	for _, l := range p.IdleLeases {
		if l.Address.Is4() && presentLink(p.Host, l.Link, l.Pool) == link {
			names = append(names, l.Name)
		}
	}
	if len(names) == 0 {
		return finding
	}
	finding.Detail = "it may be full; stopped or removed containers have leases: " + strings.Join(names[:min(len(names), mostNames)], ", ")
	if len(names) > mostNames {
		finding.Detail += fmt.Sprintf(" and %d more", len(names)-mostNames)
	}
	return finding.Doing("%s; if it is full, give up the addresses that removed containers would get back: weft address release --removed",
		finding.Do)
}
