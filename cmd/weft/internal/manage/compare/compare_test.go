package compare

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostrules"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func mustContainer(t *testing.T, text string) (c engine.Container) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestHealthyContainerMustBeHealthyAgain(t *testing.T) {
	for status, want := range map[string]string{
		"healthy":                     "<nil>",
		"starting":                    errHealthPending.Error(),
		"starting, FailingStreak: 1":  "db no longer passes its health check",
		"unhealthy, FailingStreak: 3": "db no longer passes its health check",
	} {
		c := mustContainer(t, "{Name: db, State: {Status: running, Health: {Status: "+status+"}}}")
		if got := fmt.Sprint(Probe{Healthy: true}.run(t.Context(), map[string]engine.Container{"": c})); got != want {
			t.Errorf("%s: got %s, want %s", status, got, want)
		}
	}
}

func TestObservedChangesAreFoundAfterJournalRoundTrip(t *testing.T) {
	web := Service{Name: "web", Attachments: map[string]Attachment{"shop_default": {}}}
	old := Observation{Ports: listeners{"80/tcp": {"127.0.0.1"}}, Links: map[string]link{"shop_default": {"eth0", 1300}}}
	written := Baseline{Networks: Networks{"shop_default": {Driver: "bridge"}}, Replicas: map[string]Observation{"web-1": old, "db-1": {Ports: listeners{}}}}
	data, err := json.Marshal(written)
	if err != nil {
		t.Fatal(err)
	}
	var read Baseline
	if err := json.Unmarshal(data, &read); err != nil || !reflect.DeepEqual(read, written) {
		t.Fatalf("got %v, %v; want %v", read, err, written)
	}
	c := mustContainer(t, "NetworkSettings: {Networks: {shop_default: {EndpointID: a}}}")
	ports := listenersOf(c, map[string][]status.Port{"a": {{Proto: "tcp", Host: "0.0.0.0:80", Container: netip.MustParseAddrPort("10.0.0.2:80")}}})
	now := Observation{ports, map[string]link{"shop_default": {"eth1", 1500}}, [2]string{"shop_default"}}
	got := fmt.Sprint(web.observedChanges(old, now))
	for _, want := range []string{"Opens: web publishes 80/tcp at 0.0.0.0", "1500 instead of 1300", "eth1 instead of eth0", "Opens: the default route"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
}

func TestInterfaceNamesThatDockerWouldNumberAreFound(t *testing.T) {
	before := Networks{"app": {Driver: "bridge"}, "proxy": {Driver: "bridge"}}
	after := Networks{"app": {Driver: "weft"}, "proxy": {Driver: "bridge"}}
	for _, c := range []struct{ app, proxy, want string }{
		{"eth0", "eth1", "[] <nil>"},
		{"lan0", "", "[] <nil>"},
		{"eth0", "", "instead of eth0"},
		{"lan", "", "instead of lan"},
		{"eth1", "eth0", "might not start"},
	} {
		web := Service{Attachments: map[string]Attachment{"app": {InterfaceName: c.app}, "proxy": {InterfaceName: c.proxy}}}
		scope := Scope{Networks: []string{"app"}, Services: []Service{web}}
		if got := fmt.Sprint(scope.numberedInterfaces(before, after)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestOlderDockerKnowsPortsOnlyThroughTheGatewayNetwork(t *testing.T) {
	web := Service{PortReader: "Traefik", Attachments: map[string]Attachment{"app": {}, "proxy": {}}}
	before := Networks{"app": {Driver: "bridge"}, "proxy": {Driver: "bridge"}}
	for _, c := range []struct {
		moved       string
		major, want int
	}{{"app", 20, 1}, {"app", 29, 0}, {"proxy", 20, 0}} {
		after := maps.Clone(before)
		after[c.moved] = Network{Driver: "weft"}
		if got := (Scope{Services: []Service{web}}).unknownPorts(before, after, c.major); len(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestInterruptedPredictionFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	before, after := Networks{"shop": {Driver: "bridge"}}, Networks{"shop": {Driver: "weft:latest"}}
	notes, err := Scope{Networks: []string{"shop"}}.Predict(ctx, &Baseline{}, nil, before, after)
	if fmt.Sprint(err) != "interrupted" {
		t.Errorf("got %v, %v", notes, err)
	}
}

func TestNewSubnetOutsideWiderRuleOpens(t *testing.T) {
	const rules = "-A DOCKER-USER -d 172.16.0.0/12 -j DROP\n-A DOCKER-USER -d 10.0.0.0/8 -j DROP"
	scope := Scope{Networks: []string{"shop"}}
	scope.Rules.List = hostrules.ParseIptables(hostrules.IptablesListing{Program: "iptables", Text: rules})
	old := Network{ID: "0123456789abcdef", Name: "shop", Driver: "bridge"}
	old.IPAM.Config = []Pool{{Subnet: "172.18.0.0/16"}}
	for subnet, want := range map[string]bool{"172.16.0.0/24": false, "10.0.0.0/24": false, "192.168.0.0/24": true} {
		now := Network{Driver: "weft"}
		now.IPAM.Config = []Pool{{Subnet: subnet}}
		got := scope.ruleChanges(nil, Networks{"shop": old}, Networks{"shop": now})
		if slices.ContainsFunc(got, func(c Change) bool { return c.Effect == Opens }) != want {
			t.Errorf("%s: got %s", subnet, got)
		}
	}
}
