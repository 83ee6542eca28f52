package move

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
)

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// planOf returns the plan for a network and its successor.
func planOf(from, to network) *NetworkPlan {
	r := &replacement{From: from, To: to}
	return &NetworkPlan{Plan: &Plan{move: journal{Networks: []*replacement{r}}}, replacement: r}
}

// bothWays returns the plan's network as the move leaves it, and as a rollback does.
func (p *NetworkPlan) bothWays() []target { return slices.Concat(p.targets(true), p.targets(false)) }

func TestImmovableNetworksAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"Driver":"macvlan","Scope":"swarm"}`:                                                 "belongs to a swarm",
		`{"Name":"host"}`:                                                                      "stays as it is",
		`{"Driver":"null","ConfigOnly":true}`:                                                  "--config-from",
		`{"Driver":"other","Scope":"local"}`:                                                   "only bridge",
		`{"Scope":"local","Labels":{"com.docker.compose.project":"shop"}}`:                     "project shop",
		`{"Driver":"weft","Scope":"local","Options":{"mode":"overlay"}}`:                       "mode=overlay",
		`{"Driver":"weft","Scope":"local","IPAM":{"Driver":"weft","Options":{"dhcp":"eth0"}}}`: "option dhcp",
	} {
		p := planOf(decode[network](t, text), network{})
		p.request.Driver = "weft:latest"
		p.options.Undo = p.From.Driver == "weft"
		if err := p.checkNetwork(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestFixedAddressesStartFirstAndSharedNamespacesLast(t *testing.T) {
	all := decode[[]engine.Container](t, `[
		{"ID":"1","Name":"chained","HostConfig":{"NetworkMode":"container:2"}},
		{"ID":"2","Name":"side","HostConfig":{"NetworkMode":"container:4"}},
		{"ID":"3","Name":"dynamic","NetworkSettings":{"Networks":{"lan":{}}}},
		{"ID":"4","Name":"fixed","NetworkSettings":{"Networks":{"lan":{"IPAMConfig":{"IPv4Address":"192.0.2.2"}}}}},
		{"ID":"5","Name":"other","HostConfig":{"NetworkMode":"db"},"NetworkSettings":{"Networks":{"db":{}}}}]`)
	move := planOf(network{ID: "db0123456789ab", Name: "lan"}, network{}).move
	var names []string
	for _, c := range move.selectMembers(all) {
		names = append(names, c.Name)
	}
	if want := []string{"fixed", "dynamic", "side", "chained"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}

func TestAddressesThatTheMoveFixedStartAsDynamicOnes(t *testing.T) {
	all := decode[[]engine.Container](t, `[
		{"ID":"1","Name":"high","NetworkSettings":{"Networks":{"lan":{"IPAddress":"192.0.2.5"}}}},
		{"ID":"2","Name":"low","NetworkSettings":{"Networks":{"lan":{"IPAddress":"192.0.2.4","IPAMConfig":{"IPv4Address":"192.0.2.4"}}}}},
		{"ID":"3","Name":"elsewhere","NetworkSettings":{"Networks":{"lan":{},"db":{"IPAMConfig":{"IPv4Address":"10.0.0.9"}}}}},
		{"ID":"4","Name":"here","NetworkSettings":{"Networks":{"db":{},"lan":{"IPAMConfig":{"IPv4Address":"192.0.2.2"}}}}}]`)
	lan := decode[network](t, `{"Name":"lan","Driver":"weft","Options":{"mode":"macvlan"},"Labels":{"weft.migrate.addresses":"2=192.0.2.4"}}`)
	move := planOf(lan, network{}).move
	var names []string
	for _, c := range move.selectMembers(all) {
		names = append(names, c.Name)
	}
	if want := []string{"here", "elsewhere", "low", "high"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}

func TestIgnoredPortsDoNotOpenThroughAnotherNetwork(t *testing.T) {
	c := decode[engine.Container](t, `{"Name":"dns","HostConfig":{"PublishAllPorts":true},"NetworkSettings":{"Networks":{"lan":{},"proxy":{}}}}`)
	lan := decode[network](t, `{"Name":"lan","Driver":"macvlan","Options":{"parent":"eth0"}}`)
	p := planOf(lan, lan.onWeft("weft"))
	p.containers = []engine.Container{c}
	p.options.Services = []compare.Service{{Attachments: map[string]compare.Attachment{"lan": {}, "proxy": {}}}}
	p.move.Baseline.Networks = compare.Networks{"lan": lan.compared(), "proxy": {Driver: "bridge"}}
	if err := p.checkDivertedPorts(); !strings.Contains(fmt.Sprint(err), "would open through proxy") {
		t.Errorf("got %v", err)
	}
}

func TestRollbackRestoresBridgeNameThatRuleNeeds(t *testing.T) {
	for rule, want := range map[string]string{
		"-A DOCKER-USER -o br-0123456789ab -j DROP": "br-0123456789ab",
		"-A DOCKER-USER -o br-+ -j DROP":            "",
	} {
		p := planOf(network{ID: "0123456789abcdef", Name: "proxy", Driver: "bridge"}, network{})
		p.move.Baseline.Networks = compare.Networks{"proxy": p.From.compared()}
		p.options.Networks = []string{"proxy"}
		p.options.Rules.List = iptablesRules(rule)
		if got := p.original(p.replacement).Options[record.OptionBridgeName]; got != want {
			t.Errorf("%s: got %q, want %q", rule, got, want)
		}
	}
}
