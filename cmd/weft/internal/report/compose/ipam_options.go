package compose

import "github.com/weftnet/weft/internal/dockerversion"

// DropsIPAMOptions reports whether a version of Compose leaves "ipam: options" out when it creates a network. Those
// from 2.0.0 to 5.5.0 do (docker/compose#13785).
//
// Upstream: Compose 2.40.3: pkg/compose/create.go, resolveOrCreateNetwork; fixed by docker/compose#14094.
func DropsIPAMOptions(version string) bool {
	v := dockerversion.Parse(version)
	return v.AtLeast(2, 0, 0) && !v.AtLeast(5, 5, 1)
}
