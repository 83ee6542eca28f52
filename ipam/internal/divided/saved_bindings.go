package divided

import "net/netip"

// A host that removes a network hands its blocks over, with the addresses that it keeps for names. It lists these in
// every message, so that the other hosts assign them last. It cannot keep them as blocks: an address of --ip could then
// not move to another host while this one is off.

// maxSavedBindings limits that list, so that it fits into a message beside the largest map.
const maxSavedBindings = 256

// savedHere returns the addresses of the saved bindings of this host.
func (l *Ledger) savedHere() []netip.Addr {
	if l.in.SavedBindings == nil {
		return nil
	}
	list := l.in.SavedBindings(l.key)
	return list[:min(len(list), maxSavedBindings)]
}

// noteSavedBindings replaces the list of another host. It is not stored, so a host that boots alone may assign these
// addresses on an overlay.
func (l *Ledger) noteSavedBindings(host string, list []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(list) == 0 || len(list) > maxSavedBindings {
		delete(l.savedBy, host)
		return
	}
	l.savedBy[host] = list
}

// SavedElsewhere returns the addresses that other hosts keep for the names of a removed network.
func (l *Ledger) SavedElsewhere() map[netip.Addr]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	addresses := map[netip.Addr]bool{}
	for _, list := range l.savedBy {
		for _, a := range list {
			addresses[a] = true
		}
	}
	return addresses
}
