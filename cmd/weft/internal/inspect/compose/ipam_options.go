package compose

import (
	"fmt"
	"slices"
	"strings"
)

// DropsIPAMOptions reports whether a version of Compose leaves "ipam: options" out when it creates a network. Those from
// 2.0.0 to 5.5.0 do: https://github.com/docker/compose/issues/13785
func DropsIPAMOptions(version string) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &major, &minor, &patch)
	return err == nil && major >= 2 && slices.Compare([]int{major, minor, patch}, []int{5, 5, 0}) <= 0
}
