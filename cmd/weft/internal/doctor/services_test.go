package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// A service is reported only if it has tasks and a virtual address that the plugin does not serve.
func TestUnservedServiceAddressIsReported(t *testing.T) {
	a, b, c := netip.MustParseAddr("10.45.0.2"), netip.MustParseAddr("10.45.0.3"), netip.MustParseAddr("10.45.0.4")
	p := Plugin{Host: hoststatus.Empty()}
	p.Networks = []status.Network{{ID: "green", VNI: 7, Services: []netip.Addr{a}}}
	f := Facts{Plugins: []Plugin{p}, Services: map[string][]engine.Service{"green": {
		{Name: "served", Addr: a, Tasks: []engine.Task{{Addr: c}}},
		{Name: "empty", Addr: c},
		{Name: "dnsrr", Tasks: []engine.Task{{Addr: c}}},
		{Name: "web", Addr: b, Tasks: []engine.Task{{Addr: c}}},
	}}}
	got := checkServices(f)
	if len(got) != 1 || got[0].Code != health.ServiceUnserved || got[0].Subject != "service web" {
		t.Errorf("%+v, want one about service web", got)
	}
}

func TestUnservedServiceNamesKernelInsteadOfSocket(t *testing.T) {
	for cause, host := range map[string]hostinfo.Host{
		"kernel 5.15.0 is too old": {Kernel: "5.15.0", TooOldFor: []hostinfo.Requirement{hostinfo.ServiceAddresses}},
		"user namespace":           {Lacks: []hostinfo.Feature{hostinfo.PacketWrites}},
	} {
		got := Facts{Host: host}.unservedService(Plugin{}, engine.Service{Name: "web"}).String()
		if !strings.Contains(got, cause) || !strings.Contains(got, "dnsrr web") || strings.Contains(got, "socket") {
			t.Errorf("%s: %s", cause, got)
		}
	}
}
