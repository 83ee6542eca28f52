package driver

// Linux deletes the sub-interfaces of a parent with it, and the host gets no notification for those in containers. So
// each endpoint records its parent's interface index, which a renamed link keeps and a recreated one does not. Only
// the status uses it: the endpoint keeps its address and ports until the engine restarts the container.
//
// Upstream: Linux 6.1.195, 7.2.13: drivers/net/macvlan.c, macvlan_device_event.

// parentDeleted replaces the index of a parent that is gone.
const parentDeleted = -1

// linkIndexer looks up interface indexes.
type linkIndexer interface {
	LinkIndex(name string) (int, error)
	HasLinkIndex(index int) (bool, error)
}

// parentIndexLocked returns the interface index of a network's parent, or 0.
// The caller holds n.mu.
func (d *Driver) parentIndexLocked(n *network) int {
	if !n.traits.Parent {
		return 0
	}
	index, _ := d.kernel.LinkIndex(n.rec.Parent()) // The network's status reports a missing parent.
	return index
}

// noteParentOfLoadedLocked sets the parent's index for the endpoints that joined before this process started.
// findLostLinks covers a parent that was recreated in between.
// The caller holds n.mu.
func (d *Driver) noteParentOfLoadedLocked(n *network) {
	index := d.parentIndexLocked(n)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range n.endpoints {
		if e.parentIndex == 0 && e.unconfirmedLocked() {
			e.parentIndex = index
		}
	}
}

// markDeletedParents marks the endpoints whose parent is gone, with one query for each parent. No lock is held.
func (d *Driver) markDeletedParents() {
	for index, endpoints := range d.endpointsByParent() {
		if present, err := d.kernel.HasLinkIndex(index); present || err != nil {
			continue
		}
		d.mu.Lock()
		for _, e := range endpoints {
			if e.parentIndex == index { // It may have joined again meanwhile.
				e.parentIndex = parentDeleted
			}
		}
		d.mu.Unlock()
	}
}

// endpointsByParent groups the endpoints by their parent's interface index.
func (d *Driver) endpointsByParent() map[int][]*endpoint {
	d.mu.Lock()
	defer d.mu.Unlock()
	groups := map[int][]*endpoint{}
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if e.parentIndex > 0 {
				groups[e.parentIndex] = append(groups[e.parentIndex], e)
			}
		}
	}
	return groups
}
