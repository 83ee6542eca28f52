package install

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/settings"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
)

// engineWithContainer returns the socket of an engine that has the container web, and a network for each kind of use.
func engineWithContainer(t *testing.T, state, network string) string {
	t.Helper()
	networks := map[string]string{
		"own":      `{"Id":"own","Name":"own","Driver":"weft:latest","IPAM":{"Driver":"default"}}`,
		"ipamOnly": `{"Id":"ipamOnly","Name":"ipamOnly","Driver":"macvlan","IPAM":{"Driver":"weft"}}`,
		"other":    `{"Id":"other","Name":"other","Driver":"weft-swarm:latest","IPAM":{"Driver":"default"}}`,
	}
	return enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch last := path.Base(r.URL.Path); last {
		case "json":
			const list = `[{"Id":"1","Names":["/web"],"State":%q,"NetworkSettings":{"Networks":{%[2]q:{"NetworkID":%[2]q}}}}]`
			_, _ = fmt.Fprintf(w, list, state, network)
		case "networks":
			_, _ = fmt.Fprintf(w, "[%s,%s,%s]", networks["own"], networks["ipamOnly"], networks["other"])
		default:
			_, _ = fmt.Fprint(w, networks[last])
		}
	}))
}

func TestOldPluginIsRefusedOnlyUnderItsRunningContainers(t *testing.T) {
	for _, c := range []struct {
		version, state, network string
		refused                 bool
	}{
		{"1.1.0", "running", "own", true},
		{"1.1.0", "paused", "own", true},
		{"1.1.0", "running", "ipamOnly", true},
		{"8b09e6bb", "running", "own", true},
		{"1.1.0", "exited", "own", false},
		{"1.1.0", "running", "other", false},
		{"1.2.0", "running", "own", false},
		{"1.10.0", "running", "own", false},
	} {
		client := docker.NewClient(engineWithContainer(t, c.state, c.network))
		in := Installation{Host: settings.Host{Docker: client, Runner: steps.Runner{Out: io.Discard}}, Name: "weft"}
		plugin := &engine.Managed{Name: "weft:latest", Config: fmt.Appendf(nil, `{"Description":"weft %s: networks"}`, c.version)}
		err := in.CheckLiveUpgrade(t.Context(), plugin)
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "type `docker stop web`") {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
