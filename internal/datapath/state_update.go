package datapath

import (
	"net/netip"
	"slices"
)

// Replace changes the entries of s that lead to single endpoints of other hosts. Those of now take
// the place of those with the same keys, and those with the keys of gone end. added and dropped are the
// differences. s stays as it is.
func (s State) Replace(now, gone State) (next, added, dropped State) {
	next = s
	next.Forwards, added.Forwards, dropped.Forwards = replace(s.Forwards, now.Forwards, gone.Forwards)
	next.Neighbors, added.Neighbors, dropped.Neighbors = replace(s.Neighbors, now.Neighbors, gone.Neighbors)
	next.Shortcuts, added.Shortcuts, dropped.Shortcuts = replace(s.Shortcuts, now.Shortcuts, gone.Shortcuts)
	return next, added, dropped
}

// replace is for few changes of a long list.
func replace[T interface {
	comparable
	Key() T
}](list, now, gone []T) (next, added, dropped []T) {
	if len(now)+len(gone) == 0 {
		return list, nil, nil
	}
	has := func(keys []T, k T) bool { return slices.ContainsFunc(keys, func(x T) bool { return x.Key() == k }) }
	next, added = make([]T, 0, len(list)+len(now)), slices.Clone(now)
	for _, x := range list {
		switch k := x.Key(); {
		case has(now, k):
			added = slices.DeleteFunc(added, func(y T) bool { return x == y })
		case has(gone, k):
			dropped = append(dropped, x)
		default:
			next = append(next, x)
		}
	}
	return append(next, now...), added, dropped
}

// Ended returns the elements of published ports that led to containers on other hosts that are gone. Others have
// taken their places, but clients still have connections to them.
func Ended(have, want []Element) []Element {
	type end struct {
		proto Proto
		to    netip.AddrPort
	}
	of := func(e Element) end { return end{e.Proto, netip.AddrPortFrom(e.To, e.ToPort)} }
	live := map[end]bool{}
	for _, e := range want {
		live[of(e)] = live[of(e)] || e.Set == SetElsewhere
	}
	return slices.DeleteFunc(slices.Clone(have), func(e Element) bool { return e.Set != SetElsewhere || live[of(e)] })
}

// Existing returns the links in s that weft did not create, each by itself.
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
