package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
)

func TestSiteOfGroupIsExplainedByGroupsOfSender(t *testing.T) {
	const list = "pypi.org; app -> pay.test"
	for groups, want := range map[string]string{
		"app": "",
		"db":  "for group db of network blue: weft network update blue -o egress_allow='" + list + "; db -> pay.test:443'",
		"":    "for all containers of network blue: weft network update blue -o egress_allow='pypi.org,pay.test:443; app -> pay.test'",
	} {
		f := facts()
		f.Networks[0].Options = map[string]string{"egress_allow": list}
		f.Endpoints = []status.Endpoint{{ID: "a", Network: "n1", Groups: strings.Fields(groups)}}
		f.To = Side{Kind: Address, Name: "pay.test", Named: true, Addr: far}
		f.Port = 443
		if a := Explain(f); a.Reachable != (want == "") || !strings.HasSuffix(a.Do, want) {
			t.Errorf("groups %q: reachable %t, with the advice %q; want %q", groups, a.Reachable, a.Do, want)
		}
	}
}

func TestSenderWithEgressAllowAndOverlayIsAdvisedOneDNSServer(t *testing.T) {
	const advice, refused = "run a with --dns 1.1.1.1", "weft status refused"
	for server, want := range map[string]string{"": advice, "10.2.0.1": advice, "10.1.0.1": refused, "9.9.9.9": refused} {
		l := failedLookup()
		l.networks = []status.Network{
			{Options: map[string]string{"egress_allow": "pay.test"}, Subnets: []status.Subnet{{Gateway: "10.1.0.1"}}},
			{Options: map[string]string{"dns": "true"}, Subnets: []status.Subnet{{Gateway: "10.2.0.1"}}, Internal: true},
		}
		if server != "" {
			l.servers = []netip.Addr{netip.MustParseAddr(server)}
		}
		if c := l.settingsCause(); !strings.HasPrefix(c.do, want) {
			t.Errorf("--dns %q: %q, want %q", server, c.do, want)
		}
	}
}
