package project

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// planWithSender plans a project whose service web has added an address of its automatic subnet.
func planWithSender(t *testing.T, project, composeVersion string) *Plan {
	t.Helper()
	p := livePlan(t, project, nil)
	p.compose.version = composeVersion
	p.senders = []compare.Sender{{Service: "web", Network: "shop_default", Added: []netip.Prefix{netip.MustParsePrefix("172.18.0.66/32")}}}
	if err := cmp.Or(p.chooseNetworks(t.Context(), p.networks), p.planAllowedAddresses()); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestOverrideAllowsAddedAddressAndKeepsItsSubnet(t *testing.T) {
	p := planWithSender(t, "services: {web: {networks: {default: {driver_opts: {allowed_addresses: 10.0.0.5}}}}}", "2.27.1\n")
	for _, want := range []string{"subnet: 172.18.0.0/16\n", "allowed_addresses: 10.0.0.5,172.18.0.66\n"} {
		if !strings.Contains(p.newText, want) {
			t.Errorf("no %q in:\n%s", want, p.newText)
		}
	}
	const usersLines = "services:\n  web:\n    restart: always\n"
	if rest, err := usersPart(p.newText + "    restart: always\n"); rest != usersLines || err != nil {
		t.Errorf("--undo leaves %q, %v of an edited override; want %q", rest, err, usersLines)
	}
}

func TestGrantThatWeftCannotWriteHasARemedy(t *testing.T) {
	for _, c := range []struct{ project, version, remedy string }{
		{plainProject, "2.26.1-4", `antispoof: "false" below networks.default.driver_opts`},
		{plainProject + weftNetwork, "v2.40.3", `allowed_addresses: "172.18.0.66" below services.web.networks.default.driver_opts`},
	} {
		p := planWithSender(t, c.project, c.version)
		if len(p.grants) != 1 || p.grants[0].Obstacle == "" || !strings.Contains(p.grants[0].Remedy, c.remedy) {
			t.Errorf("Compose %s: got %+v, want an obstacle and %s", c.version, p.grants, c.remedy)
		}
		if strings.Contains(p.newText, "services") {
			t.Errorf("Compose %s gets:\n%s", c.version, p.newText)
		}
	}
	exempt := plainProject + `networks: {default: {driver_opts: {antispoof: "false"}}}`
	if p := planWithSender(t, exempt, "1.29.2"); len(p.grants) > 0 {
		t.Errorf("got %+v after the remedy", p.grants)
	}
}

func TestStandbyGetsANote(t *testing.T) {
	for project, want := range map[string]bool{
		"services: {web: {cap_add: [NET_ADMIN]}}":                                                           true,
		"services: {web: {}, vrrp: {privileged: true, network_mode: 'service:web'}}":                        true,
		"services: {web: {cap_add: [NET_ADMIN], networks: {default: {driver_opts: {antispoof: 'false'}}}}}": false,
		plainProject: false,
	} {
		p := livePlan(t, project, nil)
		err := cmp.Or(p.chooseNetworks(t.Context(), p.networks), p.planAllowedAddresses())
		notes := fmt.Sprint(p.notes)
		got := strings.Contains(notes, "keepalived standby") && strings.Contains(notes, "allowed_addresses below services.web.networks.default")
		if got != want || len(p.grants) > 0 || err != nil {
			t.Errorf("%s: got %s, %v, %v", project, notes, p.grants, err)
		}
	}
}
