//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestExamplesKeepAddressesWhenRecreated runs the examples in which containers keep their addresses, recreates the
// containers in every possible way, and checks their addresses.
func TestExamplesKeepAddressesWhenRecreated(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "many restarts; in make test-all, see TestAddressesSurviveRestartsAndReboot")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	for name, cmd := range substituteImages {
		e.Must(t, "import", "--change", cmd, harness.Suite.Image, name)
	}
	s := e.LAN.DHCPHost(t)
	projects := []string{"dhcp", "reservations"}
	e.Net(t, "ip", "route", "add", "default", "via", harness.Client4)
	for _, p := range projects {
		createExampleNetworks(t, e, filepath.Join("../examples", p+".yaml"))
	}
	compose := func(args ...string) {
		t.Helper()
		for _, p := range projects {
			if err := e.Compose(filepath.Join("../examples", p+".yaml"), p, args...); err != nil {
				t.Fatal(err)
			}
		}
	}
	recreate := func() {
		t.Helper()
		if harness.Suite.Version.Major < 26 || harness.Suite.Version.Major >= 29 {
			compose("up", "-d", "--force-recreate")
			return
		}
		// Debian's Compose fails on these engine versions, because their images have no ContainerConfig.
		compose("rm", "-s", "-f")
		compose("up", "-d")
	}
	compose("up", "-d")
	web, db := e.PlaceOf(t, "dhcp-web", "lan"), e.PlaceOf(t, "lab-db", "lab")
	if mac := s.Leases(t)[web.IPAddress]; mac != web.MacAddress {
		t.Errorf("web has %+v, the server knows %q", web, mac)
	}
	if db.IPAddress != "10.41.0.20" || db.MacAddress != "02:00:0a:29:00:14" {
		t.Errorf("db has %+v", db)
	}
	again := func(what string) {
		t.Helper()
		if now := e.PlaceOf(t, "dhcp-web", "lan"); now != web {
			t.Errorf("%s: web has %+v, before %+v", what, now, web)
		}
		if now := e.PlaceOf(t, "lab-db", "lab"); now != db {
			t.Errorf("%s: db has %+v, before %+v", what, now, db)
		}
		s.Has(t, web.IPAddress)
		for _, m := range []*harness.Machine{e.LAN.Client, e.Machine} {
			if out, err := harness.Output(m.InNet(harness.Suite.Probe, "dial", "-timeout", "1500ms", "-wait", harness.Patience(), "tcp", web.IPAddress+":80")); err != nil {
				t.Errorf("%s: web from %s: %s %v", what, m.Name, out, err)
			}
		}
		e.CheckAgrees(t)
	}
	again("started")
	recreate()
	again("recreated")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	again("plugin killed")
	recreate()
	again("plugin killed, recreated")
	e.Kill(t)
	e.Start(t)
	e.WaitPlugin(t)
	compose("up", "-d")
	again("engine killed")
	e.CutPower(t)
	e.WaitPlugin(t)
	compose("up", "-d")
	again("host rebooted")
	compose("down")
	e.RemoveAll(t)
	s.Has(t)
	e.CheckClean(t)
}

// TestReservationsWorkWithoutContainerNames checks reservations with an engine that does not say for which container it
// requests an address. They must still work for containers that request the reserved address.
//
//tier:older-engines a reserved address needs --ip
func TestReservationsWorkWithoutContainerNames(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipam-opt", "reserve.db=10.201.0.2,02:00:00:00:00:02")
	says := func(want string, args ...string) {
		t.Helper()
		out, err := e.Weft(t, append([]string{"address"}, args...)...)
		if err != nil {
			out = err.Error()
		}
		if !strings.Contains(out, want) {
			t.Errorf("weft address %s: %q, want something with %q", strings.Join(args, " "), out, want)
		}
	}
	has := func(name, address, mac string, args ...string) {
		t.Helper()
		e.Run(t, name, append([]string{"--network", "net1"}, args...)...)
		if p := e.PlaceOf(t, name, "net1"); p.IPAddress != address || mac != "" && p.MacAddress != mac {
			t.Errorf("%s has %+v, want %s %s", name, p, address, mac)
		}
		e.Sees(t, e.Machine, address+":80", name)
	}
	has("web", "10.201.0.3", "") // Automatic allocation skips the reserved addresses.
	has("db", "10.201.0.2", "02:00:00:00:00:02", "--ip", "10.201.0.2")
	e.Must(t, "rm", "-f", "web", "db")
	has("web", "10.201.0.3", "")
	has("db", "10.201.0.2", "02:00:00:00:00:02", "--ip", "10.201.0.2")

	says("10.201.0.30,02:00:00:00:00:30 of pool "+net1+" is reserved for nas", "reserve", "nas", "10.201.0.30", "02:00:00:00:00:30")
	has("nas", "10.201.0.30", "02:00:00:00:00:30", "--ip", "10.201.0.30")
	says("disconnect its container", "release", "10.201.0.30")
	says("is the gateway", "release", "10.201.0.1")
	says("reserve.db", "forget", "db")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	e.Must(t, "restart", "nas")
	if p := e.PlaceOf(t, "nas", "net1"); p.MacAddress != "02:00:00:00:00:30" {
		t.Errorf("restarted after a kill: nas has %+v", p)
	}
	says("nothing is kept for nas", "forget", "nas")
	out, err := e.Weft(t, "status", "pools")
	if err != nil || !strings.Contains(out, "10.201.0.2") || !strings.Contains(out, "reserved, in use") || strings.Contains(out, "nas") {
		t.Errorf("weft status pools: %s %v", out, err)
	}

	// Two of three addresses are in quarantine. The one that was released first is next.
	e.WeftNetwork(t, "tight", "--subnet", "10.202.0.0/29", "--ip-range", "10.202.0.4/30", "--gateway", "10.202.0.1", "--ipam-opt", "quarantine=1h")
	for _, name := range []string{"four", "five", "six"} {
		e.Run(t, name, "--network", "tight")
	}
	e.Must(t, "rm", "-f", "five")
	e.Must(t, "rm", "-f", "four")
	e.Run(t, "next", "--network", "tight")
	if a := e.Address(t, "next", "tight"); a != "10.202.0.5" {
		t.Errorf("of 10.202.0.5, and then .4, which were released, %s is given out first", a)
	}

	want := 1
	if harness.Suite.Version.Major >= 29 {
		want = 0
	}
	const why = "this engine does not say which container an address is for"
	if n := strings.Count(strings.Join(e.PluginLog(t), "\n"), why); n != want {
		t.Errorf("the log says %d times why names are not known, want %d", n, want)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

func TestPluginKilledDuringDHCPKeepsLeasesConsistent(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "kills under load; in make test-all, see TestKillsWhileLeasingLoseNoLease")
	e := newLANWorld(t).Engine
	s := e.LAN.DHCPHost(t)
	// With keep=0, a removed container leaves no lease for its name, so each lease without a container is due to a kill.
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "-o", "probe=false", "--ipam-opt", "keep=0")...)
	t.Run("before the answer", func(t *testing.T) { leaseCutOff(t, e, s) })
	t.Run("at any moment", func(t *testing.T) { leaseUnderLoad(t, e, s) })
	e.RemoveAll(t)
	e.CheckClean(t)
}

// leaseCutOff drops the server's DHCPACK, and kills the plugin while it waits for that message.
func leaseCutOff(t *testing.T, e *harness.Engine, s *harness.Dnsmasq) {
	t.Helper()
	// The message type is the first option: byte 250 from the start of the UDP header.
	e.LAN.Client.Net(t, "nft",
		"add table ip hold; add chain ip hold out { type filter hook output priority 0; }; add rule ip hold out udp sport 67 @th,2000,8 5 drop")
	failed := make(chan error, 1)
	go func() { failed <- e.TryRun("alpha", "--network", "lan") }()
	waittest.For(t, "the server has granted it", func() error {
		if n := len(s.Leases(t)); n != 1 {
			return fmt.Errorf("%d leases", n)
		}
		return nil
	})
	granted := s.Leases(t)
	e.KillPlugin(t)
	if err := <-failed; err == nil || !cutOff(err) {
		t.Errorf("a container started although the plugin was killed: %s", harness.LastLine(err))
	}
	e.LAN.Client.Net(t, "nft", "delete", "table", "ip", "hold")
	e.WaitPlugin(t)
	e.Must(t, "start", "alpha")
	p := e.PlaceOf(t, "alpha", "lan")
	if granted[p.IPAddress] != p.MacAddress {
		t.Errorf("alpha has %+v, which is not what the server had granted: %v", p, granted)
	}
	s.Has(t, p.IPAddress)
	e.Must(t, "rm", "-f", "alpha")
	s.Has(t)
}

func leaseUnderLoad(t *testing.T, e *harness.Engine, s *harness.Dnsmasq) {
	t.Helper()
	running := map[string]bool{}
	names, cut := killUnderLoad(t, e, 60, "--network", "lan")
	for _, name := range names {
		a := e.Address(t, name, "lan")
		if running[a] {
			t.Errorf("two containers have %s", a)
		}
		running[a] = true
		e.Sees(t, e.LAN.Client, a+":80", name)
	}
	// A lease without a running container is stranded, and a user can release it.
	known := map[string]bool{}
	stranded := 0
	for _, a := range leasedAddresses(t, e) {
		known[a] = true
		if running[a] {
			continue
		}
		stranded++
		out, err := e.Weft(t, "address", "release", a)
		// The driver considers an endpoint abandoned only after a minute. An address without an endpoint is then
		// released automatically.
		if err != nil && !strings.Contains(err.Error(), ": endpoint ") && !strings.Contains(err.Error(), "is not taken") {
			t.Errorf("release %s: %s %v", a, out, err)
		}
		delete(known, a)
	}
	for a := range running {
		if !known[a] {
			t.Errorf("%s is a container's, but has no lease", a)
		}
	}
	// Only the server knows a lease that it granted just as the plugin died. The lease expires,
	// because no one renews it.
	var lost []string
	for a := range s.Leases(t) {
		if !slices.Contains(leasedAddresses(t, e), a) {
			lost = append(lost, a)
		}
	}
	harness.Note("%s: %d leases, %d stranded addresses, %d leases known to the server alone", t.Name(), len(running), stranded, len(lost))
	// Each interrupted start can lose or strand only one address.
	if len(lost)+stranded > cut {
		t.Errorf("leases that only the server knows of: %v; that only the plugin does: %d; "+
			"want %d at most, one for each start or removal that was cut off", lost, stranded, cut)
	}
	e.Must(t, append([]string{"rm", "-f"}, strings.Fields(e.Must(t, "ps", "-aq"))...)...)
	e.Must(t, "network", "rm", "lan")
	s.Has(t, lost...)
}

// leasedAddresses returns the addresses of the plugin's leases.
func leasedAddresses(tb testing.TB, e *harness.Engine) []string {
	tb.Helper()
	s, err := e.Status()
	if err != nil {
		tb.Fatal(err)
	}
	var list []string
	for _, p := range s.Pools {
		if p.DHCP == nil {
			continue
		}
		for _, l := range p.DHCP.Leases {
			list = append(list, l.Address)
		}
	}
	return list
}
