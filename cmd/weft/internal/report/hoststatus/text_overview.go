package hoststatus

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/cmd/weft/internal/report/ps"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/internal/terminal"
)

// overview is the status for a terminal: what is wrong, then a row for each network, container and peer.
func (d Host) overview(form Form) string {
	var b strings.Builder
	if problems := d.problems(); problems != "" {
		b.WriteString(problems + "\n")
	}
	b.WriteString(d.headline() + d.keyPending())
	peers := slices.DeleteFunc(d.peers(true), func(row []string) bool { return len(row) == 1 }) // The notes are among the problems.
	for _, table := range [][][]string{sortRows(d.networkSummary()), d.containerSummary(form.Containers), sortRows(peers)} {
		if len(table) > 1 {
			b.WriteString("\n" + layout.Table(table, form.Width, "NETWORKS", "TUNNEL", "ENCRYPTED"))
		}
	}
	b.WriteString("\n" + d.forwardGuard())
	if len(d.Networks) == 0 {
		b.WriteString("no networks; `weft network create` makes one\n")
	}
	if len(d.Drift.Repaired) > 0 {
		fmt.Fprintf(&b, "last repair: %s ago; `weft logs` has the details\n", d.ago(d.Drift.RepairedAt))
	}
	if len(d.Refused) > 0 {
		b.WriteString("egress_allow has refused connections; `weft status refused` lists them\n")
	}
	b.WriteString("Details: weft status networks, endpoints, pools or peers; all with -o wide\n")
	return b.String()
}

// sortRows sorts the rows below the headings, and returns the table.
func sortRows(table [][]string) [][]string {
	if len(table) > 1 {
		slices.SortFunc(table[1:], slices.Compare)
	}
	return table
}

// problems lists the findings, then the problems that have no code. Consecutive findings with the same remedy share it.
func (d Host) problems() string {
	var b strings.Builder
	findings := d.Findings()
	for i, f := range findings {
		remedy := f.Remedy()
		shared := i+1 < len(findings) && findings[i+1].Remedy() == remedy
		f.Do = ""
		fmt.Fprintf(&b, "%s: %s\n", strings.ToUpper(string(f.Severity)), f)
		if remedy != "" && !shared {
			fmt.Fprintf(&b, "  do: %s\n", remedy)
		}
	}
	for _, n := range d.Networks {
		if len(n.EmptyGroups) > 0 {
			fmt.Fprintf(&b, "NOTE: network %s: %s\n", Title(n), policy.Unused(n.EmptyGroups))
		}
	}
	for _, p := range d.Pools {
		if p.PreviousOnly {
			fmt.Fprintf(&b, "WARNING: pool %s: no new addresses until another host with this network answers\n", PoolName(p.Pool, p.Tenant()))
		}
	}
	if slices.ContainsFunc(d.Endpoints, func(e status.Endpoint) bool { return len(e.LeftOut) > 0 }) {
		b.WriteString("NOTE: some settings from a DHCP or address server are ignored; `weft status endpoints` lists them\n")
	}
	return b.String()
}

func (d Host) networkSummary() [][]string {
	table := [][]string{{"NETWORK", "MODE", "CONTAINERS", "SUBNETS"}}
	for _, n := range d.Networks {
		mode := n.Mode
		if parent := n.Options["parent"]; parent != "" {
			mode += " on " + parent
		}
		if n.Internal {
			mode += " (internal)"
		}
		subnets := each(n.Subnets, func(s status.Subnet) string { return s.Pool.String() })
		table = append(table, []string{Title(n), mode, fmt.Sprint(n.Endpoints), layout.List(subnets)})
	}
	return table
}

// containerSummary lists the containers by name. An endpoint's ID stands for an unknown name.
func (d Host) containerSummary(docker []listing.Summary) [][]string {
	holders, titles, leaseEnds := d.Holders(), d.networkTitles(), d.leaseEnds()
	containers := map[string][]status.Endpoint{}
	for _, e := range d.Endpoints {
		name := cmp.Or(container(e, holders), terminal.Short(e.ID))
		if e.State != "up" {
			name += " (" + e.State + ")"
		}
		containers[name] = append(containers[name], e)
	}
	table := [][]string{{"CONTAINER", "NETWORKS", "ADDRESSES", "LEASE", "PORTS"}}
	for _, name := range slices.Sorted(maps.Keys(containers)) {
		endpoints := containers[name]
		slices.SortFunc(endpoints, func(a, b status.Endpoint) int { return cmp.Compare(titles[a.Network], titles[b.Network]) })
		var addrs []addressCells
		var ports []status.Port
		for _, e := range endpoints {
			addrs = append(addrs, endpointCells(e, titles[e.Network], holders.tenants[e.Network], leaseEnds)...)
			ports = append(ports, e.Ports...)
		}
		published := ps.Ports(ports, dockerPorts(docker, endpoints[0].ID))
		table = append(table, containerRows(name, addrs, ps.CompactPorts(published))...)
	}
	if len(leaseEnds) == 0 {
		return layout.Without(table, "LEASE")
	}
	return table
}

// addressCells describes one address of a container. Only an endpoint's first address has the network.
type addressCells struct{ network, address, lease string }

// endpointCells describes the addresses of an endpoint. One without any still has its network.
func endpointCells(e status.Endpoint, network, tenant string, leaseEnds map[TenantAddr]string) (list []addressCells) {
	for _, a := range e.Addrs {
		if !slaac.IsPlaceholder(a.Addr()) {
			list = append(list, addressCells{address: a.Addr().String(), lease: leaseEnds[TenantAddr{tenant, a.Addr()}]})
		}
	}
	if len(list) == 0 {
		list = []addressCells{{}}
	}
	list[0].network = network
	return list
}

// containerRows returns one row for a container without a lease. Otherwise each address has a row, so that a lease
// stands beside its address.
func containerRows(name string, addrs []addressCells, ports string) (rows [][]string) {
	if slices.ContainsFunc(addrs, func(a addressCells) bool { return a.lease != "" }) {
		for _, a := range addrs {
			rows = append(rows, []string{name, a.network, terminal.OrDash(a.address), terminal.OrDash(a.lease), ports})
			name, ports = "", ""
		}
		return rows
	}
	var networks, addresses []string
	for _, a := range addrs {
		if a.network != "" {
			networks = append(networks, a.network)
		}
		if a.address != "" {
			addresses = append(addresses, a.address)
		}
	}
	return [][]string{{name, layout.List(networks), layout.List(addresses), "-", ports}}
}

// dockerPorts returns the ports that Docker publishes for the container of an endpoint.
func dockerPorts(containers []listing.Summary, endpoint string) []listing.Port {
	for _, c := range containers {
		if slices.ContainsFunc(c.Networks, func(a listing.Attachment) bool { return a.Endpoint == endpoint }) {
			return slices.DeleteFunc(slices.Clone(c.Ports), func(p listing.Port) bool { return p.PublicPort == 0 })
		}
	}
	return nil
}

// leaseEnds says how long the lease of each address still lasts.
func (d Host) leaseEnds() map[TenantAddr]string {
	ends := map[TenantAddr]string{}
	for _, p := range d.Pools {
		if p.DHCP == nil {
			continue
		}
		for _, l := range p.DHCP.Leases {
			left := d.ago(d.Now.Add(-l.Expires.Sub(d.Now)))
			switch {
			case l.Refused:
				left = "refused"
			case l.Lease.Valid == infiniteLease:
				left = "forever"
			case !l.Expires.After(d.Now):
				left = "expired"
			}
			ends[TenantAddr{p.Tenant(), l.Address}] = left
		}
	}
	return ends
}
