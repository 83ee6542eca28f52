package move

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/handover"
)

func TestUpdateAppliesOrRefusesChanges(t *testing.T) {
	const overlay, lan = `"mode":"Overlay"`, `"mode":"macvlan","parent":"eth0"`
	for _, c := range []struct{ options, changes, want string }{
		{``, `"Options":{"deny":"a -> b"}`, "weft policy set shop FILE"},
		{`"policy":"closed"`, `"Options":{"policy":""}`, "weft policy set shop FILE"},
		{`"policy":"closed"`, `"Options":{"fastpath":"true"}`, "network shop: option"},
		{lan, `"Options":{"parent":"eth1"}`, "cannot change"},
		{``, `"Options":{"keep":"1h"}`, "-o keep: is an --ipam-opt, which cannot change"},
		{``, `"Options":{"host_access":"true"}`, "belongs to mode macvlan, ipvlan, and the mode bridge of network shop cannot change"},
		{lan, `"Options":{"rate_in":"1mbit"}`, "could limit or mark its packets, and the mode macvlan of network shop cannot change"},
		{lan, `"Options":{"host_acess":""}`, "host_access"},
		{`"bridge":"ovs:br0"`, `"Options":{"vlan":"20"}`, "cannot change"},
		{lan, `"Options":{"host_address":"10.1.0.9"}`, "without host_access=true"},
		{lan, `"Options":{"host_address":"10.1.0.1","host_access":"true"}`, "-o host_address=10.1.0.1"},
		{`"mode":"ipvlan","parent":"eth0","ipvlan_mode":"L3"`, `"IPv6":true`, "/24 -o ipvlan_mode=L3"},
		{`"mode":"routed"`, `"Options":{"egress":"none"}`, "conflicts with egress=none"},
		{`"mode":"routed"`, `"Options":{"mtu":"1400"}`, "-o mtu=1400 -- shop"},
		{overlay + `,"policy":"closed"`, `"Options":{"publish":"all","egress":"driver"}`, "conflicts with a policy"},
		{`"host_firewall":"true"`, `"Options":{"egress":"none"}`, "-o host_firewall= removes it"},
		{lan, `"IPv6":true`, "--subnet fec0:7766:"},
		{overlay, `"Options":{"mtu":"1300"}`, "all hosts"},
		{overlay, `"Options":{"encrypted":""}`, "all hosts"},
		{overlay, `"IPv6":true`, "all hosts"},
		{overlay, `"Options":{"dns":"true"}`, "-o dns=true -o mode"},
		{`"com.docker.network.driver.mtu":"1500"`, `"Options":{"mtu":"1400"}`, "/24 -o mtu=1400 -- shop"},
		{`"mtu":"1400"`, `"Options":{"mtu":""}`, "/24 -- shop"},
		{`"masquerade_bridges":"true"`, `"Options":{"egress":"engine"}`, "/24 -o egress=engine -- shop"},
		{``, `"Options":{"routes":"10.9.0.0/24 via 10.1.0.9"}`, "-o routes="},
		{``, `"Options":{"egress_allow":"example.com"}`, "-o egress_allow="},
		{``, `"Options":{"dns":"true","discovery":"mdns","host_firewall":"true"}`, "-o host_firewall=true -- shop"},
	} {
		p := updateOf(t, c.options, "", "")
		p.From.IPAM.Driver = ""
		p.move.Changes = decode[Changes](t, "{"+c.changes+"}")
		err := p.applyChanges()
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(p.To.createArgs(), " ")
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: got %s, want %s", c.options, c.changes, got, c.want)
		}
	}
}

// A network of Docker's has no options of weft's IPAM driver yet, so removing it would not help.
func TestMoveDoesNotAdviseRemovalForIPAMOption(t *testing.T) {
	changes := Changes{Options: map[string]string{"keep": "1h"}}
	err := changes.check(decode[network](t, `{"Name":"shop","Driver":"bridge"}`))
	if strings.Contains(fmt.Sprint(err), "remove the network") {
		t.Error(err)
	}
}

func TestUpdateWritesOutSubnetsOfPlugin(t *testing.T) {
	n := decode[network](t, `{"IPAM":{"Config":[{"Subnet":"0.0.0.0/0"},{"Subnet":"fd00::/64","IPRange":"fd00::/80"}]}}`)
	n.takeSubnets(decode[[]status.Subnet](t, `[{"pool":"192.0.2.0/24","gateway":"192.0.2.9"},{"pool":"fd00::/64","gateway":"fe80::1"}]`))
	const want = "--subnet 192.0.2.0/24 --gateway 192.0.2.9 --subnet fd00::/64 --ip-range fd00::/80 -- "
	if got := strings.Join(n.createArgs(), " "); !strings.HasSuffix(got, want) {
		t.Errorf("got %s", got)
	}
}

// The file is from an unfinished update on Docker 29. It must never change.
func TestStoredUpdateCreatesNetworkWithItsPolicy(t *testing.T) {
	data, err := os.ReadFile("testdata/update-journal.json")
	if err != nil {
		t.Fatal(err)
	}
	p := planWithJournal(t, data)
	p.request = NetworkRequest{Network: "shop", Driver: "weft:latest"}
	if err := p.takeOver(); !strings.Contains(fmt.Sprint(err), "weft network update shop -o mtu=") {
		t.Errorf("migrate: got %v", err)
	}
	p.request.Update = true
	if err := p.takeOver(); err != nil {
		t.Fatal(err)
	}
	for _, list := range [][]steps.Step{p.createSteps(p.targets(true)), p.createSteps(p.targets(false))} {
		var out strings.Builder
		if err := (steps.Runner{Out: &out, DryRun: true}).Run(t.Context(), list...); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), "-o policy=closed") || !strings.Contains(out.String(), "-o antispoof=true") {
			t.Errorf("got:\n%s", out.String())
		}
	}
	if s := p.move.Handover; s.PolicySet == 0 || len(s.Reservations) != 1 || len(s.Predecessors) == 0 {
		t.Errorf("the state is incomplete: %+v", s)
	}
}

// updateOf returns the plan for a network with these options and IPAM options, before its changes are applied.
func updateOf(t *testing.T, options, ipamOptions, changes string) *NetworkPlan {
	t.Helper()
	const format = `{"Name":"shop","Driver":"weft","Options":{%s},"IPAM":{"Driver":"weft","Options":{%s},"Config":[{"Subnet":"10.1.0.0/24"}]}}`
	p := planOf(decode[network](t, fmt.Sprintf(format, options, ipamOptions)), network{})
	p.move.Changes.Options = decode[map[string]string](t, "{"+changes+"}")
	p.move.Handover = new(handover.State)
	return p
}

func TestUpdateAsksBeforeTrafficLeavesPolicy(t *testing.T) {
	for _, c := range []struct {
		options, changes string
		opens            bool
	}{
		{`"policy":"closed"`, `"egress":"Engine"`, true},
		{`"mode":"overlay","egress":"driver","deny":"a -> b"`, `"egress":"engine"`, true},
		{`"mode":"overlay","egress":"driver","deny":"a -> b"`, `"egress":""`, false},
		{`"mode":"overlay","policy":"closed"`, `"dns":"true"`, false},
		{`"policy":"open"`, `"egress":"engine"`, false},
	} {
		p := updateOf(t, c.options, "", c.changes)
		if err := p.applyChanges(); err != nil || p.NeedsConsent() != c.opens {
			t.Errorf("%+v: got %q, %v", c, p.notes, err)
		}
	}
}

func TestUpdateRefusesWhatWouldFailAfterRemoval(t *testing.T) {
	exposed := updateOf(t, `"mode":"overlay"`, "", `"dns":"true"`)
	exposed.move.Handover = decode[*handover.State](t, `{"HostAddrs":["10.1.0.250/24"]}`)
	misread := updateOf(t, "", `"client_id":"01-02-03"`, `"mtu":"1400"`)
	for want, p := range map[string]*NetworkPlan{"weft expose shop --remove": exposed, "ipam option client_id": misread} {
		if err := p.applyChanges(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestUpdateAndRollbackFixLANAddressesThatPluginForgets(t *testing.T) {
	const lan = `"mode":"macvlan","parent":"eth0"`
	for _, c := range []struct{ engine, options, ipamOptions, want string }{
		{"26.1.5", lan, "", "10.1.0.3"},
		{"26.1.5", `"bridge":"br0"`, "", "10.1.0.3"},
		{"29.0.0", lan, `"keep":"0"`, "10.1.0.3"},
		{"29.0.0", lan, `"keep":"7d"`, ""},
		{"29.0.0", lan, "", ""},
	} {
		p := updateOf(t, c.options, c.ipamOptions, `"mtu":"1400"`)
		p.info.ServerVersion = c.engine
		db := member{ID: "0123456789ab", Name: "db", Endpoints: map[string]engine.Endpoint{"shop": {IPv4: netip.MustParseAddr("10.1.0.3")}}}
		p.move.Members = []member{db}
		if err := errors.Join(p.applyChanges(), p.planUpdate()); err != nil {
			t.Fatal(err)
		}
		for _, n := range p.bothWays() {
			if got := p.move.endpointOn(n, db).IPAMConfig.IPv4Address; got != c.want {
				t.Errorf("%+v: got %q with %v", c, got, n.Options)
			}
		}
	}
}

func TestWarningAdmitsOnlyUpdateThatEndsIt(t *testing.T) {
	for warning, option := range map[string]string{
		"dns=true finds no containers: the plugin lacks Docker's socket":          "dns",
		"parent eth0: strict rp_filter drops the containers' packets to the host": "host_access",
	} {
		if !endsWarning([]string{option}, warning) || endsWarning([]string{"mtu"}, warning) {
			t.Errorf("%s: want only %s to end it", warning, option)
		}
	}
}

func TestComposeRefusalNamesWhatRecreationLoses(t *testing.T) {
	for version, advice := range map[string]string{"2.26.1": "docker compose down", "2.40.3": "--force-recreate"} {
		p := updateOf(t, `"policy":"closed"`, "", `"egress":"engine"`)
		p.From.Labels = map[string]string{"com.docker.compose.version": version}
		p.move.Handover = decode[*handover.State](t, `{"HostAddrs":["10.1.0.250/24"],"Reservations":[{"Name":"db","Address":"10.1.0.7"}]}`)
		if err := p.applyChanges(); err != nil {
			t.Fatal(err)
		}
		x := decode[*handover.Export](t, `{"Defaults":{"encrypted":"wireguard"},"UnsavedPorts":{"e":["80:80"]}}`)
		refusal, _ := errors.AsType[ComposeError](p.composeError(x, status.Network{}))
		got := refusal.Lines + refusal.Error()
		want := []string{advice, "encrypted: ", "# Opens: ", "weft address reserve db 10.1.0.7", "weft expose shop 10.1.0.250", "weft publish"}
		if slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(got, text) }) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestComposeRefusalAsksForNetworkKeyThatCompose1Omits(t *testing.T) {
	for _, c := range []struct {
		version, label string
		asks           bool
	}{
		{"1.29.2", "shop", true},
		{"1.29.2", "default", false},
		{"2.26.1", "shop", false},
	} {
		p := updateOf(t, "", "", `"mtu":"1400"`)
		p.From.Labels = map[string]string{"com.docker.compose.version": c.version, "com.docker.compose.network": c.label}
		refusal, _ := errors.AsType[ComposeError](p.composeError(&handover.Export{}, status.Network{}))
		if strings.HasPrefix(refusal.Lines, "# Replace shop below") != c.asks {
			t.Errorf("%+v: got %s", c, refusal.Lines)
		}
	}
}
