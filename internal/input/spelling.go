package input

import (
	"cmp"
	"slices"
	"strings"
)

// Nearest returns the valid name with the fewest edits from name, or from its last part, because
// users omit the long prefix. It returns "" if no name is near enough.
func Nearest(name string, valid []string) string {
	name = strings.ToLower(name)
	last := func(s string) string { return s[strings.LastIndexByte(s, '.')+1:] }
	distance := func(to string) int {
		if strings.HasPrefix(last(to), last(name)+"_") { // A name such as "rate" is the beginning of rate_in.
			return 1
		}
		return min(edits(name, to), edits(last(name), last(to)))
	}
	if len(valid) == 0 {
		return ""
	}
	best := slices.MinFunc(valid, func(a, b string) int {
		return cmp.Or(distance(a)-distance(b), edits(name, a)-edits(name, b))
	})
	// Allow three edits in a long word, and at most a third of a short one: two edits turn "dhcp" into "mode".
	if distance(best) > min(3, (len(last(name))+2)/3) {
		return ""
	}
	return best
}

// Within returns a valid name that is at most the given number of edits away from name. It returns "" if there is
// none, or if name itself is valid.
func Within(most int, name string, valid []string) string {
	if slices.Contains(valid, name) {
		return ""
	}
	for _, v := range valid {
		if edits(strings.ToLower(name), v) <= most {
			return v
		}
	}
	return ""
}

// edits returns the edit distance in bytes; swapping two adjacent bytes counts as one edit. It compares only the
// first 80 bytes, so that a huge name costs nothing.
func edits(a, b string) int {
	a, b = a[:min(len(a), 80)], b[:min(len(b), 80)]
	row, last, before := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before, last = last, before
		copy(last, row)
		row[0] = i + 1
		for j := range len(b) {
			change := last[j]
			if a[i] != b[j] {
				change++
			}
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				change = min(change, before[j-1]+1)
			}
			row[j+1] = min(change, row[j]+1, last[j+1]+1)
		}
	}
	return row[len(b)]
}
