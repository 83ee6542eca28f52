//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	dnsRouteSetting = "DNS_DEFAULT_ROUTE"
	createSandbox   = "weft network create sandbox -o egress_allow=allowed.example"
	startAgent      = "start agent --network sandbox --dns " + vpnSite + " -p 8097:80"
	// sandboxSite is the address of allowed.example and other.example at the host's DNS server.
	sandboxSite = "93.184.215.14"
	dockerDNS   = "127.0.0.11"
)

// mayWithholdDNS reports whether the engine under test may be one that needs DNS_DEFAULT_ROUTE.
func mayWithholdDNS() bool { return harness.Suite.Version.Major < 26 }

// setsDNSRouteIfNeeded is a step that lets containers with egress_allow find names on every engine.
func setsDNSRouteIfNeeded(u *siteUser) {
	if mayWithholdDNS() {
		u.runs("weft set " + dnsRouteSetting + "=true")
	}
}

// limitedHost has the containers agent, on a network with egress_allow, and web, behind the egress gateway vpn. Both have
// --dns.
type limitedHost struct {
	*siteUser
	created string // the output of weft network create
}

const limitedWeb, limitedVPN = "example-web-1", "example-vpn-1"

func newLimitedHost(t *testing.T) limitedHost {
	t.Helper()
	h := limitedHost{siteUser: newSiteUser(t, oneHostSite(t))}
	e := h.e
	siteDNS(t, e, "--address=/allowed.example/other.example/"+sandboxSite)
	e.Net(t, "ip", "route", "replace", vpnSite, "via", harness.Client4)
	vpnProvider(t, e)
	e.LAN.Client.Net(t, "nft", "add counter ip count lan; add rule ip count in iifname lan0 tcp dport 7000 counter name lan")
	importWireGuardImage(t, e)
	e.Must(t, "import", "--change", substituteImages["nginx:alpine"], harness.Suite.Image, "nginx:alpine")
	if err := e.Compose(vpnFile, "example", "up", "-d"); err != nil {
		t.Fatal(err)
	}
	h.created = h.runs(createSandbox + " 2>&1")
	h.runs(startAgent)
	return h
}

func (h limitedHost) looksUp(container, name, server string) string {
	return nslookup(commandsIn(h.t, h.e, container), name, server)
}

// withholds reports whether Docker fails a query that the container's own server answers.
func (h limitedHost) withholds() bool {
	h.t.Helper()
	resolves(h.t, commandsIn(h.t, h.e, "agent"), "allowed.example", vpnSite, sandboxSite)
	var got string
	waittest.For(h.t, "Docker's answer", func() error {
		if got = h.looksUp("agent", "allowed.example", dockerDNS); got != sandboxSite && got != "SERVFAIL" {
			return fmt.Errorf("allowed.example: %s", got)
		}
		return nil
	})
	return got != sandboxSite
}

func (h limitedHost) hasDefaultRoute(container string) bool {
	h.t.Helper()
	return strings.Contains(h.runs("docker exec "+container+" ip route"), "default")
}

// follows types all commands of an advice, which must name its price first.
func (h limitedHost) follows(advice string) {
	h.t.Helper()
	remedyCase{says: []string{"default route", "second network", "private addresses", "the plugin restarts", dnsRouteSetting}}.wantWords(h.t, advice)
	for _, command := range remedy.Commands(advice) {
		h.pastes(command)
	}
}

func (h limitedHost) restartsContainers() { h.runs("docker restart -t 0 agent " + limitedWeb) }

// wantOnlyAllowedNames checks the names and ports of both containers.
func (h limitedHost) wantOnlyAllowedNames() {
	t := h.t
	t.Helper()
	wantSandboxWorks(h.siteUser)
	resolves(t, commandsIn(t, h.e, limitedWeb), "www.site.test", dockerDNS, vpnSite) // The host's server has another address.
	for _, port := range []string{":8096", ":8097"} {
		h.e.Sees(t, h.e.LAN.Client, harness.Host4+port, harness.Client4)
	}
}

// wantSandboxWorks checks the names and the published port of agent.
func wantSandboxWorks(u *siteUser) {
	t := u.t
	t.Helper()
	resolves(t, commandsIn(t, u.e, "agent"), "allowed.example", dockerDNS, sandboxSite)
	if got := u.runs("docker exec agent /probe get http://other.example/"); strings.TrimSpace(got) != "no such name" {
		t.Errorf("a name that is not allowed: %s", got)
	}
	w := parity.NewWorld(t, u.e, harness.Driver)
	// The host is the client: beside a bridge of Docker's, public addresses such as the LAN's get no reply.
	if got := w.DialFrom("host", "tcp", "lo:8097", "-wait", harness.Patience()); !strings.HasPrefix(got, "agent sees") {
		t.Fatalf("the published port: %s", got)
	}
}

// wantNothingLeaks checks that neither container reaches the LAN, also without the egress gateway, and that web then
// reaches nothing at all.
func (h limitedHost) wantNothingLeaks() {
	t, e := h.t, h.e
	t.Helper()
	w := parity.NewWorld(t, e, harness.Driver)
	w.PIDs["agent"] = e.ContainerPID(t, "agent")
	w.PIDs["web"] = e.ContainerPID(t, limitedWeb)
	wantClosed := func(from, to string) {
		t.Helper()
		if got := w.DialFrom(from, "tcp", to); strings.Contains(got, "sees") {
			t.Errorf("%s to %s: %s", from, to, got)
		}
	}
	wantClosed("agent", "client:7000")
	w.DialFrom("web", "tcp", "client:7000") // The client is the tunnel's other end too, so only its counter tells the path.

	e.Must(t, "stop", "-t", "0", limitedVPN)
	wantClosed("web", "client:7000")
	wantClosed("web", "name/"+vpnSite+":7000")
	if a, err := netip.ParseAddr(h.looksUp(limitedWeb, "www.site.test", dockerDNS)); err == nil {
		t.Errorf("without the egress gateway, web finds %s", a)
	}
	e.Must(t, "start", limitedVPN)
	for _, counter := range []string{"lan", "past"} {
		if n := providerCount(t, e, counter); n > 0 {
			t.Errorf("the client's counter %s has %d packets", counter, n)
		}
	}
}

// wantCountersWork is the control for wantNothingLeaks: the counters see the packets of an ordinary container.
func (h limitedHost) wantCountersWork() {
	h.t.Helper()
	h.runs("network open; start free --network open")
	w := parity.NewWorld(h.t, h.e, harness.Driver)
	w.PIDs["free"] = h.e.ContainerPID(h.t, "free")
	for _, c := range []struct{ to, counter string }{{"client:7000", "lan"}, {"name/" + vpnSite + ":7000", "past"}} {
		got := w.DialFrom("free", "tcp", c.to, "-wait", harness.Patience())
		if !strings.Contains(got, "sees") || providerCount(h.t, h.e, c.counter) == 0 {
			h.t.Errorf("to %s: %s, or the counter %s has missed it", c.to, got, c.counter)
		}
	}
}

// TestPrintedDNSDefaultRouteResolvesOnlyAllowedNames types the advice of weft network create, doctor and explain on an
// engine that withholds DNS queries. On any other, there must be no such advice, and doctor must advise against the setting.
func TestPrintedDNSDefaultRouteResolvesOnlyAllowedNames(t *testing.T) {
	harness.OnlyNightly(t, "a tunnel, and many restarts")
	t.Parallel()
	h := newLimitedHost(t)
	if h.hasDefaultRoute("agent") || h.hasDefaultRoute(limitedWeb) {
		t.Fatal("a container has a default route without the setting")
	}
	if h.withholds() {
		h.followsEachAdvice()
	} else {
		h.setsUnneededRoute()
	}
	h.wantCountersWork()
}

func (h limitedHost) followsEachAdvice() {
	t := h.t
	t.Helper()
	for i, follow := range []func(){h.followsCreate, h.followsDoctor, h.followsExplain} {
		if i > 0 {
			h.runs("weft set " + dnsRouteSetting + "=")
			h.restartsContainers()
			if !h.withholds() {
				t.Fatal("names still resolve without the setting")
			}
		}
		follow()
		h.wantOnlyAllowedNames()
		h.wantNothingLeaks()
	}
	if out := h.runs(createSandbox + " 2>&1"); strings.Contains(out, dnsRouteSetting) {
		t.Errorf("weft network create advises a setting that the plugin has: %s", out)
	}
	h.runs("start plain --network sandbox")
	if h.hasDefaultRoute("plain") {
		t.Error("a container without --dns has a default route")
	}
	h.wantNoFinding("dns-withheld", "dns-route-unneeded")
}

func (h limitedHost) followsCreate() {
	forCompose := h.runs(createSandbox + " --compose 2>&1 >/dev/null")
	if !strings.Contains(h.created, strings.TrimSpace(forCompose)) {
		h.t.Errorf("with --compose, the warning is %q; without: %s", forCompose, h.created)
	}
	h.follows(forCompose)
	h.restartsContainers()
}

func (h limitedHost) followsDoctor() {
	h.follows(remedyCase{finding: "dns-withheld"}.advice(h.siteUser))
}

func (h limitedHost) followsExplain() {
	resolves(h.t, commandsIn(h.t, h.e, limitedWeb), "www.site.test", vpnSite, vpnSite)
	for _, question := range []string{"agent allowed.example:443", limitedWeb + " www.site.test:7000"} {
		h.follows(remedyCase{cause: "name-unknown", question: question}.advice(h.siteUser))
	}
}

// setsUnneededRoute gives the plugin the setting, as it has after an upgrade of the engine.
func (h limitedHost) setsUnneededRoute() {
	t := h.t
	t.Helper()
	if strings.Contains(h.created, dnsRouteSetting) {
		t.Errorf("weft network create advises the setting: %s", h.created)
	}
	h.wantNoFinding("dns-withheld", "dns-route-unneeded")
	h.runs("weft set " + dnsRouteSetting + "=true")
	h.restartsContainers()
	h.wantOnlyAllowedNames()
	h.wantNothingLeaks()
	if mayWithholdDNS() { // Its next update may need the setting.
		return
	}
	for _, command := range remedy.Commands(remedyCase{finding: "dns-route-unneeded"}.advice(h.siteUser)) {
		h.pastes(command)
	}
	h.restartsContainers()
	if h.hasDefaultRoute("agent") {
		t.Error("the default route outlives the setting")
	}
	h.wantOnlyAllowedNames()
	h.wantNoFinding("dns-route-unneeded")
}

func (h limitedHost) wantNoFinding(codes ...string) {
	h.t.Helper()
	findings, err := h.findings()
	if err != nil {
		h.t.Fatal(err)
	}
	for _, f := range findings {
		if slices.Contains(codes, f.Code) {
			h.t.Errorf("doctor reports %+v", f)
		}
	}
}

// TestDNSDefaultRouteKeepsNamesAndPortsBesideSecondNetwork connects a container to networks of both drivers, whose names
// win and lose the default route.
//
//tier:older-engines Docker forwards no DNS queries of a container without a gateway
func TestDNSDefaultRouteKeepsNamesAndPortsBesideSecondNetwork(t *testing.T) {
	if !mayWithholdDNS() {
		harness.OnlyNightly(t, "an engine that needs no default route")
	}
	t.Parallel()
	e := harness.NewEngine(t, nil)
	siteDNS(t, e, "--address=/allowed.example/other.example/"+sandboxSite)
	e.InstallPlugin(t, dnsRouteSetting+"=true")
	u := newSiteUser(t, site{hosts: harness.Members{e}})
	u.runs(createSandbox + "; " + startAgent)
	wantSandboxWorks(u)
	if !harness.Nightly(t.Name() + ": second networks") {
		return
	}
	for _, second := range []struct{ name, driver string }{
		{"a-docker", "bridge"}, {"z-docker", "bridge"}, {"a-weft", harness.Driver}, {"z-weft", harness.Driver},
	} {
		e.Must(t, "network", "create", "-d", second.driver, second.name)
		connect := "docker network connect " + second.name + " agent"
		disconnect := "docker network disconnect " + second.name + " agent"
		const restart = "docker restart -t 0 agent"
		// If Docker's network joins first at a restart, older engines do not tell weft of --dns until the next one.
		for _, script := range []string{connect, disconnect, connect + "; " + restart, disconnect + "; " + restart} {
			t.Log(script)
			u.runs(script)
			wantSandboxWorks(u)
		}
	}
}
