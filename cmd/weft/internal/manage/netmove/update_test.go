package netmove

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/docker"
	"github.com/weftnet/weft/cmd/weft/internal/manage/steps"
	"github.com/weftnet/weft/driver/status"
)

func TestUpdateAppliesOrRefusesChanges(t *testing.T) {
	const overlay, lan = `"mode":"Overlay"`, `"mode":"macvlan","parent":"eth0"`
	for _, c := range []struct{ options, changes, want string }{
		{``, `"Options":{"deny":"a -> b"}`, "weft policy set shop FILE"},
		{`"policy":"closed"`, `"Options":{"policy":""}`, "weft policy set shop FILE"},
		{`"policy":"closed"`, `"Options":{"fastpath":"true"}`, "network shop: option"},
		{lan, `"Options":{"parent":"eth1"}`, "cannot change"},
		{lan, `"Options":{"host_acess":""}`, "host_access"},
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
		const format = `{"From":{"Name":"shop","Driver":"weft","IPAM":{"Config":[{"Subnet":"10.1.0.0/24"}]},"Options":{%s}},"Changes":{%s}}`
		p := Plan{move: decode[journal](t, fmt.Sprintf(format, c.options, c.changes))}
		err := p.applyChanges()
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(p.move.To.createArgs(), " ")
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s with %s: got %s, want %s", c.options, c.changes, got, c.want)
		}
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
	p.options = Options{Network: "shop", Driver: "weft:latest"}
	p.options.Docker = docker.NewClient("")
	if err := p.readJournal(); !strings.Contains(fmt.Sprint(err), "weft network update shop -o mtu=") {
		t.Errorf("migrate: got %v", err)
	}
	p.options.Update = true
	if err := p.readJournal(); err != nil {
		t.Fatal(err)
	}
	for _, list := range [][]steps.Step{p.replaceSteps(p.move.To, true), p.replaceSteps(p.original(), false)} {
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
