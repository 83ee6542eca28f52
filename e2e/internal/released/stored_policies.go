//go:build e2e

package released

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// WriteStoredPolicies records the state of a host with each kind of stored policy. It needs Docker 29.
func WriteStoredPolicies(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "stored-policies", 1, "UNDERLAY=eth0")
	policyCommand := func(args ...string) {
		t.Helper()
		command := append([]string{"sh", "-c", `echo 'deny * -> host tcp 22' | "$0" policy "$@"`, harness.Suite.Weft}, args...)
		if out, err := h.AsUser(command...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}

	policyCommand("set", "--create", "unused", "-")
	policyCommand("set", "--create", "shop", "-")
	create(t, h.Engine,
		network{name: "named", args: "--subnet 10.201.0.0/24", options: []string{"policy_name=shop"}, run: []container{{name: "web"}}},
		network{name: "unnamed", args: "--subnet 10.202.0.0/24"},
		network{name: "released", args: "--subnet 10.203.0.0/24", options: []string{"mode=overlay", "vni=4242", "egress=driver"}},
	)
	policyCommand("set", "unnamed", "-")
	policyCommand("set", "released", "-")
	policyCommand("forget", "released", "--yes")

	// This policy waits, and its network has a successor.
	const project = "--label=com.docker.compose.project=blog"
	blog := network{name: "blog_default", args: "--subnet 10.204.0.0/24 " + project}
	create(t, h.Engine, blog)
	h.Run(t, "redis", "--network", blog.name, project)
	policyCommand("set", blog.name, "-")
	h.Must(t, "rm", "-f", "redis")
	h.Must(t, "network", "rm", blog.name)
	create(t, h.Engine, blog)
	writeSets(t, dir, h)
}
