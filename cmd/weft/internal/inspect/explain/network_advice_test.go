package explain

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/engine"
)

func TestHostAccessToMacvlanTakesOneCommand(t *testing.T) {
	for driver, want := range map[string]string{
		"weft:latest": "weft network update blue -o host_access=true",
		"macvlan":     "weft migrate --network blue -o host_access=true",
	} {
		f := vlanFacts("false")
		f.From = Side{Kind: ThisHost, Name: "host", Addr: far}
		f.Outcome = nettrace.Silent
		f.Host.Route.Link = f.Host.Links[0].Index
		f.engineNetworks = []engine.Network{{ID: "n1", Name: "blue", Driver: driver}}
		if driver == "macvlan" {
			f.Networks = nil
		}
		if a := Explain(f); a.Code != NoHostAccess || !strings.HasSuffix(a.Do, "its VPN clients: "+want) {
			t.Errorf("%s: got %s and %q, want %q", driver, a.Code, a.Do, want)
		}
	}
}

func TestEgressRemedyKeepsTheList(t *testing.T) {
	for list, to := range map[string]Side{
		"*.a.test,b.test:22":    {Kind: Address, Name: "b.test", Named: true, Addr: far},
		"*.a.test,192.0.2.9:22": {Kind: Address, Addr: far},
		"*.a.test,[fd00::9]:22": {Kind: Address, Addr: netip.MustParseAddr("fd00::9")},
	} {
		f := facts()
		f.To = to
		f.Port = 22
		f.Networks[0].Options = map[string]string{"egress_allow": "*.a.test"}
		if got, want := f.egressRefused().do, "all containers of network blue: weft network update blue -o egress_allow='"+list+"'"; !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if _, err := allowlist.Parse(list); err != nil {
			t.Error(err)
		}
	}
}

func TestRouteRemedyKeepsTheRoutes(t *testing.T) {
	f := facts()
	f.Networks[0].Subnets = []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24"), Gateway: "10.1.0.1"}}
	f.engineNetworks = []engine.Network{{ID: "n1", Name: "blue"}}
	f.engineNetworks[0].Options = map[string]string{"routes": "10.9.0.0/16 via 10.1.0.1\n"}
	const want = "weft network update blue -o routes='10.9.0.0/16 via 10.1.0.1,192.0.2.9/32 via 10.1.0.1'"
	if got := f.routeAdvice(f.From.Endpoints[0], far); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
