package nft

import (
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Elsewhere returns the elements of that set. Without any, it costs the same whatever others there are, and does not
// wait for transactions.
func (f *Firewall) Elsewhere() (list []datapath.Element) {
	if f.noElsewhere.Load() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := range f.have {
		if e.Set == datapath.SetElsewhere {
			list = append(list, e)
		}
	}
	f.noElsewhere.Store(len(list) == 0)
	return list
}

// moving are the maps whose keys may lead elsewhere at any time. A port that only other hosts publish leads to another
// container, or to one of another network. The addresses of this host and others change, also behind relays.
var moving = []datapath.Set{datapath.SetElsewhere, datapath.SetHairpinAs, datapath.SetRelay, datapath.SetRelayAs, datapath.SetDirect, datapath.SetDirectPort}

// replacedLocked returns the elements that give way to new ones.
func (f *Firewall) replacedLocked(add []datapath.Element) (old []datapath.Element) {
	keys := map[datapath.Element]datapath.Element{}
	for _, e := range add {
		if e.Set == datapath.SetElsewhere {
			f.noElsewhere.Store(false)
		}
		if slices.Contains(moving, e.Set) {
			keys[e.Key()] = e
		}
	}
	if len(keys) == 0 {
		return nil
	}
	for e := range f.have {
		if by, ok := keys[e.Key()]; ok && by != e {
			old = append(old, e)
		}
	}
	return old
}
