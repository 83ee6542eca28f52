package page

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/internal/terminal"
)

// State is the health of a host, network or endpoint, which the page shows as a color and a shape.
type State string

// These are the states, from best to worst.
const (
	OK          State = "ok"
	Stopped     State = "stopped"
	Unreachable State = "unreachable"
	Drifted     State = "drifted" // the kernel or a server differs from the records
	Conflict    State = "conflict"
)

var ranks = []State{OK, Stopped, Unreachable, Drifted, Conflict}

// Picture is the topology that the page draws. Its text has no terminal control characters, because people paste it
// into terminals.
type Picture struct {
	Version   string      `json:"version"`
	Phase     string      `json:"phase"`
	Hosts     []*Item     `json:"hosts"` // the hosts, with this host first
	Networks  []*Network  `json:"networks"`
	Endpoints []*Endpoint `json:"endpoints"`
	Findings  []Finding   `json:"findings"`
	// LeftOut counts the networks and endpoints of other hosts that were omitted to limit the size.
	LeftOut int `json:"leftOut,omitempty"`
	// NoSocket is set if names are missing because the plugin does not have the engine's socket.
	NoSocket bool `json:"noSocket,omitempty"`
}

// Item holds the fields that hosts, networks and endpoints have in common.
type Item struct {
	ID    string      `json:"id"`
	Name  string      `json:"name"`
	State State       `json:"state"`
	Why   []string    `json:"why,omitempty"` // the reasons for the item's State
	Facts [][2]string `json:"facts"`         // the item's details, as pairs of label and value

	vni uint32 // the VNI of an endpoint on an overlay network
}

// Network is a network on one host.
type Network struct {
	Item
	Host string `json:"host"`
	Mode string `json:"mode"`
	// Wire names the segment that the network shares with other hosts: a VXLAN or a LAN. It is empty for a host-local
	// network.
	Wire    string `json:"wire,omitempty"`
	Gateway string `json:"gateway,omitempty"`
	// Subnets lists the subnets, and their tenant if they have one.
	Subnets string `json:"subnets"`
	// Egress says in a few words how traffic leaves the network. It is empty for other hosts.
	Egress string `json:"egress,omitempty"`
}

// Endpoint is a container's endpoint on a network.
type Endpoint struct {
	Item
	Host      string       `json:"host"`
	Network   string       `json:"network"`
	Addresses []netip.Addr `json:"addresses"`
	MAC       string       `json:"mac"`
	Ports     []string     `json:"ports,omitempty"` // the published ports, without addresses
	Leases    []Lease      `json:"leases,omitempty"`
}

// Finding is a problem, with the IDs of the items that it is about.
type Finding struct {
	health.Finding
	Items []string `json:"items"`
}

const here = "here" // this host's item ID; the IDs of peers have the prefix "host "

const (
	// maxRemoteItems limits the networks and endpoints of other hosts. Each host gets the same share.
	maxRemoteItems = 10_000
	maxMarkedItems = 100 // the most items that one finding marks
)

// remote is a peer in the topology.
type remote struct {
	*Item
	room    int // how many more networks and endpoints of the peer may be drawn
	leftOut int
}

// pictureBuilder builds a Picture.
type pictureBuilder struct {
	Picture
	// index finds items by the IDs that findings use: network, endpoint and host IDs, addresses and subnets.
	index       map[string][]*Item
	names       *hoststatus.Holders              // the names of local containers
	remoteNames map[hoststatus.TenantAddr]string // the names of containers on other hosts
	overlays    map[uint32]status.Network        // this host's overlay networks, by VNI
	vnis        map[string]uint32                // their VNIs, by network ID
	containers  map[string]listing.Summary       // what Docker says of local containers, by endpoint ID
	links       map[string]string                // the interfaces of this host's networks, by network ID
	titles      map[string]string                // what the page calls those networks, by network ID
	leases      leaseIndex
	peers       map[string]*remote
}

// draw builds the topology from this host's status, the other hosts' advertisements and Docker's inventory.
func draw(name string, h hoststatus.Host, reports []cluster.Report, docker listing.Inventory) Picture {
	h = withNames(h, docker)
	p := pictureBuilder{index: map[string][]*Item{}, names: h.Holders(), peers: map[string]*remote{}}
	p.remoteNames = map[hoststatus.TenantAddr]string{}
	p.overlays = map[uint32]status.Network{}
	p.vnis = map[string]uint32{}
	p.links = map[string]string{}
	p.titles = hoststatus.NetworkTitles(h.Networks, docker.Networks)
	p.leases = indexLeases(h.Pools)
	p.containers = containersByEndpoint(docker)
	p.Version, p.Phase = h.Version, h.Phase
	p.Networks, p.Endpoints, p.Findings = []*Network{}, []*Endpoint{}, []Finding{}
	for _, pool := range h.Pools {
		for _, n := range pool.Names {
			if n.Held && n.Host != "" {
				p.remoteNames[hoststatus.TenantAddr{Tenant: pool.Tenant(), Addr: n.Address}] = n.Name
			}
		}
	}
	p.host(name, h)
	for _, n := range h.Networks {
		p.network(n, h)
	}
	for _, e := range h.Endpoints {
		p.endpoint(e)
	}
	for _, peer := range h.Cluster.Peers {
		p.peer(peer, 1+maxRemoteItems/len(h.Cluster.Peers))
	}
	for _, r := range reports {
		p.report(r.Advertisement)
	}
	for _, o := range p.peers {
		o.fact("networks and endpoints not shown", number(o.leftOut))
		p.LeftOut += o.leftOut
	}
	for _, f := range h.Findings() {
		p.finding(f)
	}
	p.markUnreachable()
	return p.Picture
}

func (p *pictureBuilder) host(name string, h hoststatus.Host) {
	i := &Item{ID: here, Name: text(name), State: OK}
	i.fact("weft", strings.TrimSpace(h.Version+" "+h.Instance))
	i.fact("phase", h.Phase)
	i.fact("forwards only for containers", strings.Join(h.Guard, ", "))
	i.fact("last checked", formatTime(h.Drift.Checked))
	if len(h.Drift.Repaired) > 0 {
		i.fact("repaired", formatTime(h.Drift.RepairedAt))
		for _, l := range h.RepairSummary() {
			i.fact("", l)
		}
	}
	p.Hosts = append(p.Hosts, i)
}

func (p *pictureBuilder) network(n status.Network, h hoststatus.Host) {
	v := &Network{ID: "network " + n.ID, State: OK, Host: here, Mode: n.Mode}
	var pools []string
	for _, s := range n.Subnets {
		pools = append(pools, s.Pool.String())
		v.fact("subnet", s.Pool.String())
		p.mention(&v.Item, hoststatus.PoolName(s.Pool.String(), n.Tenant()))
		v.fact("gateway", s.Gateway)
		v.Gateway = cmp.Or(v.Gateway, text(s.Gateway))
		for _, pool := range h.Pools {
			if pool.Pool == s.Pool.String() && pool.Tenant() == n.Tenant() {
				v.fact("addresses in use", fmt.Sprintf("%d of %s", max(pool.Used, pool.UsedByAll), pool.Size))
			}
		}
	}
	p.links[n.ID] = n.Link
	v.Name = text(p.titles[n.ID])
	v.Subnets = text(hoststatus.PoolName(strings.Join(pools, ", "), n.Tenant()))
	v.Egress = text(egressLabel(n, h.Endpoints))
	switch {
	case n.VNI != 0:
		n.Name = v.Name
		p.overlays[n.VNI] = n
		p.vnis[n.ID] = n.VNI
		v.Wire = wire(n.VNI)
		v.fact("VNI", fmt.Sprint(n.VNI))
		v.fact("underlay", fmt.Sprintf("%s, UDP port %d", n.Underlay, n.Port))
	case n.Mode == "macvlan" || n.Mode == "ipvlan":
		v.Wire = text("LAN at " + n.Link)
	}
	v.fact("interface", n.Link)
	v.fact("MTU", number(n.MTU))
	v.fact("traffic", v.Egress)
	if n.Internal {
		v.fact("internal", "yes")
	}
	for _, o := range slices.Sorted(maps.Keys(n.Options)) {
		v.fact(o, n.Options[o])
	}
	v.fact("created", formatTime(n.Created))
	v.fact("ID", terminal.Short(n.ID))
	p.Networks = append(p.Networks, v)
	p.mention(&v.Item, n.ID)
}

func (p *pictureBuilder) endpoint(e status.Endpoint) {
	v := &Endpoint{ID: e.ID, State: OK, Host: here, Network: "network " + e.Network, MAC: e.MAC.String(), Addresses: []netip.Addr{}}
	v.Name = text(e.Container)
	v.vni = p.vnis[e.Network]
	v.Leases = p.leases.of(e, p.links[e.Network])
	if e.State == "left" {
		v.State, v.Why = Stopped, []string{"the container stopped"}
	}
	for _, a := range e.Addrs {
		v.Name = cmp.Or(v.Name, text(p.names.Name(e, a.Addr())))
		p.mention(&v.Item, a.Addr().String())
		if slaac.IsPlaceholder(a.Addr()) {
			v.fact("placeholder", a.String())
			continue
		}
		v.Addresses = append(v.Addresses, a.Addr())
		v.fact("address", a.String())
	}
	v.fact("MAC address", v.MAC)
	v.addPorts(e.Ports, p.containers[e.ID].Ports)
	v.fact("interface", e.Link)
	for _, o := range e.Options() {
		name, value, _ := strings.Cut(o, "=")
		v.fact(name, value)
	}
	if e.Gateway {
		v.fact("default route", "through this network")
	}
	v.fact("MTU", number(e.MTU))
	for _, r := range e.Routes {
		to := r.To.String()
		if r.Via.IsValid() {
			to += " via " + r.Via.String()
		}
		v.fact("route", to)
	}
	for _, l := range e.LeftOut {
		v.fact("not taken from the DHCP or address server", l)
	}
	v.fact("created", formatTime(e.Created))
	v.fact("endpoint ID", terminal.Short(e.ID))
	v.fact("container ID", p.containers[e.ID].ID)
	p.Endpoints = append(p.Endpoints, v)
	p.mention(&v.Item, e.ID, v.MAC)
}

func (p *pictureBuilder) peer(peer cluster.Peer, room int) {
	i := &Item{ID: "host " + peer.ID, Name: cmp.Or(text(peer.Name), text(terminal.Short(peer.ID))), State: OK}
	if peer.VTEP.IsValid() {
		i.fact("address", peer.VTEP.String())
	}
	i.fact("unreachable since", formatTime(peer.Unreachable))
	if !peer.Indirect.IsZero() {
		i.mark(Unreachable, "none of its packets arrives; others, or TCP, show that it runs")
		i.fact("no packets since", formatTime(peer.Indirect))
	}
	i.fact("ID", peer.ID)
	p.peers[peer.ID] = &remote{Item: i, room: room}
	p.Hosts = append(p.Hosts, i)
	p.mention(i, peer.ID)
}

// report adds another host's advertisement. It ignores this host's own advertisement, because the status already covers
// that.
func (p *pictureBuilder) report(a cluster.Advertisement) {
	host := p.peers[a.Host]
	if host == nil || a.Gone {
		return
	}
	all := 1 + len(a.Endpoints)
	drawn := min(all, host.room)
	host.room -= drawn
	host.leftOut += all - drawn
	if drawn == 0 {
		return
	}
	var subnets []string
	for _, s := range a.Subnets {
		subnets = append(subnets, s.String())
	}
	local := p.overlays[a.VNI] // Hosts do not advertise the names of networks.
	n := &Network{
		ID: fmt.Sprintf("network %s %d", a.Host, a.VNI), Name: cmp.Or(text(local.Name), wire(a.VNI)), State: OK,
		Host: "host " + a.Host, Mode: "overlay", Wire: wire(a.VNI),
		Subnets: text(hoststatus.PoolName(strings.Join(subnets, ", "), local.Tenant())),
	}
	n.fact("subnet", n.Subnets)
	n.fact("VNI", fmt.Sprint(a.VNI))
	n.fact("underlay", fmt.Sprintf("%s, UDP port %d", a.VTEP, a.Port))
	n.fact("MTU", number(a.MTU))
	for _, r := range a.Ranges {
		n.fact("range", r.String())
	}
	p.Networks = append(p.Networks, n)
	for _, e := range a.Endpoints[:drawn-1] {
		v := &Endpoint{
			ID: fmt.Sprintf("%s %s", n.ID, e.MAC), State: OK, vni: a.VNI,
			Host: n.Host, Network: n.ID, MAC: e.MAC.String(), Addresses: append([]netip.Addr{}, e.Addrs...),
		}
		if len(e.Names) > 0 {
			v.Name = text(e.Names[0])
		}
		for _, addr := range e.Addrs {
			v.Name = cmp.Or(v.Name, text(p.remoteNames[hoststatus.TenantAddr{Tenant: local.Tenant(), Addr: addr}]))
			v.fact("address", addr.String())
			p.mention(&v.Item, addr.String())
		}
		v.fact("MAC address", v.MAC)
		p.mention(&v.Item, v.MAC)
		p.Endpoints = append(p.Endpoints, v)
	}
}

// states maps finding codes to states. All other codes mean Drifted.
var states = map[health.Code]State{
	health.HostUnreachable: Unreachable, health.EtcdUnavailable: Unreachable, health.EtcdFull: Unreachable,
	health.HostRefused: Conflict, health.HostIDDuplicate: Conflict, health.ClusterConflict: Conflict,
	health.PoliciesDiffer: Conflict,
}

// finding marks the items that a finding is about, or this host if the topology has none of them.
func (p *pictureBuilder) finding(f health.Finding) {
	f.Subject, f.ID, f.Detail, f.Do = text(f.Subject), text(f.ID), text(f.Detail), text(f.Do)
	f.Compose = "" // the page does not show Compose lines
	items := p.subjects(f)
	if len(items) == 0 {
		items = p.Hosts[:1]
	}
	state := cmp.Or(states[f.Code], Drifted)
	out := Finding{Finding: f}
	for _, i := range items {
		out.Items = append(out.Items, i.ID)
		if f.Severity != health.Note {
			i.mark(state, strings.TrimSuffix(f.Title+": "+f.Detail, ": "))
		}
	}
	p.Findings = append(p.Findings, out)
}

// subjects returns the items that a finding is about.
func (p *pictureBuilder) subjects(f health.Finding) (items []*Item) {
	_, aboutHost := p.peers[f.ID]
	for _, i := range p.index[f.ID] {
		if len(items) == maxMarkedItems {
			break
		}
		if aboutHost || f.VNI == 0 || f.VNI == i.vni {
			items = append(items, i)
		}
	}
	return items
}

// markUnreachable marks the networks and endpoints of unreachable hosts as unreachable.
func (p *pictureBuilder) markUnreachable() {
	unreachable := map[string]bool{}
	for _, h := range p.Hosts[1:] {
		unreachable[h.ID] = h.State == Unreachable
	}
	for _, n := range p.Networks {
		if unreachable[n.Host] {
			n.mark(Unreachable, "its host is unreachable")
		}
	}
	for _, e := range p.Endpoints {
		if unreachable[e.Host] {
			e.mark(Unreachable, "its host is unreachable")
		}
	}
}

// mention indexes an item under the IDs that findings may refer to. Calls for one item must be consecutive.
func (p *pictureBuilder) mention(i *Item, ids ...string) {
	for _, w := range ids {
		l := p.index[text(w)]
		w = text(w)
		if w != "" && (len(l) == 0 || l[len(l)-1] != i) {
			p.index[w] = append(l, i)
		}
	}
}

// mark records a reason, and sets the item's state to s if s is worse.
func (i *Item) mark(s State, why string) {
	if slices.Index(ranks, s) > slices.Index(ranks, i.State) {
		i.State = s
	}
	i.Why = append(i.Why, text(why))
}

// fact adds a label and a value, unless the value is empty.
func (i *Item) fact(label, value string) {
	if value != "" {
		i.Facts = append(i.Facts, [2]string{text(label), text(value)})
	}
}

func wire(vni uint32) string { return fmt.Sprintf("VXLAN %d", vni) }

// text makes an untrusted name or message safe to paste into a terminal.
func text(s string) string {
	return terminal.Printable(strings.Join(strings.Fields(s), " "))
}

func number(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}
