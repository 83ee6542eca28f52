//go:build e2e

package released

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// WriteNetworkNames records the state of a new installation with automatic subnets, where `weft policy set` has named
// an existing network and a removed one, whose policy waits for its container.
func WriteNetworkNames(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "network-names", 1)
	for _, n := range []network{{name: "shop", run: []container{{name: "db"}}}, {name: "blog", run: []container{{name: "web"}}}} {
		create(t, h.Engine, n)
		if out, err := h.AsUser("sh", "-c", `echo 'deny * -> host tcp 22' | "$0" policy set "$1" -`, harness.Suite.Weft, n.name); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	h.Must(t, "rm", "-f", "db")
	h.Must(t, "network", "rm", "shop")
	writeSets(t, dir, h)
}
