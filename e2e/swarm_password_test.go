//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// No task uses the networks, so the kernel need not be able to encrypt.
func TestEncryptedSwarmNetworkNeedsSecretAndShowsNoKey(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a swarm; in make test-all, see TestNewEncryptedSwarmNetworkNeedsSecret")
	u := newSiteUser(t, swarmNodeSite(t))
	const create = "docker network create -d weft-swarm:latest -o encrypted=ipsec green"
	joinOption := func() string { return u.runs(`docker network inspect -f '{{index .Options "weft.join"}}' green`) }

	u.runs(create)
	const remedy = "weft set SECRET=- --plugin weft-swarm"
	waittest.For(t, "doctor shows the refusal", func() error {
		out, _ := u.tries("weft doctor")
		if !strings.Contains(strings.Join(strings.Fields(out), " "), remedy) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
	if option := joinOption(); strings.Contains(option, "@") {
		t.Errorf("the refused network has the option %s", option)
	}
	removeSoon(t, u.e, "green")

	u.runs(strings.NewReplacer(choosePassword...).Replace(remedy))
	u.runs(create)
	waittest.Until(t, "the network's option has hosts, and no key", func() bool { return strings.HasPrefix(joinOption(), "@") })
	removeSoon(t, u.e, "green")
}
