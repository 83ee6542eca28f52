package driver

import (
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/internal/keptports"
)

// recreate removes net1, and creates it again with options.
func (r *rig) recreate(options string) {
	r.t.Helper()
	r.clock.pass(time.Second)
	r.deleteNetwork(net1)
	r.clock.pass(time.Second)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", options))
}

// wantLostPolicy checks which networks the status reports as lacking a policy.
func (r *rig) wantLostPolicy(want ...string) {
	r.t.Helper()
	var got []string
	for _, n := range r.d.statusFromMemory().Networks {
		if n.LostPolicy != "" {
			got = append(got, n.ID)
		}
	}
	if strings.Join(got, " ") != strings.Join(want, " ") {
		r.t.Errorf("networks that lack a policy: %q, want %q", got, want)
	}
}

// lostPolicyRig returns a rig in which net1 has lost its policy, and never had ports of `weft publish`.
func lostPolicyRig(t *testing.T) *rig {
	t.Helper()
	r := newRigWith(t, func(c *Config) { c.Cluster = clockOnly{} })
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.setLANOnlyPolicy()
	r.recreate("")
	return r
}

func TestLostPolicyIsReportedUntilItExpires(t *testing.T) {
	r := lostPolicyRig(t)
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	r.restart()
	r.wantLostPolicy(net1)
	r.wantKept("")
	r.recreate("")
	r.wantLostPolicy(net1)
	r.clock.pass(keptports.LostPolicyTime)
	r.wantLostPolicy()
}

func TestLostPolicyWarningEndsWithSetPolicy(t *testing.T) {
	r := lostPolicyRig(t)
	if err := r.d.SetPolicy(t.Context(), net1, aPolicy(t, "policy=open\n")); err != nil {
		t.Fatal(err)
	}
	r.wantLostPolicy()
	r.recreate("")
	r.wantLostPolicy()
}

// Once a network's options have had the lost policy, later changes of the options are the user's own, and need no
// warning.
func TestLostPolicyWarningEndsWithSamePolicyInOptions(t *testing.T) {
	r := lostPolicyRig(t)
	r.recreate(`{"policy":"closed","allow":"192.168.1.0/24 -> * tcp 80,81","deny":"* -> 10.9.0.0/16"}`)
	r.wantLostPolicy()
	r.recreate("")
	r.wantLostPolicy()
}
