//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// weftNetworkCommand runs a subcommand of `weft network` as the host's user does.
func weftNetworkCommand(t *testing.T, e *harness.Engine, args ...string) {
	t.Helper()
	if _, err := e.AsUser(append([]string{harness.Suite.Weft, "network"}, args...)...); err != nil {
		t.Fatal(err)
	}
}

// checkEngineIsSilent fails if the engine has announced an address since a time.
func checkEngineIsSilent(t *testing.T, port *harness.ARPCapture, since time.Time) {
	t.Helper()
	if slices.ContainsFunc(port.Since(since), func(f harness.ARPFrame) bool { return f.Target == "0.0.0.0" }) {
		t.Error("the engine has sent announcements")
	}
}

// Without the engine's announcements, only weft's tell the neighbors of a new MAC address. Those of the engine were
// right for IPv6.
func TestNeighborsFollowBothFamiliesWithoutEnginesAnnouncements(t *testing.T) {
	t.Parallel()
	const address4, address6 = "198.51.100.130", "2001:db8:1::130"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	sibling := harness.NewMachine(t, "sibling", "")
	e.Net(t, "ip", "link", "add", "sibling", "link", "lan0", "netns", sibling.PID(), "type", "macvlan", "mode", "bridge")
	sibling.Net(t, "sh", "-ec", `ip addr add 198.51.100.10/24 dev sibling
		ip addr add 2001:db8:1::10/64 dev sibling nodad
		ip link set sibling up`)
	neighbors := []*harness.Machine{e.LAN.Client, sibling}
	for _, m := range neighbors {
		m.KeepNeighbors(t)
	}
	port := e.LAN.CaptureARP(t, e.Machine)
	e.WeftNetwork(t, "lan", lanArgs("198.51.100.128/27", "-o", "mode=macvlan", "-o", engineSilent, "--ipv6", "--subnet", "2001:db8:1::/64")...)

	since := time.Now()
	for _, c := range []struct{ name, mac string }{{"before", "02:00:00:00:00:98"}, {"after", "02:00:00:00:00:99"}} {
		e.Run(t, c.name, "--network", "lan", "--ip", address4, "--ip6", address6, "--mac-address", c.mac)
		for _, m := range neighbors {
			e.Sees(t, m, address4+":80", c.name)
			e.Sees(t, m, "["+address6+"]:80", c.name)
		}
		e.Must(t, "rm", "-f", c.name)
	}
	checkEngineIsSilent(t, port, since)
	e.RemoveAll(t)
	e.CheckClean(t)
}

func TestAddressFromRangeIsProbedThreeTimesAfterRebootAndThenAnnounced(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the split probe after a reboot and a power cut")
	t.Run("reboot", func(t *testing.T) { checkSplitProbeAfter(t, func(e *harness.Engine) { e.Reboot(t) }) })
	t.Run("power cut", func(t *testing.T) { checkSplitProbeAfter(t, func(e *harness.Engine) { e.CutPower(t) }) })
}

// checkSplitProbeAfter turns the engine's announcements off on an existing network, and starts its container after a boot.
func checkSplitProbeAfter(t *testing.T, boot func(*harness.Engine)) {
	t.Helper()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "lan", lanArgs("198.51.100.128/27", "-o", "mode=macvlan", "-o", "host_access=true")...)
	e.Run(t, "web", "--network", "lan")
	address := e.Address(t, "web", "lan")
	weftNetworkCommand(t, e, "update", "lan", "-o", engineSilent, "--yes")
	boot(e)
	port := e.LAN.CaptureARP(t, e.Machine)

	since := time.Now()
	e.Must(t, "start", "web")
	checkARP(t, port, since, 3, address)
	checkEngineIsSilent(t, port, since)
	frames := port.Since(since)
	announced := slices.IndexFunc(frames, harness.ARPFrame.IsAnnouncement)
	if slices.ContainsFunc(frames[announced:], harness.ARPFrame.IsProbe) {
		t.Errorf("an announcement came before the last probe: %v", frames)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// A device has taken the address during the reboot, and misses the first ARP frame for it.
func TestDeviceThatMissesFirstProbeAfterRebootIsReportedAndKeepsItsTraffic(t *testing.T) {
	t.Parallel()
	if harness.Suite.Version.Major < 29 {
		t.Skip("earlier engines do not name the container, so every address gets the whole probe")
	}
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	weftNetworkCommand(t, e, "create", "lan", "--lan", "--parent", "lan0", "--range", "198.51.100.128/27", "--gateway", harness.Client4)
	e.Run(t, "web", "--network", "lan")
	address := e.Address(t, "web", "lan")
	e.Reboot(t)
	phone := e.LAN.Station(t, "phone", address+"/24")
	phone.Net(t, "nft", `add table arp lossy
		add chain arp lossy input { type filter hook input priority 0; }
		add rule arp lossy input arp daddr ip `+address+` numgen inc mod 1000 == 0 drop`)
	port := e.LAN.CaptureARP(t, e.Machine)

	since := time.Now()
	e.Must(t, "start", "web")
	if got := e.Address(t, "web", "lan"); got != address {
		t.Fatalf("web has %s instead of %s: it has waited for the whole probe", got, address)
	}
	waittest.Until(t, "weft doctor reports the conflict", func() bool {
		out, _ := e.Weft(t, "doctor", "--json") // The finding makes it fail.
		return strings.Contains(out, "address-conflict")
	})
	e.Must(t, "restart", "web")
	next := e.Address(t, "web", "lan")
	if next == address {
		t.Errorf("web still has %s after a restart", address)
	}
	waittest.Until(t, next+" is announced", func() bool { return slices.ContainsFunc(port.Since(since), isAnnouncementOf(next)) })
	if slices.ContainsFunc(port.Since(since), isAnnouncementOf(address)) {
		t.Errorf("weft has announced the device's address %s", address)
	}
	checkEngineIsSilent(t, port, since)
	e.RemoveAll(t)
	e.CheckClean(t)
}

func isAnnouncementOf(address string) func(harness.ARPFrame) bool {
	return func(f harness.ARPFrame) bool { return f.IsAnnouncement() && f.Target == address }
}
