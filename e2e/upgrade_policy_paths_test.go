//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// gapsOfLastRelease has a container for each path that a policy of the last release missed.
const gapsOfLastRelease = `network sealed --subnet 10.201.0.0/24 -o egress_policy=none
	network shop -o deny='db -> any; cam -> internet'
	network back -o policy=closed -o allow='host -> * tcp 80'
	network a-proxy
	serve() { name=$1; shift; docker run -d --name $name --hostname $name "$@" --entrypoint /probe ` + harness.Image + ` serve tcp:80 tcp:81 udp:53; }
	serve front --network sealed -p 8080:80 -p 8080:53/udp
	serve db --network name=shop,driver-opt=group=db
	serve cam --network shop
	serve admin --network a-proxy -p 8081:81 -p 8082:80
	docker network connect back admin`

// TestUpgradeCutsNothingThatPoliciesAllow upgrades from the last release under traffic, and follows the notes.
func TestUpgradeCutsNothingThatPoliciesAllow(t *testing.T) {
	t.Parallel()
	h := newInstallHost(t, nil)
	h.Must(t, "plugin", "create", harness.PluginName, releasetest.Bundle(t, releasetest.Last))
	h.Must(t, "plugin", "enable", harness.PluginName)
	u := newSiteUser(t, site{hosts: harness.Members{h.Engine}})
	u.runs(gapsOfLastRelease)
	client := h.LAN.Client
	h.Sees(t, client, publishedAtHost, "10.201.0.1")
	h.Sees(t, client, harness.Host4+":8082", "admin")

	flow := harness.StartFlow(t, client, publishedAtHost)
	streams := map[string]*harness.Streamer{
		"front": harness.StartStream(t, client, publishedAtHost), "admin": harness.StartStream(t, client, harness.Host4+":8081"),
	}
	notes, err := h.AsUser("sh", "-c", fmt.Sprintf("%s %s/weft install --bin-dir %s 2>&1", h.busEnv(), harness.Suite.Bundle, h.Home()))
	t.Log(notes)
	if err != nil {
		t.Fatal(err)
	}
	for _, note := range []string{
		"container front on network sealed may see all clients at the gateway's address",
		"container db on network shop: its policy closes the outside for it",
		"container cam on network shop is not in the group cam",
		"tcp 80 of container admin is published on network a-proxy",
	} {
		if !strings.Contains(strings.Join(strings.Fields(notes), " "), note) {
			t.Errorf("the notes lack %q", note)
		}
	}
	awaitClosed(t, client, harness.Host4+":8082")
	if lost, outage := flow.Lost(t); lost > 0 {
		t.Errorf("%d datagrams were lost, up to %v in a row", lost, outage)
	}
	for what, stream := range streams {
		stream.Finish(t, what)
	}

	advice, err := u.remedyOf("clients-masqueraded")
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range remedy.Commands(advice) {
		u.pastes(command)
	}
	h.Sees(t, client, publishedAtHost, harness.Client4)
	u.runs("docker restart db cam admin")
	h.Sees(t, client, harness.Host4+":8081", "admin")
	awaitClosed(t, client, harness.Host4+":8082")
}
