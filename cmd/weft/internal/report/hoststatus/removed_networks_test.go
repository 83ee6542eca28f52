package hoststatus

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestStatusShowsNamesAndPortsOfRemovedNetworks(t *testing.T) {
	h, end := Empty(), time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	h.Phase = Serving
	h.Networks = []status.Network{{ID: "n", Name: "shop"}}
	h.RemovedPolicies = []status.RemovedPolicy{{Name: "shop", Policy: "policy=closed\nallow lan -> * tcp 80\n"}}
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
		"! network shop: a network was removed with a policy", "closed until its policy of `weft policy set` is back",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the status lacks %q:\n%s", want, text)
		}
	}
}

func TestStatusReportsPoliciesThatOverrideOrWait(t *testing.T) {
	h := Empty()
	h.Phase = Serving
	h.Networks = []status.Network{
		{ID: "n1", PolicyByCommand: true, PolicyStoredAs: "blog_default", PolicyOverridesCompose: true},
		{ID: "n2", PolicyByCommand: true, PolicyStoredAs: "wiki_default"}, {ID: "n3"}, {ID: "n4"},
	}
	h.RemovedPolicies = []status.RemovedPolicy{
		{Name: "gone"}, {Name: "lab"}, {Name: "copied", InEffectOn: []string{"n4"}}, {Name: "shop_default", RefusesContainers: true},
	}
	h.SetNames(map[string]string{"n1": "blog_default", "n2": "wiki_default", "n3": "lab", "n4": "copied"}, nil)
	var got []string
	for _, f := range h.Findings() {
		got = append(got, string(f.Code)+" "+f.Subject)
		if name := strings.TrimPrefix(f.Subject, "network "); !strings.Contains(f.Do, "`weft policy forget "+name+"`") {
			t.Errorf("the finding about %s has no way back: %s", name, f.Do)
		}
	}
	slices.Sort(got)
	if want := []string{"policy-lost network lab", "policy-lost network shop_default", "policy-overridden network blog_default"}; !slices.Equal(got, want) {
		t.Errorf("findings: %q, want %q", got, want)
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
