package tunnelmon

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// If there are more hosts than fit into a heartbeat, they are acknowledged in rotation, and no host causes a warning
// before its turn.
func TestHeartbeatsAcknowledgeManyHostsInRotation(t *testing.T) {
	rec := testNetwork(42)
	rec.Port = 4793
	nets := map[uint32]record.Network{42: rec}
	var all []cluster.Peer
	for n := range 2*maxAckedHosts + 50 {
		all = append(all, cluster.Peer{ID: fmt.Sprint("h", n), Name: fmt.Sprint("h", n), VTEP: vtep(1), Networks: []uint32{42}})
	}
	x, now := newMonitor("a", time.Minute), time.Now()
	var named []string
	for range 3 {
		links := x.update(all, nets, now)
		for _, p := range all {
			x.hosts[tunnelKey{id: p.ID}].heard = now
		}
		payload := x.heartbeat(links[0])
		if len(payload) > 1200 {
			t.Errorf("a heartbeat of %d bytes", len(payload))
		}
		for _, p := range all {
			y := newMonitor(p.ID, time.Minute)
			y.update([]cluster.Peer{{ID: "a", Name: "a", VTEP: vtep(0), Networks: []uint32{42}}}, nets, now)
			y.handleHeartbeat(links[0], payload)
			if y.Counters("a").Answered > 0 {
				named = append(named, p.ID)
			}
		}
	}
	slices.Sort(named)
	named = slices.Compact(named)
	if len(named) != len(all) {
		t.Errorf("%d of %d hosts are named in three heartbeats", len(named), len(all))
	}
	for after, want := range map[time.Duration]int{maxMissed*time.Minute + time.Second: 0, 3*maxMissed*time.Minute + time.Second: len(all)} {
		for _, h := range x.hosts {
			h.heard = now.Add(after)
		}
		if list := x.Warnings(now.Add(after)); len(list) != want {
			t.Errorf("after %s %d hosts are told of, want %d", after, len(list), want)
		}
	}
}

// Only the VXLAN devices that carry heartbeats are monitored, because there is room for only a few hundred devices.
func TestHeartbeatsUseOneDeviceForManyNetworks(t *testing.T) {
	nets, peer := map[uint32]record.Network{}, cluster.Peer{ID: "b", Name: "b", VTEP: vtep(1)}
	for vni := uint32(1); vni <= 300; vni++ {
		rec := testNetwork(vni)
		rec.Port = 4793
		nets[vni] = rec
		if vni > 7 {
			peer.Networks = append(peer.Networks, vni)
		}
	}
	x := newMonitor("a", time.Second)
	links := x.update([]cluster.Peer{peer}, nets, time.Now())
	if len(links) != 1 || x.heartbeat(links[0]) == nil {
		t.Errorf("%d tunnels, want one that something is said through", len(links))
	}
}

// Heartbeats that a host missed while it was unreachable cause no warning, and heartbeats of unknown hosts are ignored.
func TestHeartbeatsIgnoreUnreachableAndUnknownHosts(t *testing.T) {
	t.Parallel()
	rec := testNetwork(42)
	rec.Port = 4793
	nets := map[uint32]record.Network{42: rec}
	x, now := newMonitor("a", time.Second), time.Now()
	peer := cluster.Peer{ID: "b", Name: "b", VTEP: vtep(1), Networks: []uint32{42}}
	links := x.update([]cluster.Peer{peer}, nets, now)
	if len(links) != 1 || x.heartbeat(links[0]) == nil {
		t.Fatalf("links %v", links)
	}
	if list := x.Warnings(now.Add(time.Minute)); len(list) != 1 {
		t.Errorf("warnings %+v, want one", list)
	}
	unreachable := peer
	unreachable.Unreachable = now
	x.update([]cluster.Peer{unreachable}, nets, now)
	if list := x.Warnings(now.Add(time.Minute)); len(list) != 0 || x.Counters("b") != nil || x.heartbeat(links[0]) != nil {
		t.Errorf("an unreachable host has warnings %+v", list)
	}
	x.update([]cluster.Peer{peer}, nets, now.Add(time.Minute))
	if list := x.Warnings(now.Add(time.Minute)); len(list) != 0 {
		t.Errorf("a host that is back has warnings %+v", list)
	}
	other := newMonitor("c", time.Second)
	other.update([]cluster.Peer{{ID: "a", Name: "a", VTEP: vtep(0), Networks: []uint32{42}}}, nets, now)
	payload := other.heartbeat(links[0])
	x.handleHeartbeat(links[0], payload)
	for n := range payload { // truncated heartbeats are ignored too
		x.handleHeartbeat(links[0], payload[:n])
	}
	if n := x.Counters("b"); n == nil || n.Received != 0 || x.Counters("c") != nil {
		t.Errorf("a stranger was heard: %+v", n)
	}
}

// Working unencrypted tunnels do not hide that the encrypted tunnels fail.
func TestEncryptedTunnelIsMonitoredSeparately(t *testing.T) {
	plain, encrypted := testNetwork(1), testNetwork(2)
	plain.Port, encrypted.Port, encrypted.Options.Encrypted = 4793, datapath.EncryptedPort, record.EncryptWireGuard
	nets, now := map[uint32]record.Network{1: plain, 2: encrypted}, time.Now()
	x, other := newMonitor("a", time.Second), newMonitor("b", time.Second)
	peer := func(id string) []cluster.Peer {
		return []cluster.Peer{{
			ID: id, Name: id, VTEP: vtep(1), Networks: []uint32{1, 2}, WireGuard: &datapath.PeerState{Endpoint: netip.AddrPortFrom(vtep(1), 7957)},
		}}
	}
	links := x.update(peer("b"), nets, now)
	if len(links) != 2 {
		t.Fatalf("heartbeats through %v", links)
	}
	other.update(peer("a"), nets, now)
	x.heartbeat(links[0])
	other.handleHeartbeat(links[0], x.heartbeat(links[0]))
	x.handleHeartbeat(links[0], other.heartbeat(links[0]))
	x.hosts[tunnelKey{"b", ""}].heard, x.hosts[tunnelKey{"b", ""}].answered = now.Add(time.Minute), now.Add(time.Minute)
	if list := x.Warnings(now.Add(time.Minute)); len(list) != 1 || !strings.Contains(list[0].Remedy, "UDP port 7957") {
		t.Errorf("warnings %+v", list)
	}
}
