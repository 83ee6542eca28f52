package hoststatus

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/layout"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/terminal"
)

// peers lists the other hosts. The overview has fewer counters, and the networks by name.
func (d Host) peers(overview bool) [][]string {
	rows := [][]string{{"PEER", "ADDRESS", "STATE", "TUNNEL", "NETWORKS"}}
	encrypted := slices.ContainsFunc(d.Cluster.Peers, func(p cluster.Peer) bool { return p.WireGuard != nil || p.IPsec != nil })
	if encrypted {
		rows[0] = append(rows[0], "ENCRYPTED")
	}
	for _, p := range d.Cluster.Peers {
		state, address := "reachable"+describeNAT(p.NAT), "-"
		if !p.Indirect.IsZero() {
			state = "reachable only through others or TCP for " + d.ago(p.Indirect)
		}
		if !p.Unreachable.IsZero() {
			state = "unreachable for " + d.ago(p.Unreachable)
		}
		if p.Unheard {
			state = "unreachable, reported by peers " + d.ago(p.Unreachable) + " ago"
		}
		if deaf := d.Cluster.Deaf.Since; !deaf.IsZero() {
			state = "unknown for " + d.ago(deaf)
		}
		if p.VTEP.IsValid() {
			address = p.VTEP.String()
		}
		networks := list(each(p.Networks, func(v uint32) string { return fmt.Sprint(v) }))
		if overview {
			networks = layout.List(each(p.Networks, d.overlayName))
		}
		tunnel := "-"
		if t := p.Tunnel; t != nil {
			tunnel = fmt.Sprintf("sent %d, received %d, answered %d", t.Sent, t.Received, t.Answered)
			if overview {
				tunnel = fmt.Sprintf("%d/%d answered", t.Answered, t.Sent)
			}
			if t.MTU > 0 {
				tunnel += fmt.Sprintf(", MTU %d", t.MTU)
			}
		}
		row := []string{terminal.OrDash(p.Name), address, state, tunnel, networks}
		if encrypted {
			row = append(row, d.encryption(p))
		}
		rows = append(rows, row)
	}
	if outage := d.Cluster.Deaf; outage.Error != "" {
		rows = append(rows, []string{warning("for "+d.ago(outage.Since), outage.Error, etcdFinding(outage).Do)})
	}
	if !d.Cluster.Alone.IsZero() {
		k := health.HostAlone.Of("", "")
		rows = append(rows, []string{warning("for "+d.ago(d.Cluster.Alone), k.Title, k.Do)})
	}
	for _, p := range UnreachableHosts(d.Cluster) {
		told := slices.ContainsFunc(d.Cluster.Warnings, func(t cluster.Warning) bool { return t.ID != "" && t.ID == p.ID })
		if !told {
			k := unreachableFinding(d.Cluster, p)
			rows = append(rows, []string{warning(cmp.Or(p.Name, p.ID)+", for "+d.ago(p.Unreachable), "it is unreachable", k.Do)})
		}
	}
	for _, t := range d.Cluster.Warnings {
		rows = append(rows, []string{warning(t.Peer+", for "+d.ago(t.Since), t.Reason, t.Remedy)})
	}
	for _, line := range d.Cluster.Conflicts {
		rows = append(rows, []string{"! " + line})
	}
	return rows
}

// overlayName returns the name of the network with a VNI, or the VNI if this host knows none.
func (d Host) overlayName(vni uint32) string {
	for _, n := range d.Networks {
		if n.VNI == vni && n.Name != "" {
			return Title(n)
		}
	}
	return fmt.Sprint(vni)
}

// describeNAT says whether this host, the peer or both are behind NAT.
func describeNAT(n *cluster.NAT) string {
	switch {
	case n == nil:
		return ""
	case n.Here.IsValid() && n.There.IsValid():
		return fmt.Sprintf(" through others: behind NAT at %s, this host at %s", n.There, n.Here)
	case n.Here.IsValid():
		return fmt.Sprintf(" from behind NAT at %s", n.Here)
	}
	return fmt.Sprintf(", behind NAT at %s", n.There)
}

// encryption describes the encryption to a host.
func (d Host) encryption(p cluster.Peer) string {
	var list []string
	if p.WireGuard != nil {
		list = append(list, d.wireguard(p))
	}
	if c := p.IPsec; c != nil && c.Handshake.IsZero() {
		list = append(list, "IPsec: no key yet")
	} else if c != nil {
		list = append(list, fmt.Sprintf("IPsec: key %s old, received %.1f MB, sent %.1f MB with it",
			d.ago(c.Handshake), float64(c.Received)/1e6, float64(c.Sent)/1e6))
	}
	return terminal.OrDash(strings.Join(list, "; "))
}

func (d Host) wireguard(p cluster.Peer) string {
	c, path := p.WireGuard, "direct"
	if r := p.Relay; r != nil && r.By == "" {
		path = "no path, as " + r.Reason
	} else if r != nil {
		path = fmt.Sprintf("relayed by %s for %s, as %s", terminal.OrDash(r.By), d.ago(r.Since), r.Reason)
	}
	if c.Handshake.IsZero() {
		return "no handshake yet"
	}
	return fmt.Sprintf("%s; handshake %s ago, received %.1f MB, sent %.1f MB", path, d.ago(c.Handshake), float64(c.Received)/1e6, float64(c.Sent)/1e6)
}
