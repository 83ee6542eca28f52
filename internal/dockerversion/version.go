// Package dockerversion compares the versions that Docker and Compose report. They are not semantic versions: 19.03.15
// has a leading zero, and a distribution's suffix, as in 26.1.5+dfsg1 or 2.27.1-desktop.1, does not make one earlier.
package dockerversion

import (
	"fmt"
	"slices"
	"strings"
)

// Version is a version without its suffix. The zero value is an unknown version, which is earlier than all others.
type Version struct{ Major, Minor, Patch int }

// Parse reads a version, with or without a leading v. A missing number counts as 0.
func Parse(text string) Version {
	var v Version
	_, _ = fmt.Sscanf(strings.TrimPrefix(text, "v"), "%d.%d.%d", &v.Major, &v.Minor, &v.Patch)
	return v
}

// AtLeast reports whether v is the given version or a later one.
func (v Version) AtLeast(major, minor, patch int) bool {
	return slices.Compare([]int{v.Major, v.Minor, v.Patch}, []int{major, minor, patch}) >= 0
}

// KnownBefore reports whether v is known, and earlier than the given version.
func (v Version) KnownBefore(major, minor, patch int) bool {
	return v != Version{} && !v.AtLeast(major, minor, patch)
}
