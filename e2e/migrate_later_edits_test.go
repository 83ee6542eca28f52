//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// networksAfterDclint has the lines of weft migrate --in-place as dclint 3.1.0 leaves them.
const networksAfterDclint = `networks:
  # added by weft migrate
  default:
    # added by weft migrate
    driver: %[1]s # added by weft migrate
    ipam:
      # added by weft migrate
      driver: %[1]s # added by weft migrate
`

func TestMigrateUndoAfterFormatter(t *testing.T) {
	harness.OnlyNightly(t, "moved and removed comments, with an engine")
	t.Parallel()
	p := newComposeProject(t)
	original := "services:\n  web:\n    image: " + harness.Image + "\n"
	formatted := original + fmt.Sprintf(networksAfterDclint, harness.Driver)
	p.write(t, "compose.yaml", formatted)
	p.compose(t, "up", "-d")
	p.migrate(t, "--undo --yes", "now uses Docker's drivers", "<nil>")
	if got, err := p.try("cat", "compose.yaml"); got != original {
		t.Fatalf("compose.yaml is %q, %v; want %q", got, err, original)
	}

	p.migrate(t, "--in-place --yes", "<nil>")
	text := strings.ReplaceAll(formatted, " # added by weft migrate", "")
	p.write(t, "compose.yaml", text)
	p.migrate(t, "--undo --yes", `write "driver: bridge" there and "driver: default" under its ipam`, "nothing was changed", "exit status 1")
	text = strings.Replace(text, "driver: "+harness.Driver, "driver: bridge", 1)
	text = strings.Replace(text, "driver: "+harness.Driver, "driver: default", 1)
	p.write(t, "compose.yaml", text)
	p.migrate(t, "--undo --yes", "now uses Docker's drivers", "<nil>")
	p.compose(t, "down")
}

func TestMigrateUndoAfterAddressPin(t *testing.T) {
	harness.OnlyNightly(t, "pins in a project that moves back")
	t.Parallel()
	p, _, needed := newPinHost(t)
	if !needed {
		return
	}
	service := "services:\n  web:\n    container_name: web\n    image: " + harness.Image + "\n"
	moveAndPin := func(file string) {
		t.Helper()
		p.write(t, "compose.yaml", file)
		p.compose(t, "up", "-d")
		p.migrate(t, "--in-place --yes", "<nil>")
		p.pin(t, "--yes web", "<nil>")
	}

	moveAndPin(service + "networks:\n  default:\n    ipam: {config: [{subnet: 10.77.0.0/24}]}\n")
	address := p.e.Address(t, "web", "shop_default")
	p.migrate(t, "--undo --yes", "weft address forget "+address, "<nil>")
	if out, err := p.try(harness.Suite.Weft, "address", "forget", address); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if got := p.e.Address(t, "web", "shop_default"); got != address {
		t.Errorf("web has %s, want %s", got, address)
	}
	p.compose(t, "down")

	// weft writes a subnet that Docker chose if a service names it.
	p.write(t, "compose.yaml", service)
	p.compose(t, "up", "-d")
	subnet := p.e.Must(t, "network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "shop_default")
	original := service + "    environment: [TRUSTED=" + subnet + "]\n"
	moveAndPin(original)
	p.migrate(t, "--undo --yes", "weft address pin --undo --network shop_default", "exit status 1")
	p.pin(t, "--undo --network shop_default --yes", "<nil>")
	p.migrate(t, "--undo --yes", "<nil>")
	if got, err := p.try("cat", "compose.yaml"); got != original {
		t.Errorf("compose.yaml is %q, %v; want %q", got, err, original)
	}
	p.compose(t, "down")
	p.e.RemoveAll(t)
}
