package migrate

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/testutil/enginetest"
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

func TestContainerThatWouldChangeIsFound(t *testing.T) {
	k := mustContainer(t, `
Image: old
Config: {Env: [KEY=a$b, PORT=80], Cmd: [run], Labels: {com.docker.compose.service: db}}
Mounts: [{Type: volume, Name: shop_data, Destination: /data}]
`)
	for text, want := range (texts{
		"volumes: ['data:/data/:rw'], environment: {KEY: a$$b, PORT: 80}": "",
		"volumes: [{source: data, target: /data}], command: [run]":        "",
		"volumes: ['other:/data:rw']":                                     "the volume at /data",
		"volumes: []":                                                     "the volume at /data",
		"environment: {KEY: null}":                                        "the variable KEY",
		"environment: {KEY: default}":                                     "the variable KEY",
		"command: [init]":                                                 "its command",
	}) {
		c := mustConfig(t, "{name: shop, services: {db: {"+text+"}}}")
		if got := c.difference(k, image{ID: "old"}); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
		if got := c.difference(k, image{ID: "pulled"}); got != "its image" {
			t.Errorf("%s with a newer image: got %q", text, got)
		}
	}
}

func TestPortThatWouldChangeIsFound(t *testing.T) {
	k := mustContainer(t, `
Config: {Labels: {com.docker.compose.service: web}}
HostConfig: {PortBindings: {80/tcp: [{HostIp: "::1", HostPort: "8080"}]}}
`)
	for text, want := range (texts{
		"'::1:8080:80/tcp'":                   "",
		"{host_ip: '::1', published: '8080'}": "",
		"{host_ip: '::1', published: '80'}":   "the port 8080",
		"{published: 8080}":                   "the port 8080",
	}) {
		if got := mustConfig(t, "services: {web: {ports: ["+text+"]}}").difference(k, image{}); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestUnsetVariablesAreAnError(t *testing.T) {
	const warnings = `level=warning msg="The \"B\" variable is not set. Defaulting to a blank string."
The A variable is not set. Defaulting to a blank string.`
	p := Plan{config: config{unset: unsetVariables(warnings)}}
	if err := p.checkUnsetVariables(t.Context()); err == nil || !strings.Contains(err.Error(), "--preserve-env=A,B") {
		t.Errorf("got %v, want both names", err)
	}
}

func TestForeignContainersAreNotCutOff(t *testing.T) {
	for text, refused := range map[string]bool{
		"NetworkSettings: {Networks: {shop_default: {}}}": true,
		"HostConfig: {NetworkMode: 'container:abc'}":      true,
		"NetworkSettings: {Networks: {bridge: {}}}":       false,
	} {
		p := Plan{moving: []string{"shop_default"}, containers: []engine.Container{{ID: "abc"}}, others: []engine.Container{mustContainer(t, text)}}
		p.options.Docker.Socket = enginetest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("{}")) }))
		if err := p.checkOthers(t.Context()); (err != nil) != refused {
			t.Errorf("%s: got %v", text, err)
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
