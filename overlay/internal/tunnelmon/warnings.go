package tunnelmon

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// NATReason and NATRemedy describe a network without WireGuard between hosts that NAT separates. Only WireGuard passes
// NAT, because it replies to the source of a packet. VXLAN and IPsec send to the address that the other host
// advertises.
const (
	NATReason = "a router between the two hosts translates addresses (NAT), which only networks with encrypted=true pass"
	NATRemedy = "create the network with -o encrypted=true on all hosts"
)

// Warnings returns a warning for each tunnel on which heartbeats are missing in either direction.
func (x *Monitor) Warnings(now time.Time) (list []cluster.Warning) {
	reach := x.c.Reach()
	x.mu.Lock()
	defer x.mu.Unlock()
	const per = maxAckedHosts
	limit, turns := maxMissed*x.c.Interval, max(1, (len(x.hosts)+per-1)/per)
	for w, t := range x.hosts {
		heard, answered := latestOf(t.began, t.heard), latestOf(t.began, t.answered)
		noneReceived, noneAcked := now.Sub(heard) > limit, now.Sub(answered) > limit*time.Duration(turns)
		if !noneReceived && !noneAcked {
			continue
		}
		what, since := "our packets do not arrive there", answered
		if noneReceived {
			what, since = "its packets do not arrive here", heard
		}
		why := fmt.Sprintf("containers' traffic: %s (sent %d, received %d, answered %d)", what, t.Sent, t.Received, t.Answered)
		why, remedy := t.diagnose(why, w.encryption, reach[w.id])
		tunnel := cmp.Or(string(w.encryption), "none")
		list = append(list, cluster.Warning{Peer: t.name, ID: w.id, Since: since.UTC(), Reason: why, Remedy: remedy, Tunnel: tunnel})
	}
	slices.SortFunc(list, func(a, b cluster.Warning) int { return cmp.Compare(a.Peer, b.Peer) })
	return list
}

// diagnose returns the reason and the remedy for a tunnel that passes nothing. symptom is the reason unless NAT is.
func (t *tunnelState) diagnose(symptom string, encryption record.Encryption, reach cluster.Reach) (reason, remedy string) {
	if encryption != record.EncryptWireGuard && reach.NAT != nil {
		return fmt.Sprintf("VNI %d: %s", t.vni, NATReason), NATRemedy
	}
	open := fmt.Sprintf("UDP port %d", t.port)
	if encryption == record.EncryptIPsec {
		open = "IP protocol 50 (ESP)"
	}
	return symptom, fmt.Sprintf("open %s on both hosts, there at %s", open, t.vtep)
}

func latestOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// logNewWarnings logs the new tunnel warnings. logged is the set of hosts that were logged before; the function
// updates it.
func (x *Monitor) logNewWarnings(logged map[string]bool) {
	now := map[string]bool{}
	for _, t := range x.Warnings(time.Now()) {
		now[t.Peer] = true
		if !logged[t.Peer] && x.c.LogLimit.Allows(x.c.Log) {
			x.c.Log.Warnf("host %s: %s", t.Peer, t.Reason)
		}
	}
	clear(logged)
	maps.Copy(logged, now)
}
