package project

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
)

func mustConfig(t *testing.T, text string) config {
	t.Helper()
	c, err := parseConfig([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func mustContainer(t *testing.T, text string) (c engine.Container) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOverrideHasTheProjectsOwnBridgeAndMacvlanNetworks(t *testing.T) {
	p := Plan{options: Options{Driver: "weft"}, config: mustConfig(t, `
name: shop
services:
  proxy: {image: "docker.io/library/traefik:v3"}
  web: {networks: {back: null, lan: null, outer: null, shared: null, wide: null}}
networks:
  back: {internal: true, ipam: {driver: other}}
  lan: {driver: macvlan, driver_opts: {parent: eth0, mtu: 1400}}
  outer: {external: true}
  shared: {name: shared}
  wide: {driver: overlay}
  unused: {}
`)}
	err := p.chooseNetworks(t.Context(), map[string]compare.Network{
		"shop_default": {Driver: "bridge", Labels: texts{labelPrefix + "project": "shop"}},
		"shared":       {Driver: "bridge", Labels: texts{labelPrefix + "project": "blog"}},
	})
	if err != nil || fmt.Sprint(p.moving) != "[shop_default]" {
		t.Fatalf("got %v, %v; want only shop_default to be replaced", p.moving, err)
	}
	want := withHeader(`networks:
  back:
    driver: weft
  default:
    driver: weft
    driver_opts:
      egress: engine
    ipam:
      driver: weft
  lan:
    driver: weft
    driver_opts:
      com.docker.network.advertise_addr_nmsgs: "0"
      mode: macvlan
    ipam:
      driver: weft
`)
	if diff := cmp.Diff(want, p.newText); diff != "" {
		t.Error(diff)
	}
}

func TestUnknownOptionIsRefusedInAdvance(t *testing.T) {
	c := mustConfig(t, "{services: {web: {}}, networks: {default: {driver_opts: {color: red}}}}")
	if _, err := (&Plan{config: c}).planOverride(t.Context()); err == nil || !strings.Contains(err.Error(), "color") {
		t.Errorf("got %v, want an error about the option", err)
	}
}

func TestPortReadersAreRecognized(t *testing.T) {
	for text, want := range map[string]bool{
		"image: nginxproxy/nginx-proxy":       true,
		"labels: {traefik.enable: 'true'}":    true,
		"environment: {VIRTUAL_HOST: a.test}": true,
		"labels: {traefik.enable: 'false'}":   false,
		"image: traefik/whoami":               false,
		"image: jc21/nginx-proxy-manager":     false,
	} {
		if got := portReader("a", mustConfig(t, "services: {a: {"+text+"}}").Services["a"]); (got != "") != want {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func TestOnlyUnsetVariablesOfNetworksAreAnError(t *testing.T) {
	const warnings = `level=warning msg="The \"B\" variable is not set. Defaulting to a blank string."
The A variable is not set. Defaulting to a blank string.`
	for text, want := range (texts{
		"services: {web: {environment: [$A, $B]}}\nnetworks: {lan: {name: $AB}}":                                   "<nil>",
		"services: {web: {networks: {lan: {ipv4_address: $B}}}}\nnetworks: {lan: {driver_opts: {parent: '${A}'}}}": "--preserve-env=A,B",
	}) {
		p := Plan{config: config{unset: unsetVariables(warnings)}, userFiles: []userFile{{text: text}}}
		if got := fmt.Sprint(p.checkVariables()); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestOptionThatContradictsEngineEgressIsRefusedInAdvance(t *testing.T) {
	p := Plan{options: Options{Driver: "weft"}, config: mustConfig(t, `
services: {web: {image: traefik}}
networks: {default: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}
`)}
	if _, err := p.planOverride(t.Context()); err == nil || !strings.Contains(err.Error(), "--egress driver") {
		t.Errorf("got %v, want advice", err)
	}
}

func TestNotesNameWhatNoProbeFinds(t *testing.T) {
	p := Plan{options: Options{Driver: "weft", Egress: "engine"}, config: mustConfig(t, `
name: shop
services:
  web: {networks: {default: null, lan: null}, depends_on: {seed: {condition: service_completed_successfully}}}
networks:
  default: {enable_ipv6: true}
  lan: {driver: macvlan, ipam: {config: [{subnet: 192.168.20.0/24}]}}
`)}
	p.containers = []engine.Container{mustContainer(t, "{State: {Running: true}, Config: {Labels: {com.docker.compose.service: web}}}")}
	if _, err := p.planOverride(t.Context()); err != nil {
		t.Fatal(err)
	}
	notes := strings.Join(p.notes, "\n")
	for _, want := range []string{"shop_lan names no gateway"} {
		if !strings.Contains(notes, want) {
			t.Errorf("%q is missing in\n%s", want, notes)
		}
	}
}

func TestAssumedGatewayOfOneOfTwoSubnetsMustBeWrittenDown(t *testing.T) {
	p := Plan{config: mustConfig(t, `
name: shop
services: {web: {networks: {lan: null}}}
networks: {lan: {driver: macvlan, ipam: {config: [{subnet: 192.168.20.0/24}, {subnet: "fd00::/64"}]}}}
`)}
	p.containers = []engine.Container{mustContainer(t, "NetworkSettings: {Networks: {shop_lan: {Gateway: 192.168.20.1}}}")}
	if _, err := p.planOverride(t.Context()); err == nil || !strings.Contains(err.Error(), `add "gateway: 192.168.20.1"`) {
		t.Errorf("got %v, want advice", err)
	}
}

func TestAdvisedSudoKeepsDryRun(t *testing.T) {
	const want = "sudo --preserve-env=A weft migrate --in-place --dry-run"
	if got := (Options{InPlace: true, DryRun: true}).commandWithVariables([]string{"A"}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMigrationRefusesToOpenPortsOrNetworks(t *testing.T) {
	internal := compare.Network{Driver: "bridge", Internal: true, Labels: map[string]string{labelPrefix + "project": "shop"}}
	for want, text := range map[string]string{
		"weft would open them": "services: {web: {networks: {lan: {}}, ports: ['80:80']}}\nnetworks: {lan: {driver: macvlan}}",
		"is internal, but not": "services: {web: {}}",
	} {
		c, err := parseConfig([]byte("name: shop\n" + text))
		if err != nil {
			t.Fatal(err)
		}
		p := Plan{config: c, options: Options{Driver: "weft:latest"}}
		err = p.chooseNetworks(t.Context(), map[string]compare.Network{"shop_default": internal})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
