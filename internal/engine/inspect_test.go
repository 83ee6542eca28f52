package engine

import (
	"cmp"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
)

// The test decodes a response of Docker 20.10.
func TestInspectDecodesPortsAndEndpoints(t *testing.T) {
	e := open(serve(t, map[string]string{"/containers/c1/json": `{"Config":{"ExposedPorts":{"80/tcp":{},"81/tcp":{},"53/udp":{},"9/tcp":{}}},
		"HostConfig":{"PublishAllPorts":true,"PortBindings":{"80/tcp":[{"HostIp":"","HostPort":"8080"},{"HostIp":"192.0.2.1","HostPort":"8000-8010"}],` +
		`"81/tcp":[{"HostIp":"","HostPort":""}],"53/udp":[{"HostIp":"","HostPort":"53"}]}},
		"NetworkSettings":{"SandboxKey":"/ns","Networks":{"blue":{"NetworkID":"n1","EndpointID":"e1","Gateway":"10.0.0.1",` +
		`"DriverOpts":{"allowed_addresses":"10.0.0.50"}}}}}`}))
	r, err := e.Inspect(t.Context(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	ports := r.PortsToPublish()
	slices.SortFunc(ports, func(a, b Port) int { return cmp.Or(cmp.Compare(a.Port, b.Port), cmp.Compare(a.HostPort, b.HostPort)) })
	want := []Port{{6, 9, "", 0, 0}, {17, 53, "", 53, 53}, {6, 80, "192.0.2.1", 8000, 8010}, {6, 80, "", 8080, 8080}, {6, 81, "", 0, 0}}
	if diff := gocmp.Diff(want, ports); diff != "" {
		t.Errorf("ports (-want +got):\n%s", diff)
	}
	if r.SandboxKey != "/ns" || !slices.Equal(e.GatewayEndpoints(r), []string{"e1"}) || r.Endpoint("blue").DriverOpts["allowed_addresses"] != "10.0.0.50" {
		t.Errorf("%+v", r)
	}
}

// Docker versions differ in how they choose the network with a container's default route.
func TestGatewayEndpointsFollowDockerVersion(t *testing.T) {
	const none = "<nil>" // Docker 20.10 reports a missing gateway as "<nil>".
	eps := map[string]Endpoint{
		"a": {ID: "internal", Network: "inside", Gateway4: "10.1.0.1", Gateway6: "fd01::1"}, "b": {ID: "without", Gateway4: none},
		"c": {ID: "v4", Gateway4: "10.2.0.1"}, "d": {ID: "v6", Gateway6: "fd03::1"},
	}
	container := func() Container { return Container{Endpoints: networkSettings{Networks: eps}.endpoints()} }
	networks := []Network{{ID: "inside", Internal: true}}
	for version, want := range map[string][]string{"20.10.24": {"v4"}, "28.5.2": {"v4", "v6"}, "dev": {"v4"}} {
		if got := (&Engine{Version: version, Networks: networks}).GatewayEndpoints(container()); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", version, got, want)
		}
	}
	eps["dual"] = Endpoint{ID: "dual", Gateway4: "10.5.0.1", Gateway6: "fd05::1"}
	if got := (&Engine{Version: "20.10.24", Networks: networks}).GatewayEndpoints(container()); !slices.Equal(got, []string{"dual"}) {
		t.Errorf("with a dual-stack network: %q", got)
	}
	eps["e"] = Endpoint{ID: "typed", Gateway4: "10.4.0.1", Gateway6: "fd04::1", GwPriority: 1}
	if got := (&Engine{Version: "29.0.0", Networks: networks}).GatewayEndpoints(container()); !slices.Equal(got, []string{"typed"}) {
		t.Errorf("with a priority: %q", got)
	}
}

func TestGatewayEndpointsFollowNamesWithSpaces(t *testing.T) {
	e := open(serve(t, map[string]string{"/containers/c1/json": `{"NetworkSettings":{"Networks":{
		"front":{"NetworkID":"2","EndpointID":"first","Gateway":"10.0.0.1"},
		"my net":{"NetworkID":"1","EndpointID":"second","Gateway":"10.0.1.1"}}}}`}))
	c, err := e.Inspect(t.Context(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	for _, version := range []string{"20.10.24", "29.0.0"} {
		e.Version = version
		if got := e.GatewayEndpoints(c); !slices.Equal(got, []string{"first"}) {
			t.Errorf("%s: %q", version, got)
		}
	}
}
