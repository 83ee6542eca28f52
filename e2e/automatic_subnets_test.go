//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestAutomaticSubnetsHarmNoOtherNetwork(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	t.Run("device behind the router", func(t *testing.T) { firstBridgeSparesRoutedDevice(t, e) })
	t.Run("lost policy", func(t *testing.T) { doctorNamesProjectThatLostPolicy(t, e) })
}

func firstBridgeSparesRoutedDevice(t *testing.T, e *harness.Engine) {
	t.Helper()
	defer e.RemoveAll(t)
	router := e.LAN.Station(t, "site", "198.51.100.77/24", "172.16.0.50/32")
	router.Serve(t, "tcp:80")
	e.Net(t, "ip", "route", "replace", "default", "via", "198.51.100.77")
	e.WeftNetwork(t, "first")
	e.Run(t, "web", "--network", "first")
	e.Sees(t, e.Machine, "172.16.0.50:80", "site")
}

func doctorNamesProjectThatLostPolicy(t *testing.T, e *harness.Engine) {
	t.Helper()
	defer e.RemoveAll(t)
	up := func(name string) (subnet string) {
		e.WeftNetwork(t, name)
		return e.Must(t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", name)
	}
	subnet := up("shop_default")
	if out, err := e.AsUser("sh", "-c", `echo policy=closed | "$0" policy set shop_default -`, harness.Suite.Weft); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	e.Must(t, "network", "rm", "shop_default")
	if got := up("blog_default"); got != subnet {
		t.Fatalf("the other project has %s, want %s", got, subnet)
	}
	up("shop_default")
	e.KillPlugin(t)
	e.WaitPlugin(t)

	out, _ := e.AsUser(harness.Suite.Weft, "doctor") // Its exit code may report a missing kernel feature.
	if strings.Count(out, "weft policy forget ") != 1 || !strings.Contains(out, "`weft policy forget shop_default`") {
		t.Errorf("want one command, for shop_default:\n%s", out)
	}
	if !strings.Contains(out, "network shop_default: a network was removed") || strings.Contains(out, "network blog_default: a network") {
		t.Errorf("want a warning only for shop_default:\n%s", out)
	}
}
