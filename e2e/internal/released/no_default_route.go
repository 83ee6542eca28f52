//go:build e2e

package released

import "testing"

// WriteNoDefaultRoute records the state of a host with containers that have started under a policy that lets nothing
// leave. One keeps its default route, for its clients.
func WriteNoDefaultRoute(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "no-default-route", 1)
	create(t, h.Engine,
		network{name: "quiet", args: "--subnet 10.201.0.0/24 -o egress_policy=none", run: []container{
			{name: "web", args: "-p 8080:80 --dns 127.0.0.1"}, {name: "db"},
		}},
	)
	writeSets(t, dir, h)
}
