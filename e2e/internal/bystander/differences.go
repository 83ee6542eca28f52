//go:build e2e

package bystander

import (
	"regexp"
	"slices"
)

// Allowance is a fact that weft may add.
type Allowance struct {
	Fact string // a regular expression for the whole fact
	Why  string
}

// Added returns the facts that are neither in an earlier record nor allowed.
func Added(before, after []string, allowed []Allowance) (added []string) {
	for _, fact := range after {
		allows := func(a Allowance) bool { return regexp.MustCompile("^(" + a.Fact + ")$").MatchString(fact) }
		if !slices.Contains(before, fact) && !slices.ContainsFunc(allowed, allows) {
			added = append(added, fact)
		}
	}
	return added
}

// Differences returns the facts that are gone, after "-", and those that were added without an allowance, after "+".
func Differences(before, after []string, allowed []Allowance) (lines []string) {
	for _, fact := range Added(after, before, nil) {
		lines = append(lines, "- "+fact)
	}
	for _, fact := range Added(before, after, allowed) {
		lines = append(lines, "+ "+fact)
	}
	return lines
}
