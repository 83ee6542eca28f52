//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// hookedService is a Compose file. Its arguments are the image, the service's hooks, its settings on the network, and
// the network's definition.
const hookedService = `
services:
  web:
    image: %s
    container_name: web
    hostname: web
    pre_start: [%s]
    networks:
      net: {%s}
networks:
  net: {%s}
`

const (
	twoHooks    = "{command: /probe facts}, {command: /probe facts}"
	externalLAN = "name: lan, external: true"
)

// useNewestCompose gives the project's engine the Compose of hack/docker-compose.sh.
func (p composeProject) useNewestCompose(t *testing.T) {
	t.Helper()
	program, err := exec.Command("../hack/docker-compose.sh").Output()
	if err != nil {
		t.Fatalf("hack/docker-compose.sh: %v", err)
	}
	p.useCompose(t, strings.TrimSpace(string(program)))
}

// upWeb creates the container web anew from a hookedService, and returns what Compose has printed.
func (p composeProject) upWeb(t *testing.T, hooks, settings, network string) (string, error) {
	t.Helper()
	p.write(t, "compose.yaml", fmt.Sprintf(hookedService, harness.Image, hooks, settings, network))
	return p.try("docker", "compose", "up", "-d", "--force-recreate")
}

// startsAfterHooks fails the test unless web starts with an address, and so does its successor.
func (p composeProject) startsAfterHooks(t *testing.T, address, settings, network string) {
	t.Helper()
	for range 2 {
		if out, err := p.upWeb(t, twoHooks, "ipv4_address: "+address+", "+settings, network); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		const format = "{{.State.Running}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
		if got := p.e.Must(t, "inspect", "-f", format, "web"); got != "true "+address {
			t.Fatalf("web: %s, want it to run with %s", got, address)
		}
	}
}

// TestServiceWithFixedAddressStartsAfterItsHooks has hooks that run under generated names, with the service's addresses.
func TestServiceWithFixedAddressStartsAfterItsHooks(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "Compose 5 with pre_start hooks")
	e, _ := newSwitchedHost(t)
	p := composeProjectOn(t, e, "shop")
	p.useNewestCompose(t)
	router := e.LAN.DHCPHost(t)
	routerReserves := func(t *testing.T, mac, address string) {
		t.Helper()
		router.Stop()
		router.Args = append(router.Args, "--dhcp-host="+mac+","+address)
		router.Start(t)
	}
	create := "network create lan --lan"
	if harness.Suite.Version.Major < 29 { // as the error for mac_address says
		create += " --subnet " + lan4
	}
	weftSays(t, e, create, "Created lan")

	t.Run("the option reserve", func(t *testing.T) {
		const network = `driver: "weft:latest", enable_ipv6: true, ipam: {driver: "weft:latest", ` +
			`config: [{subnet: 10.42.0.0/24}, {subnet: "fd42::/64"}], options: {reserve.web: "10.42.0.20,fd42::20"}}`
		p.startsAfterHooks(t, "10.42.0.20", `ipv6_address: "fd42::20"`, network)
		if got := e.Must(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.GlobalIPv6Address}}{{end}}", "web"); got != "fd42::20" {
			t.Errorf("web has the IPv6 address %s", got)
		}
		p.compose(t, "down")
	})
	if harness.Suite.Version.Major >= 25 { // before, the engine ignores a mac_address for one network
		t.Run("the router reserves it for mac_address", func(t *testing.T) {
			const address, mac = "198.51.100.33", "02:00:00:00:00:33"
			routerReserves(t, mac, address)
			const settings = `mac_address: "` + mac + `"`
			out, err := p.upWeb(t, twoHooks, settings, externalLAN)
			if err == nil || !strings.Contains(out, "use --ip "+address+" (Compose: ipv4_address)") {
				t.Fatalf("with mac_address alone: %v: %s", err, out)
			}
			p.startsAfterHooks(t, address, settings, externalLAN)
			e.Sees(t, e.LAN.Client, address+":80", "web")
			router.Has(t, address)
		})
	}
	t.Run("weft address reserve", func(t *testing.T) {
		const address = "198.51.100.170"
		p.compose(t, "down")
		weftSays(t, e, "address reserve web "+address, "is reserved")
		p.startsAfterHooks(t, address, "", externalLAN)
		e.Sees(t, e.LAN.Client, address+":80", "web")
	})
	if harness.Suite.Version.Major >= 29 { // before, the MAC address does not derive from the name
		t.Run("the router reserves it for weft's MAC address", func(t *testing.T) {
			const address = "198.51.100.171"
			p.compose(t, "down")
			weftSays(t, e, "address forget web", "web")
			if out, err := p.upWeb(t, "", "ipv4_address: "+address, externalLAN); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			routerReserves(t, e.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.lan.MacAddress}}", "web"), address)
			p.startsAfterHooks(t, address, "", externalLAN)
			router.Stop()
			if out, err := p.upWeb(t, "{command: /probe facts}", "ipv4_address: "+address, externalLAN); err != nil {
				t.Fatalf("without the router: %v: %s", err, out)
			}
			e.Sees(t, e.LAN.Client, address+":80", "web")
		})
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}
