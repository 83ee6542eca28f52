package nft

import (
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Elsewhere returns the elements of SetElsewhere: the ports that containers on other hosts publish. If there are none,
// it takes constant time and does not wait for transactions.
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

// replaceable lists the maps in which a key's value may change at any time. A port that only other hosts publish moves
// to another container or network. The addresses of hosts change, also behind relays.
var replaceable = []datapath.Set{datapath.SetElsewhere, datapath.SetHairpinAs, datapath.SetRelay, datapath.SetRelayAs, datapath.SetDirect, datapath.SetDirectPort}

// replacedLocked returns the existing elements that have the key of a new one, but another value.
func (f *Firewall) replacedLocked(add []datapath.Element) (old []datapath.Element) {
	keys := map[datapath.Element]datapath.Element{}
	for _, e := range add {
		if e.Set == datapath.SetElsewhere {
			f.noElsewhere.Store(false)
		}
		if slices.Contains(replaceable, e.Set) {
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
