package hoststatus

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestStatusShowsNamesAndPortsOfRemovedNetworks(t *testing.T) {
	h, end := Empty(), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	h.Phase = Serving
	h.Networks = []status.Network{{ID: "n", Name: "shop", LostPolicyOf: "shop", LostPolicy: "policy=closed\nallow lan -> * tcp 80\n"}}
	h.SavedBindings = []poolstatus.SavedBinding{{Name: "db", Address: netip.MustParseAddr("10.2.0.3"), Pool: "10.2.0.0/24", Space: "weft-local", Expires: end}}
	h.RemovedNetworkPorts = []status.RemovedNetworkPorts{
		{Container: "db", Ports: []string{"5432:5432/tcp"}, Subnets: []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")}, Expires: end},
		{Container: "web", Ports: []string{"8080:80/tcp"}, Network: "n", LostPolicyOf: "shop", LostPolicy: "policy=closed\nallow lan -> * tcp 80\n"},
	}
	var text string
	for _, row := range append(h.networks(false), h.names(false)...) {
		text += strings.Join(row, " ") + "\n"
	}
	for _, want := range []string{
		"db 10.2.0.3 - 10.2.0.0/24 weft-local network removed, kept until 2026-03-01\n",
		"removed network 10.2.0.0/24: remembers 5432:5432/tcp for db until 2026-03-01\n",
		"! network shop: the policy from `weft policy set` was lost", "8080:80/tcp of web stays closed",
		"`weft publish web 8080:80/tcp`",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the status lacks %q:\n%s", want, text)
		}
	}
	const do = `printf '%s\n' 'policy=closed' 'allow lan -> * tcp 80' | weft policy set shop - && docker restart web`
	list := h.Findings()
	if len(list) != 1 || list[0].Code != health.PolicyLost || list[0].Do != do || !strings.Contains(list[0].Compose, "policy: closed") {
		t.Errorf("findings: %+v", list)
	}
}

func TestStatusWarnsOfLostPolicyWithoutPorts(t *testing.T) {
	h := Empty()
	h.Phase = Serving
	h.Networks = []status.Network{{ID: "n", Name: "shop", LostPolicyOf: "shop", LostPolicy: "policy=closed\n"}}
	rows := h.networks(false)
	if last := rows[len(rows)-1][0]; !strings.HasPrefix(last, "! network shop: the policy from `weft policy set` was lost") {
		t.Errorf("the status ends with %q", last)
	}
	const do = `printf '%s\n' 'policy=closed' | weft policy set shop -`
	list := h.Findings()
	if len(list) != 1 || list[0].Code != health.PolicyLost || list[0].Do != do || !strings.Contains(list[0].Compose, "policy: closed") {
		t.Errorf("findings: %+v", list)
	}
}

func TestLostPolicyCanBeForgottenByItsNetworksName(t *testing.T) {
	for owner, offered := range map[string]bool{"shop": true, "": false} {
		h := Empty()
		h.Phase = Serving
		h.Networks = []status.Network{{ID: "n", Name: "shop", LostPolicyOf: owner, LostPolicy: "policy=closed\n"}}
		list := h.Findings()
		if len(list) != 1 || strings.Contains(list[0].Follows, "`weft policy forget "+owner+"`") != offered {
			t.Errorf("the policy of %q: %+v", owner, list)
		}
	}
}

func TestOverviewHasOneLineForNamesOfRemovedNetworks(t *testing.T) {
	h := Empty()
	h.Phase = Serving
	h.SavedBindings = []poolstatus.SavedBinding{{Name: "shop-db"}, {Name: "shop-web"}}
	const summary = "names remembered from removed networks: 2; `weft status pools` lists them\n"
	if text := h.text(Form{}); !strings.Contains(text, summary) || strings.Contains(text, "shop-") {
		t.Errorf("weft status:\n%s", text)
	}
	if text := h.text(Form{Sections: []string{"pools"}}); strings.Count(text, "shop-") != 2 {
		t.Errorf("weft status pools:\n%s", text)
	}
}
