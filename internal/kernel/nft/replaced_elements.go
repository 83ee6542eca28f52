package nft

import (
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Elsewhere returns the elements of SetRemotePorts: the ports that containers on other hosts publish. If there are none,
// it takes constant time and does not wait for transactions.
func (f *Firewall) Elsewhere() (list []datapath.Element) {
	if f.noElsewhere.Load() {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for e := range f.have {
		if e.Set == datapath.SetRemotePorts {
			list = append(list, e)
		}
	}
	f.noElsewhere.Store(len(list) == 0)
	return list
}

// replaceable lists the maps in which a key's value may change at any time: a port that only other hosts publish can
// move to another container or network, and the addresses of hosts can change, including those of relayed hosts.
var replaceable = []datapath.Set{
	datapath.SetRemotePorts, datapath.SetHairpinAs, datapath.SetRelay, datapath.SetRelayAs, datapath.SetDirect, datapath.SetDirectPort,
	datapath.SetLANSource,
}

// replacedLocked returns the existing elements that have the key of a new one, but another value.
func (f *Firewall) replacedLocked(add []datapath.Element) (old []datapath.Element) {
	keys := map[datapath.Element]datapath.Element{}
	for _, e := range add {
		if e.Set == datapath.SetRemotePorts {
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
