package netmove

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

func TestMoveAndRollbackKeepWhatTheHostsRulesName(t *testing.T) {
	for rule, want := range map[string]struct{ address, bridge string }{
		"-d 172.18.0.2/32 -j ACCEPT": {address: "172.18.0.3"},
		"-d 172.18.0.0/16 -j ACCEPT": {},
		"-i br-+ -j ACCEPT":          {bridge: "br-0123456789ab"},
	} {
		c := decode[engine.Container](t, `{"Id":"1","Name":"web","NetworkSettings":{"Networks":{"proxy":{"IPAddress":"172.18.0.3"}}}}`)
		from := decode[network](t, `{"Id":"0123456789abcdef","Name":"proxy","Driver":"bridge","IPAM":{"Config":[{"Subnet":"172.18.0.0/16"}]}}`)
		p := Plan{containers: []engine.Container{c}, move: journal{From: from}}
		p.move.Members = []member{p.move.memberOf(c)}
		p.move.Baseline.Networks = compare.Networks{"proxy": from.compared()}
		p.options.Driver = "weft"
		p.options.Services = []compare.Service{compare.ServiceOf(c)}
		p.options.Rules.List = hostrules.ParseIptables("iptables", "-A DOCKER-USER "+rule)
		if err := p.planOnWeft(); err != nil {
			t.Fatal(err)
		}
		for _, n := range []network{p.move.To, p.original()} {
			if got := p.move.endpointOn(n, p.move.Members[0]).IPAMConfig.IPv4Address; got != want.address {
				t.Errorf("%s: web gets %q on %s, want %q", rule, got, n.Driver, want.address)
			}
		}
		if got := p.move.To.Options[record.OptionBridgeName]; got != want.bridge {
			t.Errorf("%s: the bridge is %q, want %q", rule, got, want.bridge)
		}
	}
}
