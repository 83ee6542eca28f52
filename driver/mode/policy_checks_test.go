package mode

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allowlist"
)

// A connection to a name in egress_allow ends at the host, so a policy could not distinguish it from other connections
// to the host.
func TestEgressAllowRejectsPolicyThatLimitsEgress(t *testing.T) {
	names, err := allowlist.Parse("site.example")
	if err != nil {
		t.Fatal(err)
	}
	for rules, refused := range map[string]bool{
		"":                              false,
		"allow web -> db tcp 80":        false,
		"deny * -> *":                   false,
		"deny internet -> web":          false,
		"deny web -> internet":          true,
		"deny web -> any":               true,
		"allow web -> internet tcp 443": true,
		"egress_policy=internet":        true,
		"egress_policy=none":            true,
	} {
		p, err := policy.Parse("policy=closed\n" + rules)
		if err != nil {
			t.Fatalf("%q: %v", rules, err)
		}
		n := record.Network{Options: record.Options{EgressAllow: names, Egress: record.EgressDriver, Policy: p}}
		if err := checkEgressAllow(n); (err != nil) != refused {
			t.Errorf("%q: %v", rules, err)
		}
	}
}

// The rules of dns=true would lead queries for the gateway past the egress proxy.
func TestEgressAllowKeepsAllQueriesOfNetworkWithDNS(t *testing.T) {
	gateway := netip.MustParsePrefix("10.1.0.1/24")
	n := record.Network{Options: record.Options{DNS: true}, Subnets: []record.Subnet{{Pool: gateway.Masked(), Gateway: gateway}}}
	if len(dnsElements(n, "br")) == 0 {
		t.Error("without egress_allow, the gateway serves no DNS")
	}
	n.Options.EgressAllow = allowlist.List{{Name: "site.example"}}
	if err := checkDNS(n); err != nil {
		t.Error(err)
	}
	if list := dnsElements(n, "br"); len(list) > 0 {
		t.Errorf("elements: %v", list)
	}
}

func TestPolicyOnMacvlanIsRefusedWithAdviceOnExistingBridge(t *testing.T) {
	n := record.Network{Mode: record.ModeMacvlan, Options: record.Options{Policy: policy.Policy{Closed: true}}}
	if err := checkNoPolicy(n); err == nil || !strings.Contains(err.Error(), "-o bridge=br0") {
		t.Error(err)
	}
}
