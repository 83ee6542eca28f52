//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestCommandsOfExplainChangeTheNetwork(t *testing.T) {
	harness.OnlyNightly(t, "five networks are replaced")
	t.Parallel()
	h := sharedHost{newComposeProject(t)}
	cure := func(from, to, want string) {
		t.Helper()
		do := explainSays(t, h.e, from, to, "does not reach", want)
		_, args, _ := strings.Cut(do, "weft ")
		if out, err := h.try("sh", "-c", harness.Suite.Weft+" "+args+" --yes"); err != nil {
			t.Fatalf("%s: %v\n%s", do, err, out)
		}
		explainSays(t, h.e, from, to, "reaches", "<nil>")
	}

	h.docker(t, "network create -d macvlan "+sharedLANFlags+" lan")
	h.e.Run(t, "dns", "--network", "lan", "--ip", sharedLANFixed)
	cure("host", "dns:80", "Do: weft migrate --network lan -o host_access=true\n")
	if out, err := h.try(harness.Suite.Weft, "network", "update", "lan", "-o", "host_access=false", "--yes"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	cure("host", "dns:80", "Do: weft network update lan -o host_access=true\n")

	h.e.WeftNetwork(t, "apart", "-o", "com.docker.network.bridge.enable_icc=false")
	h.e.Run(t, "client", "--network", "apart")
	h.e.Run(t, "web", "--network", "apart")
	cure("client", "web:80", "weft network update apart")

	h.e.WeftNetwork(t, "confined", "-o", "egress_allow=*.site.test")
	h.e.Run(t, "agent", "--network", "confined")
	cure("agent", harness.Client4+":7000", "weft network update confined -o egress_allow='*.site.test,")
	h.e.RemoveAll(t)
	h.e.CheckClean(t)
}
