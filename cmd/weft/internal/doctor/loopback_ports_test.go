package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestLoopbackPortsOnRoutedNetworkAreReported(t *testing.T) {
	const closed, open = "loopback-port-closed 10.1.0.2:80/tcp", "loopback-port-open 10.1.0.2:80/tcp"
	direct := []status.Port{{Proto: "tcp", Container: netip.MustParseAddrPort("10.1.0.2:79"), More: 1}}
	for _, c := range []struct {
		name, mode, routed, defaultHostIP string
		hostIPs                           []string
		ports                             []status.Port
		otherGateway                      bool
		want                              string
	}{
		{name: "gateway mode routed", routed: "gateway_mode_ipv4", hostIPs: []string{"127.0.0.1"}, want: closed},
		{name: "IPv6 loopback", mode: "routed", hostIPs: []string{"::1"}, want: closed},
		{name: "the network's default", mode: "routed", defaultHostIP: "127.0.0.1", hostIPs: []string{""}, want: closed},
		{name: "started by an earlier release", mode: "routed", hostIPs: []string{"127.0.0.1"}, ports: direct, want: open},
		{name: "the same, beside another network", mode: "routed", hostIPs: []string{"127.0.0.1"}, ports: direct, otherGateway: true, want: open},
		{name: "served by another network", mode: "routed", hostIPs: []string{"127.0.0.1"}, otherGateway: true},
		{name: "also on all addresses", mode: "routed", hostIPs: []string{"127.0.0.1", ""}, ports: direct},
		{name: "only the other family is routed", routed: "gateway_mode_ipv6", hostIPs: []string{"127.0.0.1"}},
		{name: "NAT", mode: "bridge", hostIPs: []string{"127.0.0.1"}},
	} {
		p := Plugin{Host: hoststatus.Empty()}
		p.Networks = []status.Network{{ID: "site", Mode: c.mode, Options: map[string]string{c.routed: "routed"}}}
		addrs := []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24")}
		p.Endpoints = []status.Endpoint{{ID: "e1", Network: "site", State: "up", Addrs: addrs, Gateway: !c.otherGateway, Ports: c.ports}}
		settings := engine.Settings{Options: map[string]string{"com.docker.network.bridge.host_binding_ipv4": c.defaultHostIP}}
		f := Facts{Plugins: []Plugin{p}, PortMaps: map[string][]engine.Port{}, Engine: &engine.Engine{
			Networks:   []engine.Network{{ID: "site", Settings: settings}},
			Containers: []engine.Container{{ID: "c1", Name: "web", Endpoints: []engine.Endpoint{{ID: "e1", Network: "site"}}}},
		}}
		for _, ip := range c.hostIPs {
			f.PortMaps["c1"] = append(f.PortMaps["c1"], engine.Port{Proto: 6, Port: 80, HostIP: ip, HostPort: 8080})
		}
		var found []string
		for _, x := range f.Findings() {
			if x.Subject == "container web" {
				found = append(found, string(x.Code)+" "+x.Detail)
			}
		}
		if got := strings.Join(found, "; "); got != c.want {
			t.Errorf("%s: found %q, want %q", c.name, got, c.want)
		}
	}
}

// A container can be removed after the engine has listed it and before doctor inspects it.
func TestRemovedContainerHidesNoOtherContainer(t *testing.T) {
	answers := map[string]string{
		"/version":  `{"Version":"28.5.2"}`,
		"/networks": `[]`,
		"/containers/json": `[{"Id":"gone","Names":["/gone"],"NetworkSettings":{"Networks":{"site":{"EndpointID":"e1"}}}},
			{"Id":"web","Names":["/web"],"NetworkSettings":{"Networks":{"site":{"EndpointID":"e2"}}}}]`,
		"/containers/web/json": `{"HostConfig":{"PortBindings":{"80/tcp":[{"HostIp":"127.0.0.1","HostPort":"8080"}]}},
			"NetworkSettings":{"Networks":{"site":{"EndpointID":"e2","DriverOpts":{"allowed_addresses":"10.9.0.1/24"}}}}}`,
	}
	socket := filepath.Join(t.TempDir(), "d.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := answers[r.URL.Path]
		if !ok {
			http.NotFound(w, r)
			return
		}
		_, _ = fmt.Fprint(w, answer)
	})}}
	server.Start()
	defer server.Close()

	p := Plugin{Host: hoststatus.Empty()}
	p.Networks = []status.Network{{ID: "site", Mode: "routed"}}
	allowed := []netip.Prefix{netip.MustParsePrefix("10.9.0.0/24")}
	for _, id := range []string{"e1", "e2"} {
		p.Endpoints = append(p.Endpoints, status.Endpoint{ID: id, Network: "site", State: "up", AllowedAddrs: allowed})
	}
	f := Facts{Plugins: []Plugin{p}}
	if f.Engine, err = engine.NewClient(socket).Query(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := f.ReadPortMaps(t.Context()); err == nil || len(f.PortMaps["web"]) != 1 {
		t.Errorf("ports %v, %v; want those of web, and an error", f.PortMaps, err)
	}
	if err := f.ReadEndpointOptions(t.Context()); err == nil || len(f.EndpointOptions["e2"]) != 1 {
		t.Errorf("options %v, %v; want those of web, and an error", f.EndpointOptions, err)
	}
}
