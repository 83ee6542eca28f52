package divided

import "net/netip"

// A host that removes a network hands its blocks over, with the addresses that it keeps for names. It lists these in
// every message, so that the other hosts assign them last. It cannot keep them as blocks: an address of --ip could then
// not move to another host while this one is off.

// maxKept limits that list, so that it fits into a message beside the largest map.
const maxKept = 256

// keptHere returns the addresses that this host keeps for the names of a removed network.
func (l *Ledger) keptHere() []netip.Addr {
	if l.in.Kept == nil {
		return nil
	}
	list := l.in.Kept(l.key)
	return list[:min(len(list), maxKept)]
}

// noteKept replaces the list of another host. It is not stored, because hosts compare their ledgers after each start.
func (l *Ledger) noteKept(host string, list []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(list) == 0 || len(list) > maxKept {
		delete(l.keptBy, host)
		return
	}
	l.keptBy[host] = list
}

// KeptElsewhere returns the addresses that other hosts keep for the names of a removed network.
func (l *Ledger) KeptElsewhere() map[netip.Addr]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := map[netip.Addr]bool{}
	for _, list := range l.keptBy {
		for _, a := range list {
			kept[a] = true
		}
	}
	return kept
}
