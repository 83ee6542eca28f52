package overlay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// Only WireGuard passes NAT, because it replies to the source of a packet. VXLAN and IPsec send to the address that
// the other host advertises.
const (
	plainNAT       = "a router between the two hosts translates addresses (NAT), which only networks with encrypted=true pass"
	plainNATRemedy = "create the network with -o encrypted=true on all hosts"
)

// troubles returns a warning for each tunnel on which heartbeats are missing in either direction.
func (x *tunnels) troubles(now time.Time) (list []cluster.Trouble) {
	reach := x.reach()
	x.mu.Lock()
	defer x.mu.Unlock()
	const per = maxBeatHosts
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
		if w.encryption == record.EncryptIPsec {
			open = "IP protocol 50 (ESP)"
		}
		remedy := fmt.Sprintf("open %s on both hosts, there at %s", open, t.vtep)
		if w.encryption != record.EncryptWireGuard && reach[w.id].NAT != nil {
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

// logTunnelTroubles logs the tunnel warnings that are new. logged holds the hosts that were logged before, and is
// updated.
func (c *Cluster) logTunnelTroubles(logged map[string]bool) {
	now := map[string]bool{}
	for _, t := range c.tunnels.troubles(time.Now()) {
		now[t.Peer] = true
		if !logged[t.Peer] && c.logLimit.Allows(c.c.Log) {
			c.c.Log.Warnf("host %s: %s", t.Peer, t.Reason)
		}
	}
	clear(logged)
	maps.Copy(logged, now)
}
