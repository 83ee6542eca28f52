//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// projectWithResolver has a server that other projects use at the host's port 8053.
const projectWithResolver = `services:
  dns: {image: ` + harness.Image + `, container_name: dns, ports: ["8053:80"]}
`

// wantSourceAtHostPort checks the address at which the server behind a published port sees a container.
func wantSourceAtHostPort(t *testing.T, e *harness.Engine, client, port, want string) {
	t.Helper()
	dial, err := e.In(client, "/probe", "dial", "-timeout", "1500ms", "-wait", harness.Patience(), "tcp", harness.Host4+":"+port)
	if err != nil {
		t.Fatal(err)
	}
	out, err := harness.Output(dial)
	if err != nil || !strings.Contains(out, fmt.Sprintf("%q", want)) {
		t.Errorf("%s at port %s: %s %v; want the source %s", client, port, out, err, want)
	}
}

func TestPublishedPortsServeContainersOnOtherBridges(t *testing.T) {
	t.Parallel()
	p := newComposeProject(t)
	e := p.e
	e.Must(t, "network", "create", "-d", harness.Driver, "-o", "group=web", "-o", "deny=web -> web tcp 81", "proxy")
	e.Run(t, "client", "--network", "proxy")

	t.Run("server on the client's network", func(t *testing.T) {
		e.Must(t, "network", "create", "-d", harness.Driver, "back")
		e.Run(t, "app", "--network", "back", "-p", "8080:80", "-p", "8081:81", "-p", "8080:53/udp")
		wantSourceAtHostPort(t, e, "client", "8080", e.Address(t, "client", "proxy"))
		explainSays(t, e, "client", "host:8080", "reaches", "weft network update back -o masquerade_bridges=true", "<nil>")
		explainSays(t, e, "client", "host:8080/udp", "reaches", "masquerade_bridges=true", "<nil>")

		e.Must(t, "network", "connect", "proxy", "app")
		gateway := e.PlaceOf(t, "app", "back").Gateway
		wantSourceAtHostPort(t, e, "client", "8080", gateway)
		explainSays(t, e, "client", "host:8080", "reaches host:8080.\n<nil>")
		explainSays(t, e, "client", "host:8080/udp", "reaches", "<nil>")
		explainSays(t, e, "client", "host:8081", "the policy of network proxy", "weft policy test client "+e.Address(t, "app", "proxy")+" tcp 81")

		e.Must(t, "network", "create", "dockers")
		e.Must(t, "network", "connect", "dockers", "app")
		e.Run(t, "outsider", "--network", "dockers")
		wantSourceAtHostPort(t, e, "outsider", "8080", gateway)
	})

	t.Run("migrated project", func(t *testing.T) {
		p.write(t, "compose.yaml", projectWithResolver)
		p.compose(t, "up", "-d")
		wantSourceAtHostPort(t, e, "client", "8053", e.PlaceOf(t, "dns", "shop_default").Gateway)
		p.migrate(t, "--in-place --yes", "masquerade_bridges", "<nil>")
		wantSourceAtHostPort(t, e, "client", "8053", e.PlaceOf(t, "dns", "shop_default").Gateway)
	})

	t.Run("migrated network", func(t *testing.T) {
		harness.OnlyNightly(t, "a variant of the migrated project")
		e.Must(t, "network", "create", "shared")
		e.Run(t, "resolver", "--network", "shared", "-p", "8054:80")
		p.migrate(t, "--network shared --yes", "masquerade_bridges=true", "<nil>")
		wantSourceAtHostPort(t, e, "client", "8054", e.PlaceOf(t, "resolver", "shared").Gateway)
	})
}
