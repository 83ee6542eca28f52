package overlay

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay/ways"
)

// That a host is heard says nothing about the tunnels' port, which a firewall may
// close. So hosts say something through the tunnels too, and which others they hear
// there. Through one tunnel of each kind to each host: the others take the same way.

const (
	// beatTime is between two heartbeats.
	beatTime = ways.Beat
	// beatLimit is for how many of them none may arrive until that is told.
	beatLimit = 3
	// beatVersion is the first byte of a heartbeat.
	beatVersion = 1
	// mostBeatHosts is how many hosts are named in one heartbeat. With more, by turns.
	mostBeatHosts = 256
)

// tunnels knows what gets through. Its methods may be called concurrently; it calls
// nothing with mu held.
type tunnels struct {
	self  string // this host's ID
	every time.Duration
	reach func() map[string]cluster.Reach // by ID

	mu    sync.Mutex
	round int // how often look was called
	hosts map[way]*tunnelled
	links map[string]uint32 // VNIs that something is said through, by tunnel
}

// way is one to another host: by tunnels that are encrypted in one way, or not.
type way struct {
	id     string
	sealed record.Encryption
}

// ciphers has the kinds of tunnels.
var ciphers = []record.Encryption{"", record.EncryptWireGuard, record.EncryptIPsec}

// tunnelled is a way to another host.
type tunnelled struct {
	cluster.Tunnel
	name     string
	vni      uint32 // the lowest that both have
	port     uint16 // UDP; 0 for IPsec
	vtep     netip.Addr
	began    time.Time
	heard    time.Time // the last of its heartbeats
	answered time.Time // the last one that says that ours arrive
	path     path
}

func newTunnels(self string, every time.Duration) *tunnels {
	return &tunnels{self: self, every: every, reach: func() map[string]cluster.Reach { return nil }, hosts: map[way]*tunnelled{}, links: map[string]uint32{}}
}

// look takes in which hosts there are and what this one has, and returns the tunnels
// that something is said through. A host that is unreachable, or has no network in common,
// is begun anew when it is back.
func (x *tunnels) look(peers []cluster.Peer, nets map[uint32]record.Network, now time.Time) (links []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.round++
	there := map[way]bool{}
	for _, p := range peers {
		if !p.Unreachable.IsZero() || p.Unheard {
			continue
		}
		for _, vni := range slices.Sorted(slices.Values(p.Networks)) {
			n, ok := nets[vni]
			w := way{p.ID, n.Options.Encrypted}
			if ok && there[w] {
				x.hosts[w].path.vnis = append(x.hosts[w].path.vnis, vni)
			}
			if !ok || there[w] {
				continue
			}
			there[w] = true
			t, port, to := x.hosts[w], n.Port, p.VTEP
			switch {
			case w.sealed == record.EncryptWireGuard && p.Cipher != nil:
				port, to = p.Cipher.Endpoint.Port(), p.Cipher.Key.Addr()
			case w.sealed == record.EncryptIPsec && p.IPsec != nil:
				port, to = 0, p.IPsec.Key.Addr()
			}
			if t == nil || t.vtep != p.VTEP || t.port != port {
				t = &tunnelled{began: now, vtep: p.VTEP, port: port, path: path{answers: make(chan int, mostAnswers)}}
				x.hosts[w] = t
			}
			t.name, t.vni = p.Name, vni
			t.path.name, t.path.vnis, t.path.asked = p.Name, []uint32{vni}, 0
			t.path.TunnelPath = datapath.TunnelPath{From: n.Underlay, To: to, Port: n.Port, VNI: vni}
		}
	}
	maps.DeleteFunc(x.hosts, func(w way, _ *tunnelled) bool { return !there[w] })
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

// say is a heartbeat for a tunnel, or nil if all hosts are spoken to by others.
func (x *tunnels) say(link string) []byte {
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
	if n := len(hear); n > mostBeatHosts {
		first := x.round * mostBeatHosts % n
		hear = slices.Concat(hear[first:], hear[:first])[:mostBeatHosts]
	}
	b := append([]byte{beatVersion, byte(len(x.self))}, x.self...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(hear)))
	for _, h := range hear {
		b = binary.BigEndian.AppendUint32(b, h)
	}
	return b
}

// hear takes in a heartbeat.
func (x *tunnels) hear(link string, said []byte) {
	if len(said) < 2 || said[0] != beatVersion {
		return
	}
	list := 2 + int(said[1])
	if len(said) < list+2 {
		return
	}
	end := list + 2 + 4*int(binary.BigEndian.Uint16(said[list:]))
	if len(said) < end {
		return
	}
	ours := false
	for h := range slices.Chunk(said[list+2:end], 4) {
		ours = ours || binary.BigEndian.Uint32(h) == beatID(x.self)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	t := x.from(link, string(said[2:list]))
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

// from returns the host with that ID if it speaks through that tunnel, else nil; x.mu is held.
func (x *tunnels) from(link, id string) *tunnelled {
	for _, sealed := range ciphers {
		if t := x.hosts[way{id, sealed}]; t != nil && t.vni == x.links[link] {
			return t
		}
	}
	return nil
}

// beatID is a host's ID, shorter.
func beatID(id string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(id)) // documented never to fail
	return h.Sum32()
}

// of is what gets through to a host, by tunnels of both kinds, if that is looked at.
func (x *tunnels) of(id string) (all *cluster.Tunnel) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, sealed := range ciphers {
		if t := x.hosts[way{id, sealed}]; t != nil {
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

// troubles are the hosts that nothing gets through to, or from.
func (x *tunnels) troubles(now time.Time) (list []cluster.Trouble) {
	reach := x.reach()
	x.mu.Lock()
	defer x.mu.Unlock()
	const per = mostBeatHosts
	limit, turns := beatLimit*x.every, max(1, (len(x.hosts)+per-1)/per)
	for w, t := range x.hosts {
		heard, answered := latestOf(t.began, t.heard), latestOf(t.began, t.answered)
		deaf, mute := now.Sub(heard) > limit, now.Sub(answered) > limit*time.Duration(turns)
		if !deaf && !mute {
			continue
		}
		what, since := "our packets do not arrive there", answered
		if deaf {
			what, since = "its packets do not arrive here", heard
		}
		why := fmt.Sprintf("containers' traffic: %s (sent %d, received %d, answered %d)", what, t.Sent, t.Received, t.Answered)
		if t.Received == 0 {
			why += "; if weft there is an older release, it sends none"
		}
		open := fmt.Sprintf("UDP port %d", t.port)
		if w.sealed == record.EncryptIPsec {
			open = "IP protocol 50 (ESP)"
		}
		remedy := fmt.Sprintf("open %s on both hosts, there at %s", open, t.vtep)
		if w.sealed != record.EncryptWireGuard && reach[w.id].NAT != nil {
			why, remedy = fmt.Sprintf("VNI %d: %s", t.vni, plainNAT), plainNATRemedy
		}
		list = append(list, cluster.Trouble{Peer: t.name, ID: w.id, Since: since.UTC(), Reason: why, Remedy: remedy})
	}
	slices.SortFunc(list, func(a, b cluster.Trouble) int { return cmp.Compare(a.Peer, b.Peer) })
	return list
}

func latestOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// watchTunnels says and hears heartbeats until ctx ends.
func (c *Cluster) watchTunnels(ctx context.Context) error {
	told := map[string]bool{}
	beat := datapath.Heartbeat{
		Every: c.tunnels.every, Say: c.tunnels.say,
		Hear: func(link string, said []byte) {
			c.tunnels.hear(link, said)
			if to, answer := c.tunnels.hearProbe(link, said); answer != nil {
				_ = c.c.Network.SendWhole(to, 0, answer) // the other host asks again
			}
		},
		Tunnels: func() []string {
			c.tellTunnels(told)
			nets := map[uint32]record.Network{}
			c.mu.Lock()
			for vni, n := range c.networks {
				nets[vni] = n.rec
			}
			c.mu.Unlock()
			return c.tunnels.look(c.table.Peers(), nets, time.Now())
		},
	}
	for said := false; ; said = true {
		err := c.c.Network.Heartbeat(ctx, beat)
		if err != nil && ctx.Err() == nil && !said {
			c.c.Log.WithError(err).Warn("overlay networks: probe the tunnels")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(c.tunnels.every):
		}
	}
}

// tellTunnels logs what has begun.
func (c *Cluster) tellTunnels(told map[string]bool) {
	now := map[string]bool{}
	for _, t := range c.tunnels.troubles(time.Now()) {
		now[t.Peer] = true
		if !told[t.Peer] && c.chatter.Allows(c.c.Log) {
			c.c.Log.Warnf("host %s: %s", t.Peer, t.Reason)
		}
	}
	clear(told)
	maps.Copy(told, now)
}
