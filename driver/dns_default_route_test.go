package driver

import (
	"encoding/json"
	"strings"
	"testing"
)

// withDNS adds the option that the engine sends for --dns to the body of CreateEndpoint.
func withDNS(body string) string {
	return strings.Replace(body, `"Options":{`, `"Options":{"com.docker.network.endpoint.dnsservers":["1.1.1.1"],`, 1)
}

func TestDNSDefaultRouteNeedsSettingAndOwnServers(t *testing.T) {
	const egressGateway = `{"egress":"group:vpn"}`
	plain := createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64")
	ofGateway := strings.Replace(withDNS(plain), `"Options":{`, `"Options":{"group":"vpn",`, 1)
	for name, c := range map[string]struct {
		setting           bool
		options, endpoint string
		want              string
	}{
		"egress_allow":             {true, egressAllow, withDNS(plain), "10.1.0.1"},
		"behind an egress gateway": {true, egressGateway, withDNS(plain), "10.1.0.1"},
		"without the setting":      {false, egressAllow, withDNS(plain), ""},
		"without --dns":            {true, egressAllow, plain, ""},
		"the egress gateway":       {true, egressGateway, ofGateway, ""},
		"egress=none":              {true, `{"egress":"none"}`, withDNS(plain), ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWith(t, func(config *testConfig) { config.DNSDefaultRoute = c.setting })
			r.must("CreateNetwork", createDual(c.options))
			r.must("CreateEndpoint", c.endpoint)
			var answer struct {
				Gateway, GatewayIPv6  string
				DisableGatewayService bool
				StaticRoutes          []struct{ Destination string }
			}
			if err := json.Unmarshal([]byte(r.must("Join", joinBody(net1, ep1))), &answer); err != nil {
				t.Fatal(err)
			}
			hasRoute := c.want != ""
			if answer.Gateway != c.want || answer.GatewayIPv6 != "" || answer.DisableGatewayService == hasRoute {
				t.Errorf("%+v, want the gateway %q", answer, c.want)
			}
			if hasRoute && len(answer.StaticRoutes) == 0 {
				t.Error("without routes of its own, public traffic can take a second network")
			}
			r.idle()
		})
	}
}

// With a gateway, the engine asks for the ports that weft has published at Join, and later gives them to another network.
func TestPublishedPortsFollowDNSDefaultRoute(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) { c.DNSDefaultRoute = true })
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", egressAllow))
	r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
	port := binding(6, 80, "", 8080, 8080)
	r.must("CreateEndpoint", withDNS(createEndpoint(net1, ep1, "10.1.0.2/24", "")))
	r.must("Join", joinPorts(net1, ep1))
	r.kernel.moveIn("wfv" + ep1[:12])
	r.must("ProgramExternalConnectivity", program(net1, ep1, port))
	r.wantListening("tcp 0.0.0.0:8080 to 10.1.0.2:80", "tcp [::]:8080 to 10.1.0.2:80")

	r.must("CreateEndpoint", withDNS(createEndpoint(net2, ep2, "10.2.0.2/24", "")))
	r.must("Join", joinPorts(net2, ep2))
	r.kernel.moveIn("wfv" + ep2[:12])
	r.must("RevokeExternalConnectivity", ids(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net2, ep2, port))
	r.must("EndpointOperInfo", ids(net1, ep1))
	r.wantListening("tcp 0.0.0.0:8080 to 10.2.0.2:80", "tcp [::]:8080 to 10.2.0.2:80")
	r.idle()
}
