package metrics

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/overlay"
)

const (
	counter = dto.MetricType_COUNTER
	gauge   = dto.MetricType_GAUGE
)

// write writes all metrics of a snapshot.
func write(enc *encoder, l *hoststatus.Snapshot) {
	h := l.Host
	enc.metric("weft_info", gauge, "Always 1; the labels say which weft this is.")
	enc.add(1, "version", h.Version, "commit", h.Commit, "instance_name", h.Instance, "id", terminal.Short(h.HostID))
	serving := 0.0
	if h.Phase == hoststatus.Serving {
		serving = 1
	}
	enc.single("weft_serving", gauge, "Whether the plugin serves the engine's calls.", serving)
	findings(enc, h.Findings())
	enc.single("weft_repairs_total", counter, "Objects of the kernel that weft repaired.", float64(h.Drift.Repairs))
	networks(enc, l)
	holders := l.Holders()
	endpoints(enc, l, holders)
	refused(enc, l, holders)
	pools(enc, h.Pools)
	dhcpLeases(enc, h.Pools, h.DHCP)
	peers(enc, h.Cluster)
	egressRefused(enc, h)
}

// egressRefused writes the refusal counts of networks with egress_allow.
func egressRefused(enc *encoder, h hoststatus.Host) {
	enc.metric("weft_egress_refused_total", counter, "Names and connections that egress_allow refused to containers of each network.")
	for _, n := range h.Networks {
		if total, ok := h.RefusedTotal[n.ID]; ok {
			enc.add(float64(total), "network", terminal.Short(n.ID))
		}
	}
}

// policyRefused writes the refusal counts of networks that record connections. It has no labels for clients, servers
// or ports, because the metrics need no token.
func policyRefused(enc *encoder, list []status.Network, refused map[string]uint64) {
	enc.metric("weft_policy_refused_total", counter, "Attempts to connect that the policy of each network refused; a lower bound.")
	for _, n := range list {
		if total, ok := refused[n.ID]; ok {
			enc.add(float64(total), "network", terminal.Short(n.ID))
		}
	}
}

// networkNames writes the name of each network. Only this metric has it, so that no counter starts a new series when
// the engine begins to answer.
func networkNames(enc *encoder, list []status.Network, docker map[string]string) {
	enc.metric("weft_network_info", gauge, "Always 1; name is each network's name in Docker, or else its mode and subnet.")
	titles := hoststatus.NetworkTitles(list, docker)
	for _, n := range list {
		enc.add(1, "network", terminal.Short(n.ID), "name", titles[n.ID])
	}
}

// findings writes the number of findings for each code that occurs.
func findings(enc *encoder, list []health.Finding) {
	enc.metric("weft_findings", gauge, "What is wrong now, by its code in weft status.")
	for len(list) > 0 {
		f := list[0]
		all := len(list)
		list = slices.DeleteFunc(list, func(x health.Finding) bool { return x.Code == f.Code })
		enc.add(float64(all-len(list)), "code", string(f.Code), "severity", string(f.Severity), "cuts", strconv.FormatBool(f.Cuts))
	}
}

func networks(enc *encoder, l *hoststatus.Snapshot) {
	enc.metric("weft_network_endpoints", gauge, "Endpoints of each network on this host.")
	for _, n := range l.Networks {
		var subnets []string
		for _, s := range n.Subnets {
			subnets = append(subnets, s.Pool.String())
		}
		enc.add(float64(n.Endpoints), "network", terminal.Short(n.ID), "mode", n.Mode, "link", hoststatus.LinkOf(n), "subnets", strings.Join(subnets, ","))
	}
	for _, c := range linkCounters {
		enc.metric("weft_network_"+c.name+"_total", counter, c.help+" through each network's tunnel, bridge or parent.")
		for _, n := range l.Networks {
			x := l.Traffic[hoststatus.LinkOf(n)]
			if x == nil {
				continue
			}
			traffic := *x
			if n.Mode != "bridge" && n.Mode != "routed" { // a tunnel or parent receives what the containers receive, unlike a bridge
				traffic.In, traffic.Out = traffic.Out, traffic.In
			}
			enc.add(float64(c.value(&traffic)), "network", terminal.Short(n.ID))
		}
	}
}

// linkCounters lists the counters of the host's links to containers, named from the container's point of view.
var linkCounters = []struct {
	name, help string
	value      func(*datapath.Traffic) uint64
}{
	{"receive_bytes", "Bytes that containers received", func(t *datapath.Traffic) uint64 { return t.Out.Bytes }},
	{"receive_packets", "Packets that containers received", func(t *datapath.Traffic) uint64 { return t.Out.Packets }},
	{"receive_drops", "Packets to containers that were dropped", func(t *datapath.Traffic) uint64 { return t.Out.Drops }},
	{"transmit_bytes", "Bytes that containers sent", func(t *datapath.Traffic) uint64 { return t.In.Bytes }},
	{"transmit_packets", "Packets that containers sent", func(t *datapath.Traffic) uint64 { return t.In.Packets }},
	{"transmit_drops", "Packets of containers that were dropped", func(t *datapath.Traffic) uint64 { return t.In.Drops }},
}

func endpoints(enc *encoder, l *hoststatus.Snapshot, holders *hoststatus.Holders) {
	states := map[string]int{"up": 0, "left": 0, "lost": 0}
	for _, e := range l.Endpoints {
		states[e.State]++
	}
	byLabel(enc, "weft_endpoints", "Endpoints by their state in weft status.", "state", states)
	enc.metric("weft_address_conflicts", gauge, "Always 1: the device with this MAC address, or a copy on that host, has a container's address too.")
	for _, e := range l.Endpoints {
		for _, c := range e.Conflicts {
			enc.add(1, "network", terminal.Short(e.Network), "container", nameOf(e, holders), "address", c.Address.String(), "mac", cmp.Or(c.Host, c.MAC).String())
		}
	}
	for _, c := range linkCounters {
		enc.metric("weft_endpoint_"+c.name+"_total", counter, c.help+" at each endpoint.")
		for _, e := range l.Endpoints {
			if x := l.Traffic[e.Link]; x != nil {
				enc.add(float64(c.value(x)), "network", terminal.Short(e.Network), "endpoint", terminal.Short(e.ID), "container", nameOf(e, holders))
			}
		}
	}
}

func refused(enc *encoder, l *hoststatus.Snapshot, holders *hoststatus.Holders) {
	enc.metric("weft_endpoint_refused_frames_total", counter, "Frames that containers sent with a forged source address, by reason.")
	for _, e := range l.Endpoints {
		if len(e.Refused) == 0 {
			continue // avoid the allocations of sorting an empty map
		}
		for _, reason := range slices.Sorted(maps.Keys(e.Refused)) {
			enc.add(float64(e.Refused[reason]),
				"network", terminal.Short(e.Network), "endpoint", terminal.Short(e.ID), "container", nameOf(e, holders), "reason", reason)
		}
	}
}

// nameOf returns the name of an endpoint's container, or "" if no engine has sent it.
func nameOf(e status.Endpoint, holders *hoststatus.Holders) string {
	for _, a := range e.Addrs {
		if n := holders.Name(e, a.Addr()); n != "" {
			return n
		}
	}
	return ""
}

// byLabel writes a gauge with one series for each value of a label.
func byLabel(enc *encoder, name, help, label string, values map[string]int) {
	enc.metric(name, gauge, help)
	for _, v := range slices.Sorted(maps.Keys(values)) {
		enc.add(float64(values[v]), label, v)
	}
}

func pools(enc *encoder, list []poolstatus.Pool) {
	size := func(p poolstatus.Pool) float64 {
		n, _ := strconv.ParseFloat(p.Size, 64) // Size is always a decimal number
		return n
	}
	for _, m := range []struct {
		name, help string
		value      func(poolstatus.Pool) float64
	}{
		{"weft_pool_addresses", "Usable addresses of each pool.", size},
		{"weft_pool_addresses_used", "Addresses that this host uses of each pool.", func(p poolstatus.Pool) float64 { return float64(p.Used) }},
		{"weft_pool_addresses_free", "Addresses of each pool that no host uses.", func(p poolstatus.Pool) float64 {
			return max(0, size(p)-float64(max(p.Used, p.UsedByAll)))
		}},
	} {
		enc.metric(m.name, gauge, m.help)
		for _, p := range list {
			enc.add(m.value(p), "pool", p.Pool, "space", p.Space)
		}
	}
}

// dhcpLeases writes the leases from DHCP servers.
func dhcpLeases(enc *encoder, list []poolstatus.Pool, all leases.Counts) {
	states, now := map[string]int{"valid": 0, "trouble": 0, "expired": 0}, time.Now()
	for _, p := range list {
		if p.DHCP == nil {
			continue
		}
		for _, l := range p.DHCP.Leases {
			switch {
			case !l.Expires.After(now):
				states["expired"]++
			case l.LastError != "":
				states["trouble"]++
			default:
				states["valid"]++
			}
		}
	}
	byLabel(enc, "weft_leases", "Leases from DHCP servers; trouble: the last extension failed.", "state", states)
	enc.metric("weft_lease_extensions_total", counter, "Attempts to extend leases.")
	enc.add(float64(all.Extended), "result", "ok")
	enc.add(float64(all.Refused), "result", "refused")
	enc.add(float64(all.Silent), "result", "unanswered")
}

// peers writes the state of the cluster.
func peers(enc *encoder, c overlay.Status) {
	states := map[string]int{"reachable": 0, "indirect": 0, "unreachable": 0, "unknown": 0}
	for _, p := range c.Peers {
		states[stateOf(p, c.Deaf)]++
	}
	byLabel(enc, "weft_peers", "Other hosts of the cluster by their state.", "state", states)
	enc.metric("weft_peer_unreachable", gauge, "Always 1, for each host of the cluster that does not answer.")
	for _, p := range hoststatus.UnreachableHosts(c) {
		enc.add(1, "peer", p.Name, "id", terminal.Short(p.ID))
	}
	enc.single("weft_conflicts", gauge, "Conflicts between hosts of the cluster.", float64(len(c.Conflicts)))
	enc.metric("weft_tunnel_heartbeats_total", counter, "Heartbeats through the tunnels to and from each host; answered: it says that ours arrive.")
	for _, p := range c.Peers {
		if p.Tunnel == nil {
			continue
		}
		for _, x := range []struct {
			kind string
			n    uint64
		}{{"sent", p.Tunnel.Sent}, {"received", p.Tunnel.Received}, {"answered", p.Tunnel.Answered}} {
			enc.add(float64(x.n), "peer", p.Name, "id", terminal.Short(p.ID), "kind", x.kind)
		}
	}
}

func stateOf(p cluster.Peer, deaf cluster.Deafness) string {
	switch {
	case !deaf.Since.IsZero():
		return "unknown"
	case !p.Unreachable.IsZero():
		return "unreachable"
	case !p.Indirect.IsZero():
		return "indirect"
	}
	return "reachable"
}

// restarts writes how often background tasks were started again.
func restarts(enc *encoder, tasks map[string]int) {
	enc.metric("weft_task_restarts_total", counter, "How often each background task failed and was started again.")
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		enc.add(float64(tasks[name]), "task", name)
	}
}
