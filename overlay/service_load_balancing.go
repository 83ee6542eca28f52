package overlay

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// serviceEntries returns the load-balancing entries for a network's service addresses. The engine creates a load
// balancer only for its own driver overlay.
//
// Upstream: Docker 20.10.24, 29.6.0: daemon/network.go, createNetwork.
func (c *Cluster) serviceEntries(n record.Network, v cluster.View) (list []datapath.ServiceEntry) {
	tunnel := c.backend.Network(n).VXLANs[0].Name
	macs := map[netip.Addr]datapath.MAC{}
	for _, s := range slices.SortedFunc(maps.Keys(v.Services), netip.Addr.Compare) {
		tasks := slices.DeleteFunc(slices.Clone(v.Services[s]), func(a netip.Addr) bool { return v.MACs[a] == datapath.ServiceMAC })
		if len(tasks) == 0 || isGateway(n, s) {
			continue
		}
		macs[s] = datapath.ServiceMAC
		for slot, task := range assignSlots(tasks) {
			list = append(list, datapath.ServiceEntry{Tunnel: tunnel, Addr: s, Slot: uint32(slot), Task: task})
		}
		if slices.ContainsFunc(tasks, func(a netip.Addr) bool { return v.Served[a] }) {
			task := slices.MaxFunc(tasks, func(a, b netip.Addr) int {
				return cmp.Compare(rendezvousScore(a, datapath.AffineSlot), rendezvousScore(b, datapath.AffineSlot))
			})
			list = append(list, datapath.ServiceEntry{Tunnel: tunnel, Addr: s, Slot: datapath.AffineSlot, Task: task})
		}
	}
	for a := range v.Served { // Served includes tasks that get no new connections, so that existing connections continue
		if m := v.MACs[a]; len(macs) > 0 && m != datapath.ServiceMAC {
			macs[a] = m
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(macs), netip.Addr.Compare) {
		list = append(list, datapath.ServiceEntry{Tunnel: tunnel, Addr: a, MAC: macs[a]})
	}
	return list
}

func isGateway(n record.Network, a netip.Addr) bool {
	return slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return s.Gateway.Addr() == a })
}

// maxTasks limits the work that other hosts' advertisements can cause on this host. It exceeds the number of slots.
const maxTasks = 512

// assignSlots returns the task of each slot. All tasks get the same number of slots, give or take one: a task without
// a slot would get no connections. Slots go to the highest bid (rendezvous hashing), so few change when a task comes
// or goes.
func assignSlots(tasks []netip.Addr) (slots [datapath.ServiceSlots]netip.Addr) {
	tasks = tasks[:min(len(tasks), maxTasks)]
	type offer struct {
		task            netip.Addr
		slot            int
		rendezvousScore uint64
	}
	var all []offer
	for _, a := range tasks {
		for slot := range slots {
			all = append(all, offer{a, slot, rendezvousScore(a, uint32(slot))})
		}
	}
	slices.SortFunc(all, func(a, b offer) int { return cmp.Compare(b.rendezvousScore, a.rendezvousScore) })
	least, more := len(slots)/len(tasks), len(slots)%len(tasks) // each task gets the base number of slots (least), and some tasks (more) get one extra
	has := map[netip.Addr]int{}
	for _, o := range all {
		if slots[o.slot].IsValid() || has[o.task] > least || has[o.task] == least && more == 0 {
			continue
		}
		if has[o.task] == least {
			more--
		}
		has[o.task]++
		slots[o.slot] = o.task
	}
	return slots
}

// rendezvousScore returns a task's rendezvous hash for a slot. The hash is the same on every host and after each
// restart.
func rendezvousScore(task netip.Addr, slot uint32) uint64 {
	h := sha256.Sum256(binary.BigEndian.AppendUint32(task.AsSlice(), slot))
	return binary.BigEndian.Uint64(h[:])
}
