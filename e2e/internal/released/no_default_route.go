//go:build e2e

package released

import "testing"

// WriteNoDefaultRoute records the state of a host with a container that has started under a policy that lets nothing
// leave.
func WriteNoDefaultRoute(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "no-default-route", 1)
	create(t, h.Engine,
		network{name: "quiet", args: "--subnet 10.201.0.0/24 -o egress_policy=none", run: []container{{name: "web", args: "-p 8080:80"}}},
	)
	writeSets(t, dir, h)
}
