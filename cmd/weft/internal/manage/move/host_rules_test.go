package move

import (
	"fmt"
	"strings"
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
		p := planOf(from, network{})
		p.containers = []engine.Container{c}
		p.move.Members = []member{p.move.memberOf(c)}
		p.move.Baseline.Networks = compare.Networks{"proxy": from.compared()}
		p.request.Driver = "weft"
		p.options.Services = []compare.Service{compare.ServiceOf(c, nil)}
		p.options.Rules.List = iptablesRules("-A DOCKER-USER " + rule)
		if err := p.planOnWeft(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, n := range p.bothWays() {
			if got := p.move.endpointOn(n, p.move.Members[0]).IPAMConfig.IPv4Address; got != want.address {
				t.Errorf("%s: web gets %q on %s, want %q", rule, got, n.Driver, want.address)
			}
		}
		if got := p.To.Options[record.OptionBridgeName]; got != want.bridge {
			t.Errorf("%s: the bridge is %q, want %q", rule, got, want.bridge)
		}
	}
}

func TestUndoIsRefusedWithoutDockersChains(t *testing.T) {
	p := planOf(network{Driver: "weft"}, network{Driver: "bridge"})
	p.options.Undo = true
	p.options.Rules.Iptables = []hostrules.IptablesListing{{Program: "iptables", Text: "*filter\n:FORWARD DROP [0:0]\n"}}
	if err := p.prepareWayBack(t.Context()); !strings.Contains(fmt.Sprint(err), "first restart Docker") {
		t.Errorf("got %v, want the advice to restart Docker", err)
	}
	p.options.Rules.Iptables[0].Text += ":DOCKER - [0:0]\n"
	if err := p.options.CheckWayBack(p.info); err != nil {
		t.Errorf("with the chain: %v", err)
	}
}

func TestKeptAddressesAreNotSaidToChange(t *testing.T) {
	p := planOf(network{Name: "proxy", Driver: "bridge"}, network{})
	p.move.Baseline.Networks = compare.Networks{"proxy": {Kept: compare.Addresses{"web": nil}}}
	p.noteDifferences()
	if got := strings.Join(p.notes, "\n"); strings.Contains(got, "Addresses") || !strings.Contains(got, "Host ports") {
		t.Errorf("got %q, want a warning about host ports alone", got)
	}
}

// iptablesRules parses the lines of iptables-save.
func iptablesRules(saved string) []hostrules.Rule {
	return hostrules.ParseIptables(hostrules.IptablesListing{Program: "iptables", Text: saved})
}
