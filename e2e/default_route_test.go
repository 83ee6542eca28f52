//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
)

// defaults returns the default routes of a container, with names for gateways.
func defaults(w *parity.World, ifs []harness.Iface) string {
	var all []string
	for r := range strings.SplitSeq(parity.Routes(w, ifs), ", ") {
		if f := strings.Fields(r); len(f) > 2 && f[0] == "default" {
			all = append(all, strings.Join(f[:3], " "))
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// checkDefaultRoutes checks which of a container's networks gets its default route. The engine chooses;
// docs/options.md describes how.
func checkDefaultRoutes(t *testing.T, e *harness.Engine) {
	t.Helper()
	w := parity.NewWorld(t, e, harness.Driver)
	defer w.Close()
	w.Network("alpha")
	w.Network("beta", "--ipv6", "--subnet", "10.61.0.0/24", "--subnet", "fd61::/64")
	w.Network("gamma", "--subnet", "10.62.0.0/24")
	w.Network("aaa", "--internal")
	first := []string{"--gw-priority", "1", "gamma"}
	byPriority := "default via gw.beta, default via gw.gamma"
	if harness.Suite.Version.Major < 29 {
		// Until engine 29.4.1, a network with both IP families gets both default routes, whatever priority is configured.
		byPriority = "default via gw.beta, default via gw.beta"
	}
	boxes := []struct {
		name, first string
		then        [][]string
		since       int
		want        string
	}{
		{"by-name", "gamma", [][]string{{"alpha"}, {"aaa"}}, 20, "default via gw.alpha"},
		{"both-families", "alpha", [][]string{{"beta"}}, 20, "default via gw.beta, default via gw.beta"},
		{"by-wish", "alpha", [][]string{first}, 28, "default via gw.gamma"},
		{"both-families-and-wish", "beta", [][]string{first}, 28, byPriority},
	}
	var runs []func()
	for _, b := range boxes {
		if harness.Suite.Version.Major < b.since {
			continue
		}
		runs = append(runs, func() {
			w.Run(b.name, "--network", b.first)
			for _, c := range b.then {
				e.Must(t, slices.Concat([]string{"network", "connect"}, c, []string{b.name})...)
			}
		})
	}
	w.All(runs...)
	w.ReadContainers()
	for _, b := range boxes {
		if harness.Suite.Version.Major < b.since {
			continue
		}
		if got := parity.Fact(b.name, defaults)(w); got != b.want {
			t.Errorf("%s leaves by %q, want %q", b.name, got, b.want)
		}
	}
}

// TestAutomaticSubnetsWorkDespiteVPNRoutes checks that networks without --subnet can be created while a VPN's routes
// cover all addresses.
func TestAutomaticSubnetsWorkDespiteVPNRoutes(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Net(t, "ip", "route", "add", "0.0.0.0/1", "via", harness.Client4)
	e.Net(t, "ip", "route", "add", "128.0.0.0/1", "dev", "lan0")
	e.WeftNetwork(t, "first")
	e.WeftNetwork(t, "second")
	for _, n := range []string{"first", "second"} {
		e.Run(t, "on-"+n, "--network", n)
		e.Sees(t, e.Machine, e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks."+n+".IPAddress}}", "on-"+n)+":80", "on-"+n)
	}
	e.Must(t, "rm", "-f", "on-first", "on-second")
	// Remove the networks before the final check, because the engine does not know their subnets.
	e.Must(t, "network", "rm", "first", "second")
	e.CheckClean(t)
}
