package overlay

import (
	"context"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/overlay/ways"
)

// A reachable host may still have the tunnels' port blocked by a firewall. So hosts send heartbeats through the
// tunnels, which list the hosts whose heartbeats they receive. One tunnel of each kind of encryption to each host is
// enough: the rest take the same path.

const (
	// beatTime is the heartbeat interval.
	beatTime = ways.Beat
	// beatLimit is how many heartbeats may be missed before a warning.
	beatLimit = 3
	// beatVersion is the first byte of a heartbeat.
	beatVersion = 1
	// maxBeatHosts is how many hosts one heartbeat lists. If there are more, they take turns.
	maxBeatHosts = 256
)

// tunnels tracks the heartbeats and the path MTU of the tunnels to other hosts. Its methods may be called
// concurrently; it calls nothing with mu held.
type tunnels struct {
	self  string // this host's ID
	every time.Duration
	reach func() map[string]cluster.Reach // by ID

	mu    sync.Mutex
	round int // how often update was called
	hosts map[tunnelKey]*tunnelState
	links map[string]uint32 // the VNI of each VXLAN device that carries heartbeats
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
	vni      uint32 // the lowest that both have
	port     uint16 // UDP; 0 for IPsec
	vtep     netip.Addr
	began    time.Time
	heard    time.Time // the last of its heartbeats
	answered time.Time // the last one that acknowledged ours
	path     path
}

func newTunnels(self string, every time.Duration) *tunnels {
	return &tunnels{self: self, every: every, reach: func() map[string]cluster.Reach { return nil }, hosts: map[tunnelKey]*tunnelState{}, links: map[string]uint32{}}
}

// update refreshes the list of tunnels from the peers and this host's networks, and returns the VXLAN devices to send
// heartbeats on. It drops the state of a host that is unreachable or shares no network.
func (x *tunnels) update(peers []cluster.Peer, nets map[uint32]record.Network, now time.Time) (links []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.round++
	there := map[tunnelKey]bool{}
	for _, p := range peers {
		if !p.Unreachable.IsZero() || p.Unheard {
			continue
		}
		for _, vni := range slices.Sorted(slices.Values(p.Networks)) {
			n, ok := nets[vni]
			w := tunnelKey{p.ID, n.Options.Encrypted}
			if ok && there[w] {
				x.hosts[w].path.vnis = append(x.hosts[w].path.vnis, vni)
			}
			if !ok || there[w] {
				continue
			}
			there[w] = true
			t, port, to := x.hosts[w], n.Port, p.VTEP
			switch {
			case w.encryption == record.EncryptWireGuard && p.Cipher != nil:
				port, to = p.Cipher.Endpoint.Port(), p.Cipher.Key.Addr()
			case w.encryption == record.EncryptIPsec && p.IPsec != nil:
				port, to = 0, p.IPsec.Key.Addr()
			}
			if t == nil || t.vtep != p.VTEP || t.port != port {
				t = &tunnelState{began: now, vtep: p.VTEP, port: port, path: path{answers: make(chan int, maxAnswers)}}
				x.hosts[w] = t
			}
			t.name, t.vni = p.Name, vni
			t.path.name, t.path.vnis, t.path.asked = p.Name, []uint32{vni}, 0
			t.path.TunnelPath = datapath.TunnelPath{From: n.Underlay, To: to, Port: n.Port, VNI: vni}
		}
	}
	maps.DeleteFunc(x.hosts, func(w tunnelKey, _ *tunnelState) bool { return !there[w] })
	clear(x.links)
	var b Backend
	for _, t := range x.hosts {
		link := b.Network(nets[t.vni]).VXLANs[0].Name
		if _, ok := x.links[link]; !ok {
			x.links[link] = t.vni
			links = append(links, link)
		}
	}
	slices.Sort(links)
	return links
}

// heartbeat returns the heartbeat to send on a VXLAN device, or nil if no host needs one there.
func (x *tunnels) heartbeat(link string) []byte {
	x.mu.Lock()
	defer x.mu.Unlock()
	vni, now := x.links[link], time.Now()
	var hear []uint32
	any := false
	for w, t := range x.hosts {
		if t.vni != vni {
			continue
		}
		any = true
		t.Sent++
		if now.Sub(t.heard) <= beatLimit*x.every {
			hear = append(hear, beatID(w.id))
		}
	}
	if !any {
		return nil
	}
	slices.Sort(hear)
	if n := len(hear); n > maxBeatHosts {
		first := x.round * maxBeatHosts % n
		hear = slices.Concat(hear[first:], hear[:first])[:maxBeatHosts]
	}
	b := append([]byte{beatVersion, byte(len(x.self))}, x.self...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(hear)))
	for _, h := range hear {
		b = binary.BigEndian.AppendUint32(b, h)
	}
	return b
}

// handleHeartbeat handles a received heartbeat.
func (x *tunnels) handleHeartbeat(link string, payload []byte) {
	if len(payload) < 2 || payload[0] != beatVersion {
		return
	}
	list := 2 + int(payload[1])
	if len(payload) < list+2 {
		return
	}
	end := list + 2 + 4*int(binary.BigEndian.Uint16(payload[list:]))
	if len(payload) < end {
		return
	}
	ours := false
	for h := range slices.Chunk(payload[list+2:end], 4) {
		ours = ours || binary.BigEndian.Uint32(h) == beatID(x.self)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.from(link, string(payload[2:list]))
	if t == nil {
		return
	}
	t.Received++
	t.heard = time.Now()
	if ours {
		t.Answered++
		t.answered = t.heard
	}
}

// from returns the state of the host with that ID if its heartbeats use that device, else nil; x.mu is held.
func (x *tunnels) from(link, id string) *tunnelState {
	for _, encryption := range encryptions {
		if t := x.hosts[tunnelKey{id, encryption}]; t != nil && t.vni == x.links[link] {
			return t
		}
	}
	return nil
}

// beatID returns a 32-bit hash of a host's ID.
func beatID(id string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id)) // documented never to fail
	return h.Sum32()
}

// of returns the counters of all tunnels to a host, or nil if none is monitored.
func (x *tunnels) of(id string) (all *cluster.Tunnel) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, encryption := range encryptions {
		if t := x.hosts[tunnelKey{id, encryption}]; t != nil {
			if all == nil {
				all = &cluster.Tunnel{}
			}
			all.Sent, all.Received, all.Answered = all.Sent+t.Sent, all.Received+t.Received, all.Answered+t.Answered
			if t.path.narrow() && (all.MTU == 0 || t.path.size < all.MTU) {
				all.MTU = t.path.size
			}
		}
	}
	return all
}

// watchTunnels sends and receives heartbeats until ctx ends.
func (c *Cluster) watchTunnels(ctx context.Context) error {
	logged := map[string]bool{}
	beat := datapath.Heartbeat{
		Every: c.tunnels.every, Say: c.tunnels.heartbeat,
		Hear: func(link string, payload []byte) {
			c.tunnels.handleHeartbeat(link, payload)
			if to, answer := c.tunnels.handleProbe(link, payload); answer != nil {
				_ = c.c.Network.SendUnfragmented(to, 0, answer) // the other host asks again
			}
		},
		Tunnels: func() []string {
			c.logTunnelTroubles(logged)
			nets := map[uint32]record.Network{}
			c.mu.Lock()
			for vni, n := range c.networks {
				nets[vni] = n.rec
			}
			c.mu.Unlock()
			return c.tunnels.update(c.table.Peers(), nets, time.Now())
		},
	}
	for warned := false; ; warned = true {
		err := c.c.Network.Heartbeat(ctx, beat)
		if err != nil && ctx.Err() == nil && !warned {
			c.c.Log.WithError(err).Warn("overlay networks: probe the tunnels")
		}
		if !loops.Sleep(ctx, c.tunnels.every) {
			return nil
		}
	}
}
