//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The host has the version of RHEL 9, and an egress hook, as after a backport.
func TestSwarmOnOldKernelIsToldToUseDNSRR(t *testing.T) {
	harness.OnlyNightly(t, "a swarm on a kernel without service addresses")
	t.Parallel()
	harness.NeedPlugin(t)
	all := harness.NewMembers(t, 1)
	e := all[0]
	e.Must(t, "plugin", "rm", harness.PluginName) // The engine's prepared data root has it.
	e.Plugin = "weft-swarm"
	const setVersion = "echo Linux version 5.14.0-427.13.1.el9_4.x86_64 >/run/kernel-version; mount --bind /run/kernel-version /proc/version"
	hostShell(t, e, setVersion)
	install := installHost{e}.busEnv() + " " + filepath.Join(harness.Suite.Bundle, "weft") + " install --swarm --docker-socket"
	out := runScript(t, e, setVersion+"; "+install+" 2>&1") // The script has its own /run and /proc.
	for _, want := range []string{"too old for service addresses", "--endpoint-mode dnsrr", "publish=all: Linux 6.1.72"} {
		if !strings.Contains(out, want) {
			t.Errorf("weft install does not say %q:\n%s", want, out)
		}
	}
	if strings.Contains(out, "Linux 5.16") {
		t.Errorf("weft install misses the egress hook:\n%s", out)
	}

	e.InitSwarm(t)
	e.Must(t, "network", "create", "-d", "weft-swarm:latest", "--attachable", "green")
	e.Must(t, "service", "create", "-d", "--no-resolve-image", "--name", "hello", "--network", "green", harness.Image)
	var advice string
	waittest.Until(t, "doctor reports the service", func() bool {
		advice = doctorRemedies(t, e)["service-unserved"]
		return advice != ""
	})
	if !strings.Contains(advice, "; or boot Linux 6.1.72") {
		t.Fatalf("weft doctor advises: %s", advice)
	}
	update := remedy.Commands(advice)[0]
	e.Must(t, append(strings.Fields(update)[1:], "--detach")...)
	e.Run(t, "client", "--network", "green")
	e.Finds(t, "client", "hello")
	wantRemedy(t, e, "service-unserved", "")

	e.Must(t, "rm", "-f", "client")
	e.Must(t, "service", "rm", "hello")
	all.Empty(t)
	removeSoon(t, e, "green")
	e.Must(t, "swarm", "leave", "--force")
}
