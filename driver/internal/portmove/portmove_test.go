package portmove

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCheckRefusesOtherHostsTenantsAndAddresses(t *testing.T) {
	e := record.Endpoint{Added: []record.Mapping{{Port: 80}}}
	container := netip.MustParseAddrPort("10.1.0.2:80")
	ports := []record.PublishedPort{
		{Host: netip.MustParseAddrPort("0.0.0.0:8080"), Container: container},
		{Host: netip.MustParseAddrPort("[::]:8080"), Container: container},
	}
	for name, c := range map[string]struct{ from, to record.Network }{
		"equal":      {},
		"all hosts":  {to: record.Network{Options: record.Options{Publish: record.PublishAll}}},
		"tenant":     {from: record.Network{Tenant: "red"}},
		"added port": {from: record.Network{Options: record.Options{HostBinding: netip.MustParseAddr("127.0.0.1")}}},
	} {
		if err := Check(ports, c.from, c.to, e); (err == nil) != (name == "equal") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCompatibleClosedPortsKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "closed-ports", Closed{})
}
