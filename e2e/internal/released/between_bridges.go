//go:build e2e

package released

import "testing"

// WriteBetweenBridges records the state of a host with masquerade_bridges=true, and a server on two bridges.
func WriteBetweenBridges(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "between-bridges", 1)
	create(t, h.Engine,
		network{name: "back", args: "--subnet 10.201.0.0/24 -o masquerade_bridges=true", run: []container{{name: "dns", args: "-p 8053:80"}}},
		network{name: "proxy", args: "--subnet 10.202.0.0/24 -o policy=closed", run: []container{{name: "web"}}},
	)
	h.Must(t, "network", "connect", "proxy", "dns")
	writeSets(t, dir, h)
}
