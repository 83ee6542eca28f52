package hoststatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

func (d Host) pools() [][]string {
	const mostBlocks = 4 // the most address blocks that one line lists

	counted := slices.ContainsFunc(d.Pools, func(p poolstatus.Pool) bool { return p.UsedByAll > 0 }) // only pools in etcd have a cluster-wide count
	table := rows(d.Pools, false, []column[poolstatus.Pool]{
		{"POOL", false, func(p poolstatus.Pool) []string { return []string{p.Pool} }},
		{"SPACE", false, func(p poolstatus.Pool) []string { return []string{space.Title(p.Space)} }},
		{"RANGE", false, func(p poolstatus.Pool) []string { return []string{p.SubPool} }},
		{"GATEWAY", false, func(p poolstatus.Pool) []string { return []string{p.Gateway} }},
		{"USED", false, func(p poolstatus.Pool) []string { return []string{fmt.Sprint(p.Used)} }},
		{"ALL HOSTS", !counted, func(p poolstatus.Pool) []string { return number(int(p.UsedByAll), "") }},
		{"SIZE", false, func(p poolstatus.Pool) []string { return []string{p.Size} }},
	})
	var lines [][]string
	for _, f := range d.unreleased() {
		lines = append(lines, []string{warning(f.Subject, f.Detail, f.Remedy())})
	}
	for _, p := range d.Pools {
		if p.Server != nil {
			lines = append(lines, []string{fmt.Sprintf("pool %s: address server %s, spare addresses: %d", p.Pool, p.Server.URL, p.Server.Spare)})
			for _, a := range p.Server.Static {
				lines = append(lines, []string{fmt.Sprintf("pool %s: %s is held for --ip; `weft address forget %[2]s` frees it", p.Pool, a)})
			}
		}
		for _, f := range serverFindings(p) {
			lines = append(lines, []string{warning(f.Subject, f.Detail, f.Remedy())})
		}
		if n := len(p.MoreSubPools); n > 0 {
			lines = append(lines, []string{fmt.Sprintf("%d networks share pool %s, each with a range of its own: %s, %s",
				n+1, p.Pool, p.SubPool, strings.Join(p.MoreSubPools, ", "))})
		}
	}
	for _, r := range d.StaticRanges {
		lines = append(lines, []string{fmt.Sprintf("%s on %s is static: --ip and reservations get it without DHCP", r.Range, r.Link)})
	}
	for _, p := range d.Pools {
		if p.Blocks == nil {
			continue
		}
		name := PoolName(p.Pool, p.Tenant())
		if len(p.Blocks) == 0 {
			lines = append(lines, []string{fmt.Sprintf("this host has no addresses of pool %s yet: the next container asks other hosts for some", name)})
			continue
		}
		some := slices.Clone(p.Blocks[:min(len(p.Blocks), mostBlocks)])
		for n, block := range some {
			if first, last, _ := strings.Cut(block, "-"); first == last {
				some[n] = first
			}
		}
		from := strings.Join(some, ", ")
		if n := len(p.Blocks) - mostBlocks; n > 0 {
			from += fmt.Sprintf(" and %d more", n)
		}
		line := fmt.Sprintf("this host assigns addresses of pool %s from %s: %s free", name, from, p.Free)
		if p.PreviousOnly {
			line += ", but no new ones until another host with this network answers"
		}
		lines = append(lines, []string{line})
	}
	return append(table, lines...)
}

// names lists the name-to-address bindings, and the pools' warnings. In the overview, one line stands for the names of
// removed networks.
func (d Host) names(overview bool) [][]string {
	rows := [][]string{{"NAME", "ADDRESS", "MAC", "POOL", "SPACE", "STATE"}}
	var lines [][]string
	for _, p := range d.Pools {
		for _, n := range p.Names {
			pinned := func(pin poolstatus.Pin) bool {
				return pin.Address == n.Address && space.TenantOf(pin.Space) == p.Tenant()
			}
			if n.Name == poolstatus.NoName && slices.ContainsFunc(d.Pins, pinned) {
				continue
			}
			state := "kept"
			if n.Name == poolstatus.NoName {
				state = "kept for the next --ip " + n.Address.String()
			}
			switch {
			case n.Held && n.Reserved:
				state = "reserved, in use"
			case n.Reserved:
				state = "reserved"
			case n.Held:
				state = "in use"
			case !n.Released.IsZero():
				state += ", released " + d.ago(n.Released) + " ago"
			}
			if n.Host != "" {
				state += " on " + n.Host
			}
			rows = append(rows, []string{n.Name, n.Address.String(), terminal.OrDash(n.MAC), p.Pool, space.Title(p.Space), state})
		}
		if p.Warning != "" {
			lines = append(lines, []string{warning("pool "+PoolName(p.Pool, p.Tenant()), p.Warning, p.Remedy)})
		}
		flag := ""
		if p.Shared() || p.Tenant() != "" {
			flag = "--space " + space.Selector(p.Space) + " "
		}
		for _, a := range p.Stranded {
			lines = append(lines, []string{fmt.Sprintf("! address %s of pool %s is assigned, but no endpoint has it: "+
				"`weft address release %s%s` frees it, `weft address release --stranded` frees all", a, p.Pool, flag, a)})
		}
	}
	for _, p := range d.Pins {
		rows = append(rows, []string{p.Name, p.Address.String(), "-", p.Pool, space.Title(p.Space), "pinned"})
	}
	if overview && len(d.SavedBindings) > 0 {
		summary := fmt.Sprintf("names remembered from removed networks: %d; `weft status pools` lists them", len(d.SavedBindings))
		return withNotes(rows, append(lines, []string{summary}))
	}
	for _, n := range d.SavedBindings {
		state := "network removed, kept until " + n.Expires.UTC().Format(time.DateOnly)
		rows = append(rows, []string{n.Name, n.Address.String(), "-", n.Pool, space.Title(n.Space), state})
	}
	return withNotes(rows, lines)
}

// infiniteLease is the duration of a lease that does not end.
const infiniteLease = (1<<32 - 1) * time.Second

// leases lists the leases from DHCP servers, and their problems.
func (d Host) leases() [][]string {
	rows := [][]string{{"LEASE", "NAME", "MAC", "SPACE", "ENDS", "ERROR"}}
	var lines [][]string
	for _, p := range d.Pools {
		if p.DHCP == nil {
			continue
		}
		for _, l := range p.DHCP.Leases {
			ends := "in " + d.ago(d.Now.Add(-l.Expires.Sub(d.Now)))
			if l.Lease.Valid == infiniteLease {
				ends = "never"
			} else if !l.Expires.After(d.Now) {
				ends = d.ago(l.Expires) + " ago"
			}
			rows = append(rows, []string{l.Address.String(), terminal.OrDash(l.Name), terminal.OrDash(l.MAC), p.Space, ends, terminal.OrDash(l.LastError)})
		}
		if flags := dnsFlags(p.DHCP.Leases); flags != "" {
			lines = append(lines, []string{fmt.Sprintf("the DHCP server on %s offers DNS servers, but a plugin cannot pass them to Docker; to use them: %s",
				p.DHCP.Link, flags)})
		}
		if c := p.DHCP.Counts; c.Silent+c.Refused+c.Expired > 0 {
			lines = append(lines, []string{fmt.Sprintf("! the DHCP server on %s, since the plugin started: "+
				"%d renewals, %d unanswered, %d refused; %d leases expired while in use",
				p.DHCP.Link, c.Extended, c.Silent, c.Refused, c.Expired)})
		}
	}
	return withNotes(rows, lines)
}

// dnsFlags returns the name servers and domains from a pool's DHCP server, each once, as flags of
// docker run, or "" for none.
func dnsFlags(leases []leases.LeaseStatus) string {
	var flags []string
	add := func(flag, v string) {
		if v != "" && !slices.Contains(flags, flag+v) {
			flags = append(flags, flag+v)
		}
	}
	for _, l := range leases {
		for _, a := range l.Lease.DNS {
			add("--dns ", a.String())
		}
	}
	for _, l := range leases {
		for _, d := range append(slices.Clone(l.Lease.Search), l.Lease.Domain) {
			add("--dns-search ", d)
		}
	}
	if more := len(flags) - maxResolverFlags; more > 0 {
		flags = append(flags[:maxResolverFlags], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(flags, " ")
}

// maxResolverFlags limits the length of a status line.
const maxResolverFlags = 12
