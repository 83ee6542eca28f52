package tunnelmon

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// Network sends packets through the host's tunnels.
type Network interface {
	// Heartbeat sends and receives heartbeats until ctx ends or an error occurs.
	Heartbeat(ctx context.Context, h datapath.Heartbeat) error
	// SendUnfragmented sends a message to one host. The packet is padded to size bytes and is never fragmented.
	SendUnfragmented(p datapath.TunnelPath, size int, payload []byte) error
	// LearnPath sets the path MTU, in bytes, so that the kernel notifies containers whose packets are too large.
	LearnPath(p datapath.TunnelPath, mtu int) error
}

// Config holds the dependencies and settings of a Monitor. All fields are required.
type Config struct {
	Self     string        // this host's ID
	Interval time.Duration // the time between two heartbeats
	Network  Network
	// Peers returns the other hosts of the cluster.
	Peers func() []cluster.Peer
	// Reach returns how control messages reach each host, by ID. The map may be nil.
	Reach func() map[string]cluster.Reach
	// Networks returns this host's overlay networks, by VNI.
	Networks func() map[uint32]record.Network
	// Device returns the name of a network's VXLAN device.
	Device func(record.Network) string
	// Underlay returns the underlay in use, or the zero value if there is none yet.
	Underlay func() datapath.Underlay
	Log      logrus.FieldLogger
	// LogLimit limits the log lines that other hosts can cause.
	LogLimit *cluster.LogLimiter
}

// Monitor tracks the heartbeats and the path MTU of the tunnels to other hosts. It is safe for concurrent use.
type Monitor struct {
	c Config

	mu    sync.Mutex // mu guards the fields below
	round int        // how often update was called
	hosts map[tunnelKey]*tunnelState
	links map[string]uint32 // the VNI of each VXLAN device that carries heartbeats
}

// New returns a Monitor that knows no tunnels until [Monitor.RunHeartbeats] runs.
func New(c Config) *Monitor {
	return &Monitor{c: c, hosts: map[tunnelKey]*tunnelState{}, links: map[string]uint32{}}
}

// tunnelKey identifies the tunnels to one host with one kind of encryption.
type tunnelKey struct {
	id         string
	encryption record.Encryption
}

// encryptions lists the kinds of tunnels.
var encryptions = []record.Encryption{"", record.EncryptWireGuard, record.EncryptIPsec}

// tunnelState is the state of the tunnels with one tunnelKey.
type tunnelState struct {
	cluster.Tunnel
	name     string
	vni      uint32 // the lowest VNI that both hosts have
	port     uint16 // the UDP port; 0 for IPsec
	vtep     netip.Addr
	began    time.Time
	heard    time.Time // when the host's last heartbeat arrived
	answered time.Time // when the host last acknowledged this host's heartbeats
	path     path
	echoed   chan struct{} // closed and replaced when a probe of [Monitor.Probe] is answered
}

// update refreshes the list of tunnels from the peers and this host's networks, and returns the VXLAN devices to send
// heartbeats on. It drops the state of a host that is unreachable or shares no network.
func (x *Monitor) update(peers []cluster.Peer, nets map[uint32]record.Network, now time.Time) (links []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.round++
	current := map[tunnelKey]bool{}
	for _, p := range peers {
		if !p.Unreachable.IsZero() || p.Unheard {
			continue
		}
		for _, vni := range slices.Sorted(slices.Values(p.Networks)) {
			n, ok := nets[vni]
			w := tunnelKey{p.ID, n.Options.Encrypted}
			if ok && current[w] {
				x.hosts[w].path.vnis = append(x.hosts[w].path.vnis, vni)
			}
			if !ok || current[w] {
				continue
			}
			current[w] = true
			t, port, to := x.hosts[w], n.Port, p.VTEP
			switch {
			case w.encryption == record.EncryptWireGuard && p.WireGuard != nil:
				port, to = p.WireGuard.Endpoint.Port(), p.WireGuard.Key.Addr()
			case w.encryption == record.EncryptIPsec && p.IPsec != nil:
				port, to = 0, p.IPsec.Key.Addr()
			}
			if t == nil || t.vtep != p.VTEP || t.port != port {
				t = &tunnelState{began: now, vtep: p.VTEP, port: port, echoed: make(chan struct{}), path: path{replies: make(chan int, maxReplies)}}
				x.hosts[w] = t
			}
			t.name, t.vni = p.Name, vni
			t.path.name, t.path.vnis, t.path.probes = p.Name, []uint32{vni}, 0
			t.path.TunnelPath = datapath.TunnelPath{From: n.Underlay, To: to, Port: n.Port, VNI: vni}
		}
	}
	maps.DeleteFunc(x.hosts, func(w tunnelKey, _ *tunnelState) bool { return !current[w] })
	clear(x.links)
	for _, t := range x.hosts {
		link := x.c.Device(nets[t.vni])
		if _, ok := x.links[link]; !ok {
			x.links[link] = t.vni
			links = append(links, link)
		}
	}
	slices.Sort(links)
	return links
}

// tunnelOf returns the state of the tunnel to host id if its heartbeats use the device link, and nil otherwise; x.mu is
// held.
func (x *Monitor) tunnelOf(link, id string) *tunnelState {
	for _, encryption := range encryptions {
		if t := x.hosts[tunnelKey{id, encryption}]; t != nil && t.vni == x.links[link] {
			return t
		}
	}
	return nil
}

// Counters returns the counters of all tunnels to a host, or nil if none is monitored.
func (x *Monitor) Counters(id string) (all *cluster.Tunnel) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, encryption := range encryptions {
		if t := x.hosts[tunnelKey{id, encryption}]; t != nil {
			if all == nil {
				all = &cluster.Tunnel{}
			}
			all.Sent, all.Received, all.Answered = all.Sent+t.Sent, all.Received+t.Received, all.Answered+t.Answered
			if t.path.belowLinkMTU() && (all.MTU == 0 || t.path.size < all.MTU) {
				all.MTU = t.path.size
			}
		}
	}
	return all
}
