package ipam

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/ipam/space"
)

func TestTenantsDivideOneSubnetSeparately(t *testing.T) {
	l, all := newSites(t, 2)
	play(t, l, all, "blocks=site..tenant-red,10.44.0.0/24", `
		alpha: pool local 10.44.0.0/24 space=site tenant=red -> P
		beta: pool local 10.44.0.0/24 space=site tenant=red -> P
		beta: pool local 10.44.0.0/24 space=site tenant=blue -> blocks=site..tenant-blue,10.44.0.0/24
		alpha: addr P 10.44.0.1 -> 10.44.0.1/24
		beta: addr P 10.44.0.1 -> error: …host alpha uses it
		beta: addr blocks=site..tenant-blue,10.44.0.0/24 10.44.0.1 -> 10.44.0.1/24
		beta: pool global 10.44.0.0/24 tenant=red -> error: ipam option tenant=red: a swarm…
		beta: pool local 10.44.0.0/24 tenant=red dhcp=eth0 -> error: ipam option tenant=red: with dhcp…
		beta: pool local 10.44.0.0/24 tenant=red server=unix:s -> error: ipam option tenant=red: with server…
		beta: pool local 10.44.0.0/24 tenant=a/b -> error: ipam option tenant=a/b: not the name…`)
}

// tenantNetworks is a driver whose tenants have different networks.
type tenantNetworks struct {
	Driver
	ids map[string][]string // by tenant
}

func (d tenantNetworks) NetworksWith(tenant string, _ netip.Prefix) []string { return d.ids[tenant] }

func TestTenantOfNewNetworkSurvivesRestartAndIsNeverGuessed(t *testing.T) {
	h := newTestHost(t)
	subnet := netip.MustParsePrefix("10.0.0.0/24")
	h.do("pool local 10.0.0.0/24 tenant=red")
	h.do("pool local 10.0.0.0/24 tenant=blue")
	h.restart()
	networks := map[string][]string{}
	h.driver = tenantNetworks{h.driver, networks}
	if name, err := h.TenantOfNewNetwork(t.Context(), space.Local, subnet); err == nil {
		t.Errorf("two pools wait, and the tenant is %q", name)
	}
	networks["red"] = []string{localID}
	if name, err := h.TenantOfNewNetwork(t.Context(), space.Local, subnet); name != "blue" {
		t.Errorf("tenant %q, %v", name, err)
	}
	if h.tryTurn(space.Pool{Space: space.LocalOf("red"), Prefix: subnet}, false) {
		t.Error("red has its turn while blue waits for its network")
	}
}

func TestTenantsShareOneSubnetSeparatelyInEtcd(t *testing.T) {
	_, all := newHosts(t, 2)
	expect(t, all, `
		alpha: pool local fd44::/64 space=site tenant=red -> space=site..tenant-red,fd44::/64
		beta: pool local fd44::/64 space=site tenant=red -> space=site..tenant-red,fd44::/64
		beta: pool local fd44::/64 space=site tenant=blue -> space=site..tenant-blue,fd44::/64
		beta: pool local fd45::/64 space=site tenant=red -> space=site..tenant-red,fd45::/64
		alpha: pool local fd45::/80 space=site tenant=red -> error: …in space site (tenant red)…
		alpha: addr space=site..tenant-red,fd44::/64 fd44::5 -> fd44::5/64
		beta: addr space=site..tenant-red,fd44::/64 fd44::5 -> error: …alpha…
		beta: addr space=site..tenant-blue,fd44::/64 fd44::5 -> fd44::5/64`)
}

func TestSavedBindingsReturnOnlyToTheirTenant(t *testing.T) {
	h := newTestHost(t)
	h.do("pool local 10.0.0.0/24 tenant=red")
	h.do("addr tenant=red,10.0.0.0/24 for web")
	h.do("addr tenant=red,10.0.0.0/24 for db")
	h.do("free tenant=red,10.0.0.0/24 10.0.0.2")
	h.do("unpool tenant=red,10.0.0.0/24")
	h.restart()
	for _, c := range []struct{ tenant, want string }{{"blue", "10.0.0.1/24"}, {"red", "10.0.0.2/24"}} {
		pool := h.do("pool local 10.0.0.0/24 tenant=" + c.tenant)
		if got := h.do("addr " + pool + " for db"); got != c.want {
			t.Errorf("db of %s: %s, want %s", c.tenant, got, c.want)
		}
	}
}

func TestFirstContainerEndsTheWaitForAnotherDriversNetwork(t *testing.T) {
	h := newTestHost(t)
	subnet := netip.MustParsePrefix("10.0.0.0/24")
	h.do("pool local 10.0.0.0/24 tenant=red")
	h.do("pool local 10.0.0.0/24 tenant=blue")
	h.restart()
	h.do("gw tenant=red,10.0.0.0/24")
	if name, err := h.TenantOfNewNetwork(t.Context(), space.Local, subnet); err == nil {
		t.Errorf("red has only a gateway, and the tenant is %q", name)
	}
	h.do("addr tenant=red,10.0.0.0/24")
	if name, err := h.TenantOfNewNetwork(t.Context(), space.Local, subnet); name != "blue" {
		t.Errorf("tenant %q, %v", name, err)
	}
}

func TestAddressCommandsNeverGuessTheTenant(t *testing.T) {
	h := newTestHost(t)
	for _, tenant := range []string{"red", "blue"} {
		h.do("addr " + h.do("pool local 10.0.0.0/24 tenant="+tenant) + " for db")
	}
	h.do("unpool tenant=red,10.0.0.0/24")
	for _, o := range []Order{{Do: "forget", Name: "db"}, {Do: "forget", Address: netip.MustParseAddr("10.0.0.1")}} {
		if done, err := h.Execute(t.Context(), o); err == nil || !strings.Contains(err.Error(), "`--space tenant=blue` or `--space tenant=red`") {
			t.Errorf("%+v: %s, %v", o, done, err)
		}
	}
	if _, err := h.commandPool(Order{Do: "forget", Name: "db", Space: "blue"}); err == nil || !strings.Contains(err.Error(), "--space tenant=blue") {
		t.Errorf("a tenant as the space: %v", err)
	}
	for _, name := range []string{"tenant=red", "tenant=blue"} {
		if _, err := h.Execute(t.Context(), Order{Do: "forget", Name: "db", Space: name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTenantNameSelectsItsSharedPool(t *testing.T) {
	_, all := newHosts(t, 1)
	all[0].do("pool local 10.44.0.0/24 space=s tenant=red")
	all[0].do("pool local 10.44.0.0/24 space=s tenant=blue")
	o := Order{Do: "reserve", Space: "tenant=red", Name: "db", Address: netip.MustParseAddr("10.44.0.30")}
	if _, err := all[0].Execute(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	expect(t, all, `
		alpha: addr space=s..tenant-red,10.44.0.0/24 for db -> 10.44.0.30/24
		alpha: addr space=s..tenant-blue,10.44.0.0/24 for db -> 10.44.0.1/24`)
}
