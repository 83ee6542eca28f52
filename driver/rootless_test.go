package driver

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
)

func TestRootlessDockerRefusesFirstPolicyThatEgressBypasses(t *testing.T) {
	for options, want := range map[string]bool{
		`{}`:                                     true,
		`{"egress":"driver"}`:                    false,
		`{"egress":"engine","policy":"closed"}`:  false,
		`{"com.docker.network.internal":"true"}`: false,
	} {
		t.Run(options, func(t *testing.T) {
			r := newMemoryRig(t, func(c *Config) { c.Cluster = clockOnly{} })
			r.d.kernel = underRootlessDocker{r.d.kernel}
			r.must("CreateNetwork", createNetwork(net1, "10.2.0.0/24", options))
			err := r.d.SetPolicy(t.Context(), net1, policy.Policy{Closed: true})
			if err != nil && !strings.Contains(err.Error(), "bypasses policies") {
				t.Fatal(err)
			}
			if refused := err != nil; refused != want {
				t.Errorf("refused %t, want %t", refused, want)
			}
			if err := r.d.SetPolicy(t.Context(), net1, policy.Policy{}); err != nil {
				t.Errorf("remove the policy: %v", err)
			}
		})
	}
}
