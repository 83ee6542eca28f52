//go:build e2e

package released

import (
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/handover"
)

// WriteSavedPolicies records the state of a host with the policies that removed networks have left, and with an overlay
// that must keep egress=engine. It needs Docker 29.
func WriteSavedPolicies(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "saved-policies", 1, "UNDERLAY=eth0")
	setPolicy := func(network string) {
		t.Helper()
		if out, err := h.AsUser("sh", "-c", `echo 'deny * -> *' | "$0" policy set "$1" -`, harness.Suite.Weft, network); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}

	// These networks do not return.
	h.Must(t, "network", "create", "-d", harness.Driver, "--label", "com.docker.compose.project=blog", "--subnet", "10.201.0.0/24", "blog_default")
	create(t, h.Engine,
		network{name: "red", args: "--subnet 10.202.0.0/24 --internal", ipam: []string{"tenant=red"}},
		network{name: "blue", args: "--subnet 10.203.0.0/24", options: []string{"mode=overlay", "vni=4242"}},
	)
	for _, name := range []string{"blog_default", "red", "blue"} {
		setPolicy(name)
		h.Must(t, "network", "rm", name)
	}

	// These return, but only one container does, and only to one of its networks.
	front := network{name: "front", args: "--subnet 10.204.0.0/24", options: []string{"mtu=1400"}}
	back := network{name: "back", args: "--subnet 10.205.0.0/24", run: []container{{name: "web"}}}
	create(t, h.Engine, front, back)
	attach(t, h.Engine, "back", container{name: "db"})
	h.Must(t, "network", "connect", "front", "web")
	setPolicy("back")
	h.Must(t, "rm", "-f", "web", "db")
	h.Must(t, "network", "rm", "front", "back")
	create(t, h.Engine, front, back)

	// An upgrade sends this request if a program such as Traefik reads the network's ports from Docker.
	create(t, h.Engine, network{name: "proxied", args: "--subnet 10.206.0.0/24", options: []string{"mode=overlay", "vni=4343"}})
	keep := handover.ImportRequest{Network: h.NetworkID(t, "proxied"), State: handover.State{KeepsEngineEgress: true}}
	if err := admin.Post(t.Context(), filepath.Join(h.state, "admin.sock"), admin.PathImport, keep, new(struct{})); err != nil {
		t.Fatal(err)
	}
	writeSets(t, dir, h)
}
