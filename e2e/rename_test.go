//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

func TestRenamedContainerKeepsAddressesAndPorts(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major < 29 {
		t.Skip("this engine does not tell the plugin a container's name")
	}
	w := newLANWorld(t)
	e := w.Engine
	router := e.LAN.DHCPHost(t)
	e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=lan0", "--ipam-opt", "dhcp=lan0")
	e.Run(t, "web", "--network", "lan")
	says(w, "publish web 8080:80", "reopen whenever")
	first := e.PlaceOf(t, "web", "lan")
	restart := func(name string) {
		t.Helper()
		e.Must(t, "restart", name)
		if now := e.PlaceOf(t, name, "lan"); now != first {
			t.Errorf("%s has %+v, before %+v", name, now, first)
		}
		reaches(w, "as "+name, "host:8080", "web sees")
	}

	e.Must(t, "rename", "web", "running")
	says(w, "doctor", "weft address rename web running")
	says(w, "address rename web running", "address "+first.IPAddress+" is kept for running")
	says(w, "address rename web running", "no address and no port is left")
	says(w, "address rename wbe nobody", "name wbe: has no address")
	if out := says(w, "doctor", ""); strings.Contains(out, "address rename") {
		t.Errorf("weft doctor still warns:\n%s", out)
	}
	restart("running")

	e.Must(t, "stop", "running")
	e.Must(t, "rename", "running", "stopped")
	e.Must(t, "start", "stopped")
	reaches(w, "before the command", "host:8080", "refused")
	says(w, "address rename running stopped", "docker restart stopped")
	restart("stopped")
	router.Has(t, first.IPAddress)

	e.Must(t, "stop", "stopped")
	e.Run(t, "web", "--network", "lan")
	if later := e.PlaceOf(t, "web", "lan"); later.IPAddress == first.IPAddress || later.MacAddress == first.MacAddress {
		t.Errorf("a later container with the first name has %+v too", later)
	}
	reaches(w, "for a later container with the first name", "host:8080", "refused")
}

const renamedProject = `services:
  web:
    image: renamed
networks:
  default:
    driver: weft:latest
    enable_ipv6: true
    ipam:
      driver: weft:latest
      config:
        - subnet: 10.201.0.0/24
        - subnet: fd00:201::/64
`

func TestRenamedComposeProjectKeepsAddressesAndPorts(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "in make test-all, see TestRenamedContainerKeepsAddressesAndPorts")
	if harness.Suite.Version.Major < 29 {
		t.Skip("this engine does not tell the plugin a container's name")
	}
	w := newLANWorld(t)
	e := w.Engine
	e.Must(t, "import", "--change", substituteImages["nginx:alpine"], harness.Suite.Image, "renamed")
	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, []byte(renamedProject), 0o600); err != nil {
		t.Fatal(err)
	}
	compose := func(project string, args ...string) (container string) {
		t.Helper()
		if err := e.Compose(file, project, args...); err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(e.Must(t, "ps", "--format", "{{.Names}}"))
	}
	old := compose("blog", "up", "-d")
	says(w, "publish "+old+" 8080:80", "reopen whenever")
	first := e.PlaceOf(t, old, "blog_default")
	compose("blog", "down")
	renamed := compose("site", "up", "-d")
	says(w, "address rename "+old+" "+renamed, "docker restart "+renamed)
	e.Must(t, "restart", renamed)
	if now := e.PlaceOf(t, renamed, "site_default"); now != first {
		t.Errorf("%s has %+v, before %+v", renamed, now, first)
	}
	if got := w.DialFrom("client", "tcp", "host:8080", "-wait", harness.Patience()); !strings.Contains(got, "sees client") {
		t.Errorf("the published port: %s", got)
	}
}
