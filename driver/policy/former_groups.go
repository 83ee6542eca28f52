package policy

import (
	"slices"
	"strings"
)

// A former group is an entry _NAME in the list of groups, so records and advertisements need no new field. Hosts accept
// eight entries; for more, _ stands for all groups. They do not count toward the limit on combinations. An anycast
// address has the former groups of all its containers.

// A former group is one whose deny rules match a container, and whose allow rules do not. In a list of groups, it has a
// prefix that users cannot type.
const (
	formerPrefix = "_"
	// allFormer stands for every group, if a list has no room for the former ones.
	allFormer = formerPrefix
)

// asFormer returns the entry for a former group. The longest names lose a character, so they may match more deny rules.
func asFormer(group string) string {
	entry := formerPrefix + group
	return entry[:min(len(entry), maxName)]
}

func isFormer(entry string) bool { return strings.HasPrefix(entry, formerPrefix) }

// ReturningGroups returns the groups of a container that has lost its option group, given its last groups and the
// network's default. No policy allows it more than with either of them.
func ReturningGroups(last, defaults []string) []string {
	var list []string
	for _, group := range slices.Concat(last, defaults) {
		if slices.Contains(last, group) && slices.Contains(defaults, group) {
			list = append(list, group)
		} else {
			list = append(list, asFormer(group))
		}
	}
	slices.Sort(list)
	list = slices.Compact(list)
	if len(list) > maxGroups {
		return []string{allFormer}
	}
	return list
}

// SplitFormer separates the groups that a container is in from its former groups, where "*" stands for all.
func SplitFormer(groups []string) (present, former []string) {
	for _, entry := range groups {
		switch {
		case entry == allFormer:
			former = append(former, "*")
		case isFormer(entry):
			former = append(former, strings.TrimPrefix(entry, formerPrefix))
		default:
			present = append(present, entry)
		}
	}
	return present, former
}

// JoinFormer reverses [SplitFormer].
func JoinFormer(present, former []string) []string {
	groups := slices.Clone(present)
	for _, group := range former {
		groups = append(groups, asFormer(strings.TrimSuffix(group, "*")))
	}
	return groups
}

func hasFormer(groups []string, group string) bool {
	return slices.Contains(groups, asFormer(group)) || slices.Contains(groups, allFormer)
}

// NamesFormer reports whether a rule names one of a container's former groups.
func (p Policy) NamesFormer(groups []string) bool {
	if !slices.ContainsFunc(groups, isFormer) {
		return false
	}
	return HasAnyFormer(groups, p.Groups())
}

// HasAnyFormer reports whether one of the named groups is a former one of a container with these groups.
func HasAnyFormer(groups, named []string) bool {
	return slices.ContainsFunc(named, func(group string) bool { return hasFormer(groups, group) })
}

// GroupsForDeny returns the groups by which deny rules match a container: its own and its former ones.
func (p Policy) GroupsForDeny(groups []string) []string {
	if !slices.ContainsFunc(groups, isFormer) {
		return groups
	}
	former := slices.DeleteFunc(p.DeniedGroups(), func(group string) bool { return !hasFormer(groups, group) })
	return slices.Concat(groups, former)
}

// forDeny returns a party as deny rules match it.
func (p Policy) forDeny(x Party) Party {
	x.Groups = p.GroupsForDeny(x.Groups)
	return x
}

// DeniedGroups returns the groups that deny rules name.
func (p Policy) DeniedGroups() []string { return Policy{Deny: p.Deny}.Groups() }

// formerEntries returns the entries for former groups that make a difference under the policy.
func (p Policy) formerEntries() map[string]bool {
	entries := map[string]bool{allFormer: true}
	for _, group := range p.DeniedGroups() {
		entries[asFormer(group)] = true
	}
	return entries
}
