//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// The journal of an update outlives an upgrade, and the way back.
func TestOtherReleaseFinishesKilledNetworkUpdate(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "four updates")
	built := releasetest.Build(t, releasetest.Last)
	host := newComposeProject(t).e
	last := filepath.Join(host.Dir, "weft-last") // The host does not see the cache of releases.
	if _, err := harness.Output(exec.Command("cp", built, last)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, begins, finishes string }{
		{"upgrade", last, harness.Suite.Weft},
		{"downgrade", harness.Suite.Weft, last},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := sharedHost{composeProjectOn(t, host, filepath.Base(t.Name()))}
			t.Cleanup(func() { host.RemoveAll(t) })
			h.e.WeftNetwork(t, "shop", "-o", "policy=closed")
			h.e.Run(t, "extra", "--network", "shop")
			h.writeServices(t, "compose.yaml", "services:\n  web: {IMAGE, container_name: web, networks: [shop]}\nnetworks:\n  shop: {external: true}\n")
			h.compose(t, "up", "-d")
			if h.docker(t, "inspect -f {{.HostConfig.NetworkMode}} web") != "shop" {
				t.Skip("this Compose names the network by its ID, which the update refuses")
			}
			address := h.e.Address(t, "web", "shop")

			const stop, creation = 1, 3
			interrupted := h.atCalls(t, map[int]string{stop: "docker rm -f extra >/dev/null", creation: killWeft})
			out, err := interrupted.try(c.begins, "network", "update", "shop", "-y", "-o", "mtu=1400")
			if !strings.Contains(fmt.Sprint(err), "killed") {
				t.Fatalf("the update was not killed: %v: %s", err, out)
			}
			if out, err := h.try(c.finishes, "network", "update", "shop", "-y"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}

			if got := h.e.Address(t, "web", "shop"); got != address && harness.Suite.Version.Major >= 29 {
				t.Errorf("web has the address %q, want %s", got, address)
			}
			if got := h.docker(t, "network inspect -f {{.Options.mtu}},{{.Options.policy}} shop"); got != "1400,closed" {
				t.Errorf("the network has the MTU and policy %s", got)
			}
		})
	}
}
