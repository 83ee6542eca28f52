package allowlist

import (
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/publicsuffix"

	"github.com/weftnet/weft/internal/input"
)

const (
	// arrow stands between groups and their destinations, as in the rules of a policy.
	arrow = "->"
	// everyContainer may stand in place of a group.
	everyContainer = "*"
	groupExample   = "app -> pay.example.com; pypi.org"
)

// For returns the entries that apply to a container with these groups.
func (l List) For(groups []string) List {
	return slices.DeleteFunc(slices.Clone(l), func(e Entry) bool { return e.Group != "" && !slices.Contains(groups, e.Group) })
}

// Groups returns the groups that the list names, sorted.
func (l List) Groups() []string {
	var groups []string
	for _, e := range l {
		if e.Group != "" {
			groups = append(groups, e.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// parseClause reads destinations, and the groups before them if there is an arrow.
func parseClause(clause string) (List, error) {
	clause = strings.TrimSpace(clause)
	before, after, hasArrow := strings.Cut(clause, arrow)
	switch {
	case !hasArrow:
		return parseDestinations(clause)
	case strings.Contains(after, arrow):
		return nil, fmt.Errorf("%s has several arrows; write a semicolon or a new line before each group, "+
			"and in YAML begin the block with | instead of >", quote(clause))
	case strings.HasSuffix(after, ","): // The user may believe that the next line belongs to the group too.
		return nil, fmt.Errorf("%s ends with a comma, but the next line would count for all containers; "+
			"remove the comma, and repeat the group on each of its lines", quote(clause))
	}
	groups := input.Words(strings.ToLower(before))
	destinations, err := parseDestinations(after)
	if err != nil {
		return nil, err
	}
	if len(groups) == 0 || len(destinations) == 0 {
		return nil, fmt.Errorf("%s has an empty side; write a group and its destinations on one line, as %s", quote(clause), groupExample)
	}
	slices.Sort(groups)
	var l List
	for _, group := range slices.Compact(groups) {
		entries, err := destinations.onlyFor(group)
		if err != nil {
			return nil, err
		}
		if l, err = l.with(entries); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// onlyFor returns the entries, limited to a group.
func (l List) onlyFor(group string) (List, error) {
	if group == everyContainer {
		return l, nil
	}
	if looksLikeDestination(group) {
		return nil, fmt.Errorf("%s stands before an arrow, and would be a group; write a semicolon after it, as pypi.org; app -> pay.example.com; "+
			"if it is a group, name it without dots", quote(group))
	}
	var limited List
	for _, e := range l {
		// The firewall lets packets to such addresses bypass the proxy, which alone knows the groups.
		if e.Net.IsValid() && e.Port == 0 || input.IsRange(e.Name) {
			return nil, fmt.Errorf("%s cannot be limited to a group; write one address with a TCP port, as app -> 192.168.1.5:443, "+
				"or allow it for all containers, after a semicolon", quote(e.destination()))
		}
		e.Group = group
		limited = append(limited, e)
	}
	return limited, nil
}

// looksLikeDestination reports whether a word is an address, has a port or a wildcard, or is below a top-level domain.
func looksLikeDestination(word string) bool {
	if strings.ContainsAny(word, ":/*") || input.LooksLikeAddress(word) {
		return true
	}
	_, last, hasDot := strings.CutLast(word, ".")
	_, isTopLevel := publicsuffix.PublicSuffix(last)
	return hasDot && isTopLevel
}
