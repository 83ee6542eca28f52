package lastgroups

import (
	"maps"
	"slices"
	"time"
)

// Network describes a network by what tends to stay when it is created again. Docker tells a plugin no network's name,
// and automatic subnets change.
type Network struct {
	ID       string
	Defaults []string `json:",omitempty"` // the network's option group
	Named    []string `json:",omitempty"` // the groups that its policy names
}

func (n Network) usesGroups() bool { return len(n.Defaults)+len(n.Named) > 0 }

func (n Network) looksLike(other Network) bool {
	return slices.Equal(n.Defaults, other.Defaults) && slices.Equal(n.Named, other.Named)
}

// membership has the last option group of a name on a network. Groups is empty if the name never had one there.
type membership struct {
	Network Network
	Groups  []string `json:",omitempty"`
}

// replaces reports whether m has taken the place of an earlier membership, so that the groups of that are not lost.
func (m membership) replaces(earlier membership) bool {
	isLost := func(group string) bool { return !slices.Contains(m.Groups, group) }
	return len(m.Groups) > 0 && m.Network.looksLike(earlier.Network) || !slices.ContainsFunc(earlier.Groups, isLost)
}

// maxUnreplaced limits the earlier memberships that a history keeps beside the last removed ones.
const maxUnreplaced = 8

// history is the record of one container name.
type history struct {
	Version int
	Started time.Time             // the day of the last start
	Current map[string]membership `json:",omitempty"` // by network ID
	// Removed has the networks that were last removed between two starts, and earlier ones whose groups no network has
	// inherited.
	Removed []membership `json:",omitempty"`
}

// hasGroups reports whether the name had the option group on any network.
func (h history) hasGroups() bool {
	for _, m := range h.Current {
		if len(m.Groups) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(h.Removed, func(m membership) bool { return len(m.Groups) > 0 })
}

// withoutRemovedNetworks returns a copy in which Current has only networks that exist.
func (h history) withoutRemovedNetworks(exists func(id string) bool) history {
	current := map[string]membership{}
	var removed []membership
	for _, id := range slices.Sorted(maps.Keys(h.Current)) {
		if exists(id) {
			current[id] = h.Current[id]
		} else {
			removed = append(removed, h.Current[id])
		}
	}
	if len(removed) > 0 {
		earlier := h.unreplaced()
		h.Removed = append(removed, earlier[:min(len(earlier), maxUnreplaced)]...)
	}
	h.Current = current
	return h
}

// unreplaced returns the memberships in removed networks that have groups, and that no current one replaces.
func (h history) unreplaced() []membership {
	current := slices.Collect(maps.Values(h.Current))
	return slices.DeleteFunc(slices.Clone(h.Removed), func(earlier membership) bool {
		return len(earlier.Groups) == 0 || slices.ContainsFunc(current, func(m membership) bool { return m.replaces(earlier) })
	})
}

// strayGroups returns the groups that a name had on removed networks and has on no other, if n is new to the name.
func (h history) strayGroups(n Network) []string {
	if _, known := h.Current[n.ID]; known {
		return nil
	}
	return groupsOf(h.unreplaced())
}

func groupsOf(list []membership) (groups []string) {
	for _, m := range list {
		groups = append(groups, m.Groups...)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// groupsOn returns the name's last groups on a network, or else on the removed networks that it may replace.
func (h history) groupsOn(n Network) []string {
	if m, ok := h.Current[n.ID]; ok {
		return m.Groups
	}
	return groupsOf(h.predecessors(n))
}

// predecessors returns the memberships in the removed networks that n may replace.
func (h history) predecessors(n Network) []membership {
	var same, similar []membership
	isNamed := func(group string) bool { return slices.Contains(n.Named, group) }
	for _, m := range h.Removed {
		sameDefaults := slices.Equal(m.Network.Defaults, n.Defaults)
		switch {
		case n.usesGroups() && n.looksLike(m.Network):
			same = append(same, m)
		case sameDefaults || len(n.Defaults) == 0 || slices.ContainsFunc(m.Groups, isNamed):
			similar = append(similar, m)
		}
	}
	if len(same) > 0 {
		return same
	}
	return similar
}

// hadLookalike reports whether the name was on a removed network with the same default and the same groups in its rules.
func (h history) hadLookalike(n Network) bool {
	return slices.ContainsFunc(h.Removed, func(m membership) bool { return n.looksLike(m.Network) })
}
