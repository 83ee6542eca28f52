//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// probeBesideSecondNetwork has two networks with one subnet, and a device with an address in the range of each. Only
// the network that probes skips the device's address.
func probeBesideSecondNetwork(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.LAN.Station(t, "printer", "198.51.100.209/24", "198.51.100.216/24")
	e.WeftNetwork(t, "probing", lanArgs("198.51.100.208/29", "-o", "mode=macvlan")...)
	e.WeftNetwork(t, "trusting", lanArgs("198.51.100.216/29", "-o", "mode=macvlan", "-o", "probe=false")...)
	e.Run(t, "first", "--network", "probing")
	for network, want := range map[string]string{"probing": "198.51.100.210", "trusting": "198.51.100.216"} {
		e.Run(t, "on-"+network, "--network", network)
		if got := e.Address(t, "on-"+network, network); got != want {
			t.Errorf("network %s has assigned %s, want %s", network, got, want)
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// runAtOnce starts containers at the same time, and returns their addresses.
func runAtOnce(t *testing.T, e *harness.Engine, network string, count int) (addresses []string) {
	t.Helper()
	var started sync.WaitGroup
	for i := range count {
		started.Go(func() {
			if err := e.TryRun(fmt.Sprint("c", i), "--network", network); err != nil {
				t.Error(err)
			}
		})
	}
	started.Wait()
	for i := range count {
		addresses = append(addresses, e.Address(t, fmt.Sprint("c", i), network))
	}
	return addresses
}

// checkARP waits until each address is announced. It expects a number of probes for each, no request for any other
// address but the gateway, and weft's rate limit. It returns the most frames in a second, Docker's included.
func checkARP(t *testing.T, port *harness.ARPCapture, since time.Time, probes int, addresses ...string) int {
	t.Helper()
	for _, a := range addresses {
		waittest.Until(t, a+" is announced", func() bool {
			return slices.ContainsFunc(port.Since(since), func(f harness.ARPFrame) bool { return f.IsAnnouncement() && f.Target == a })
		})
	}
	frames := port.Since(since)
	requests := map[string]int{}
	for _, f := range frames {
		if f.Sender != f.Target && f.Target != harness.Home4 {
			requests[f.Target]++
		}
	}
	for _, a := range addresses {
		if requests[a] != probes {
			t.Errorf("%d probes for %s, want %d", requests[a], a, probes)
		}
		delete(requests, a)
	}
	if len(requests) > 0 {
		t.Errorf("requests for addresses that were not assigned: %v", requests)
	}
	own, all := harness.PeakARP(frames)
	t.Logf("%d containers: at most %d ARP frames in a second, %d of weft's", len(addresses), all, own)
	if own > 10 {
		t.Errorf("weft sent %d ARP frames in a second, want at most 10", own)
	}
	return all
}

// When Docker's own frames leave depends on the machine's speed, so BenchmarkStartMany has their sum for many containers.
func TestStartSendsARPOnlyForItsOwnAddress(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.LAN.DHCPHome(t)
	e.Net(t, "ip", "addr", "add", "192.168.178.2/24", "dev", "lan0")
	e.LeaseNetwork(t, "lan", "lan0", append([]string{"-o", "host_access=true"}, onMacvlan...)...)
	port := e.LAN.CaptureARP(t, e.Machine)

	since := time.Now()
	e.Run(t, "web", "--network", "lan")
	address := e.Address(t, "web", "lan")
	if all := checkARP(t, port, since, 3, address); all >= 15 {
		t.Errorf("one start sent %d ARP frames in a second", all)
	}
	if harness.Suite.Version.Major >= 29 { // Earlier engines do not say that it is the same container.
		e.Must(t, "stop", "web")
		since = time.Now()
		e.Must(t, "start", "web")
		checkARP(t, port, since, 1, address)
	}
	since = time.Now()
	checkARP(t, port, since, 3, runAtOnce(t, e, "lan", harness.Many(t, 20, 5, "containers that start at once"))...)
	e.RemoveAll(t)
	e.CheckClean(t)
}

func TestProbeFindsDevicesBehindPortThatLimitsARP(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	var devices []string
	for _, host := range []int{64, 65, 66, 67, 68, 69, 70, 76, 77, 83, 90} {
		devices = append(devices, fmt.Sprintf("198.51.100.%d/24", host))
	}
	e.LAN.Station(t, "devices", devices...)
	e.LAN.Wire.Net(t, "nft", `add table netdev inspection
		add chain netdev inspection port { type filter hook ingress device "p-`+e.Name+`" priority 0; }
		add rule netdev inspection port ether type arp limit rate over 15/second drop`)
	e.WeftNetwork(t, "lan", lanArgs("198.51.100.64/26", "-o", "mode=macvlan")...)
	e.Run(t, "first", "--network", "lan")
	if got := e.Address(t, "first", "lan"); got != "198.51.100.71" {
		t.Errorf("the first container has %s, want the first address without a device", got)
	}
	for _, a := range runAtOnce(t, e, "lan", 20) {
		if slices.Contains(devices, a+"/24") {
			t.Errorf("a container has the address %s of a device", a)
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

func TestShimAndSiblingFollowAddressFromDockersMacvlan(t *testing.T) {
	t.Parallel()
	const address = "198.51.100.130"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Net(t, "sh", "-ec", `ip link add shim link lan0 type macvlan mode bridge
		ip addr add 198.51.100.9/32 dev shim
		ip link set shim up
		ip route add 198.51.100.128/27 dev shim`)
	sibling := harness.NewMachine(t, "sibling", "")
	e.Net(t, "ip", "link", "add", "sibling", "link", "lan0", "netns", sibling.PID(), "type", "macvlan", "mode", "bridge")
	sibling.Net(t, "sh", "-ec", "ip addr add 198.51.100.10/24 dev sibling; ip link set sibling up")
	e.Must(t, slices.Concat([]string{"network", "create", "-d", "macvlan"}, lanArgs("198.51.100.128/27"), []string{"theirs"})...)
	e.Run(t, "before", "--network", "theirs", "--ip", address, "--mac-address", "02:00:00:00:00:99")
	for _, m := range []*harness.Machine{e.Machine, sibling} {
		m.KeepNeighbors(t)
		e.Sees(t, m, address+":80", "before")
	}
	e.RemoveAll(t)
	e.WeftNetwork(t, "ours", lanArgs("198.51.100.128/27", "-o", "mode=macvlan", "-o", "host_access=false")...)
	e.Run(t, "after", "--network", "ours", "--ip", address)
	for _, m := range []*harness.Machine{e.Machine, sibling} {
		e.Sees(t, m, address+":80", "after")
	}
	e.RemoveAll(t)
	e.Net(t, "ip", "link", "del", "shim")
	e.CheckClean(t)
}
