package compose

import (
	"fmt"
	"slices"
	"strings"
)

// DropsIPAMOptions reports whether a version of Compose leaves "ipam: options" out when it creates a network. Those
// from 2.0.0 to 5.5.0 do (docker/compose#13785).
//
// Upstream: Compose 2.40.3: pkg/compose/create.go, resolveOrCreateNetwork; fixed by docker/compose#14094.
func DropsIPAMOptions(version string) bool {
	return atLeast(version, 2, 0, 0) && !atLeast(version, 5, 5, 1)
}

// atLeast reports whether a version of Compose is the given one or later. It returns false for an unknown version.
func atLeast(version string, least ...int) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch)
	return err == nil && slices.Compare([]int{major, minor, patch}, least) >= 0
}
