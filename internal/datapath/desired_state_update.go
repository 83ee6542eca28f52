package datapath

import (
	"net/netip"
	"slices"
)

// Replace updates the forwarding, neighbor and fast path entries for single remote endpoints. Entries in set replace
// those with the same keys, and entries with the keys in unset are removed. It returns the new State and the
// differences, and does not modify s.
func (s State) Replace(set, unset State) (next, added, dropped State) {
	next = s
	next.Forwards, added.Forwards, dropped.Forwards = replace(s.Forwards, set.Forwards, unset.Forwards)
	next.Neighbors, added.Neighbors, dropped.Neighbors = replace(s.Neighbors, set.Neighbors, unset.Neighbors)
	next.FastPaths, added.FastPaths, dropped.FastPaths = replace(s.FastPaths, set.FastPaths, unset.FastPaths)
	return next, added, dropped
}

// replace does the work of State.Replace for one list of entries. It is meant for few changes to a long list.
func replace[T interface {
	comparable
	Key() T
}](list, set, unset []T) (next, added, dropped []T) {
	if len(set)+len(unset) == 0 {
		return list, nil, nil
	}
	has := func(keys []T, k T) bool { return slices.ContainsFunc(keys, func(x T) bool { return x.Key() == k }) }
	next, added = make([]T, 0, len(list)+len(set)), slices.Clone(set)
	for _, x := range list {
		switch k := x.Key(); {
		case has(set, k):
			added = slices.DeleteFunc(added, func(y T) bool { return x == y })
		case has(unset, k):
			dropped = append(dropped, x)
		default:
			next = append(next, x)
		}
	}
	return append(next, set...), added, dropped
}

// Ended returns the SetRemotePorts elements in have whose remote container is no longer in want. Other containers may
// have taken their slots, but clients still have tracked connections to them.
func Ended(have, want []Element) []Element {
	type target struct {
		proto Proto
		to    netip.AddrPort
	}
	targetOf := func(e Element) target { return target{e.Proto, netip.AddrPortFrom(e.To, e.ToPort)} }
	live := map[target]bool{}
	for _, e := range want {
		live[targetOf(e)] = live[targetOf(e)] || e.Set == SetRemotePorts
	}
	return slices.DeleteFunc(slices.Clone(have), func(e Element) bool { return e.Set != SetRemotePorts || live[targetOf(e)] })
}

// Existing returns one State for each link in s that weft did not create.
func (s State) Existing() (list []State) {
	for _, b := range s.Bridges {
		if b.Existing {
			list = append(list, State{Bridges: []Bridge{b}})
		}
	}
	for _, p := range s.Parents {
		if p.Existing {
			list = append(list, State{Parents: []Parent{p}})
		}
	}
	return list
}

// Veth returns the pair in s whose host end has the name.
func (s State) Veth(name string) (Veth, bool) {
	i := slices.IndexFunc(s.Veths, func(v Veth) bool { return v.Name == name })
	if i < 0 {
		return Veth{}, false
	}
	return s.Veths[i], true
}
