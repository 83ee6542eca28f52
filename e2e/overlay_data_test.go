//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the multicast groups of the tests, one with organization-local and one with site-local scope, and their
// port.
const (
	group4, group6 = "239.1.2.3", "ff05::1:3"
	shoutPort      = "7001"
)

// checkMulticast makes every container send multicast and broadcast. All others must receive one copy
// each.
func checkMulticast(t *testing.T, list []harness.Container) {
	t.Helper()
	ears := make([]*harness.ProbeProcess, len(list))
	for i, b := range list {
		ears[i] = b.Start(t, "hear", b.Addrs[0], shoutPort, group4, group6)
	}
	for i, b := range list {
		waittest.For(t, b.Name+" listens", func() error {
			if !strings.HasPrefix(ears[i].Out.String(), "ready\n") {
				return fmt.Errorf("said %q %q", ears[i].Out.String(), ears[i].Err.String())
			}
			return nil
		})
	}
	to := []string{group4, "[" + group6 + "]", "10.44.255.255", "255.255.255.255"}
	for _, b := range list {
		for _, addr := range to {
			if _, err := b.Probe("shout", b.Addrs[0], addr+":"+shoutPort, b.Name+" to "+addr); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, b := range list {
		var want []string
		for _, from := range list {
			for _, addr := range to {
				if from.Name != b.Name {
					want = append(want, from.Name+" to "+addr)
				}
			}
		}
		await(t, ears[i].Out.String, want...)
	}
	time.Sleep(300 * time.Millisecond) // Give unwanted duplicates time to arrive.
	for i, b := range list {
		heard := map[string]int{}
		for _, l := range ears[i].Stop(t) {
			heard[l]++
		}
		for _, from := range list {
			for _, addr := range to {
				what, most, least := from.Name+" to "+addr, 1, 1
				if from.Name == b.Name { // The kernel loops back only broadcasts to their sender.
					least = 0
					if !strings.HasSuffix(addr, ".255") {
						most = 0
					}
				}
				if n := heard[what]; n < least || n > most {
					t.Errorf("%s on %s heard %q %d times, want %d to %d", b.Name, b.Engine.Name, what, n, least, most)
				}
			}
		}
	}
}

// countPackets adds an nftables counter for the matching packets that arrive at a host.
func countPackets(tb testing.TB, e *harness.Engine, match ...string) {
	tb.Helper()
	e.Net(tb, "nft", "add", "table", "inet", "test_packets")
	e.Net(tb, "nft", "add", "chain", "inet", "test_packets", "in", "{ type filter hook prerouting priority -400; }")
	e.Net(tb, append([]string{"nft", "add", "rule", "inet", "test_packets", "in"}, append(match, "counter")...)...)
}

// hasCountedPackets reports whether the nftables counter that count added has seen a packet.
func hasCountedPackets(tb testing.TB, e *harness.Engine) bool {
	tb.Helper()
	out := e.Net(tb, "nft", "list", "table", "inet", "test_packets")
	if !strings.Contains(out, "counter packets ") {
		tb.Fatalf("no counter in %s", out)
	}
	return !strings.Contains(out, "counter packets 0 ")
}

// TestOverlayCarriesTrafficBetweenThreeHosts checks the traffic between three hosts on an IPv4 underlay.
func TestOverlayCarriesTrafficBetweenThreeHosts(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 3)
	all.Join(t)
	all.Network(t, "blue")
	list := all.Containers(t, "blue")
	t.Run("reach", func(t *testing.T) {
		harness.ReachAll(t, list)
		all.AwaitEntries(t, "blue")
	})
	t.Run("many", func(t *testing.T) { checkMulticast(t, list) })
	t.Run("elsewhere", func(t *testing.T) { checkElsewhere(t, all) })
	t.Run("refusals", func(t *testing.T) { checkOverlayRefusals(t, all, list) })
	t.Run("exposed", func(t *testing.T) { checkExposedOverlay(t, all, list) })
	t.Run("repair", func(t *testing.T) { checkOverlayRepair(t, all, list) })
	all.AwaitEntries(t, "blue")
	awaitTunnelReplies(t, all)
	all.End(t)
}

// awaitTunnelReplies waits until every host's status shows that its tunnel traffic arrives.
func awaitTunnelReplies(t *testing.T, all harness.Members) {
	t.Helper()
	for _, e := range all {
		waittest.For(t, "all answer "+e.Name+" through the tunnels", func() error {
			out, err := e.Peers(t)
			if err != nil {
				return err
			}
			if n := strings.Count(out, "answered ") - strings.Count(out, "answered 0"); n != len(all)-1 || strings.Contains(out, "packets do not arrive") {
				return fmt.Errorf("%d hosts answer:\n%s", n, out)
			}
			return nil
		})
	}
}

// checkElsewhere has a network that the third host does not have. That host must get none of its frames.
func checkElsewhere(t *testing.T, all harness.Members) {
	t.Helper()
	const port = "4799"
	two := all[:2]
	for _, e := range two {
		e.Must(t, e.OverlayArgs("red", 45, "-o", "vni=4243", "-o", "port="+port)...)
	}
	for _, e := range all {
		countPackets(t, e, "udp", "dport", port)
	}
	list := two.Containers(t, "red")
	for _, b := range list {
		for _, addr := range []string{group4, "10.45.255.255", "10.45.200.1"} { // 10.45.200.1 belongs to no container.
			if _, err := b.Probe("shout", b.Addrs[0], addr+":"+shoutPort, "hello"); err != nil {
				t.Fatal(err)
			}
		}
	}
	harness.ReachAll(t, list)
	two.AwaitEntries(t, "red")
	for i, e := range all {
		if got, want := hasCountedPackets(t, e), i < 2; got != want {
			t.Errorf("%s got packets of a network of host1 and host2: %v, want %v", e.Name, got, want)
		}
	}
	two.Drop(t, "red", list)
}

// checkExposedOverlay gives the first host an address on the network. The host and the containers of all hosts must reach each
// other, also after a crash of the plugin, until the address is removed.
func checkExposedOverlay(t *testing.T, all harness.Members, list []harness.Container) {
	t.Helper()
	const addr, addr6 = "10.44.255.9", "fd44::ffff:9"
	host1, host2 := all[0], all[1]
	// Pass the network's ID: given a name, the weft command would look it up in the wrong engine.
	id := host1.Must(t, "network", "inspect", "-f", "{{.Id}}", "blue")
	if out, err := host1.Weft(t, "expose", id, addr+"/16", addr6); err != nil {
		t.Fatal(out, err)
	}
	both := func(when string) {
		t.Helper()
		waittest.For(t, "the host and the containers reach each other "+when, func() error {
			for _, b := range list {
				for _, a := range []string{addr, addr6} {
					out, err := b.Probe("ping", a)
					if err == nil && strings.Contains(out, `"err"`) {
						err = errors.New(out)
					}
					if err != nil {
						return fmt.Errorf("%s pings the host at %s: %w", b.Name, a, err)
					}
				}
				for _, a := range b.Addrs {
					if _, err := harness.Output(host1.Inside("busybox", "ping", "-c1", "-W2", a)); err != nil {
						return fmt.Errorf("the host pings %s: %w", b.Name, err)
					}
				}
			}
			return nil
		})
	}
	both("at once")
	host2.Refuses(t, []string{addr, "host1"}, "run", "-d", "--name", "no", "--network", "blue", "--ip", addr, harness.Image)
	host2.Must(t, "rm", "-f", "no")
	host1.Refuses(t, []string{addr, "weft expose"}, "run", "-d", "--name", "no", "--network", "blue", "--ip", addr, harness.Image)
	host1.Must(t, "rm", "-f", "no")
	host1.KillPlugin(t)
	host1.WaitPlugin(t)
	both("after a crash of the plugin")
	if out, err := host1.Weft(t, "expose", id, "--remove"); err != nil {
		t.Fatal(out, err)
	}
	if out, err := list[2].Probe("ping", addr); err == nil && !strings.Contains(out, `"err"`) {
		t.Errorf("the host still answers at %s: %s", addr, out)
	}
	all.AwaitEntries(t, "blue")
}

// checkOverlayRefusals checks the errors for networks and containers that conflict with those of the same or another host.
func checkOverlayRefusals(t *testing.T, all harness.Members, list []harness.Container) {
	t.Helper()
	host1, host2 := all[0], all[1]
	host1.Must(t, host1.OverlayArgs("mine", 50, "-o", "vni=5000")...)
	id := host1.Must(t, "network", "inspect", "-f", "{{slice .Id 0 12}}", "mine")
	for _, c := range []struct {
		e     *harness.Engine
		args  []string
		words []string
	}{
		{host2, host2.OverlayArgs("no", 51, "-o", "vni=5000"), []string{"VNI 5000", "host1", "10.50.0.0/16", "10.51.0.0/16", "give another vni"}},
		{host2, host2.OverlayArgs("no", 50, "-o", "vni=5000", "-o", "port=4795"), []string{"VNI 5000", "host1", "port 4793", "4795", "make it alike"}},
		{host2, host2.OverlayArgs("no", 50, "-o", "vni=5000", "-o", "mtu=1400"), []string{"VNI 5000", "host1", "mtu 1450", "1400", "make it alike"}},
		{host2, host2.OverlayArgs("no", 50, "-o", "vni=5000", "--ipam-opt", "space=own"),
			[]string{"VNI 5000", "host1", "without --ipam-opt space", "with --ipam-opt space=own", "set the same --ipam-driver and --ipam-opt"}},
		{host2, host2.OverlayArgs("no", 51, "-o", "mtu=1451"), []string{"mtu 1451", "lan0", "1500", "at most 1450"}},
		{host1, host1.OverlayArgs("no", 51, "-o", "vni=5000"), []string{"VNI 5000", id, "another"}},
		// A different UDP port would separate the networks' traffic, but not their advertisements, so the VNI still
		// conflicts.
		{host1, host1.OverlayArgs("no", 51, "-o", "vni=5000", "-o", "port=4795"), []string{"VNI 5000", id, "another"}},
	} {
		c.e.Refuses(t, c.words, c.args...)
	}
	for _, a := range list[0].Addrs {
		flag := "--ip"
		if strings.Contains(a, ":") {
			flag = "--ip6"
		}
		host2.Refuses(t, []string{a, "host1", "another address"}, "run", "-d", "--name", "no", "--network", "blue", flag, a, harness.Image)
		host2.Must(t, "rm", "-f", "no")
	}
	for _, e := range all {
		if out := e.Must(t, "network", "ls", "-q", "--filter", "name=^no$"); out != "" {
			t.Errorf("%s has a network that was refused: %s", e.Name, out)
		}
	}
	host1.Must(t, "network", "rm", "mine")
	all.AwaitEntries(t, "blue")
}

// checkOverlayRepair damages the entries that lead to other hosts on all three hosts, and waits for the periodic reconciliation to
// restore them.
func checkOverlayRepair(t *testing.T, all harness.Members, list []harness.Container) {
	t.Helper()
	ends := make([]harness.TunnelEnd, len(all))
	for i, e := range all {
		ends[i] = e.Overlay(t, "blue")
	}
	far, _, err := all[0].AttachedTo("blue") // The first host has two containers.
	if err != nil {
		t.Fatal(err)
	}
	near, _, err := all[2].AttachedTo("blue")
	if err != nil {
		t.Fatal(err)
	}
	to := ends[0].Local.String()
	damaged := time.Now()
	const why = "the tunnel is damaged on purpose, and a pass may come in between"
	for i, most := range []int{8, 12, 8} {
		all[i].Allow("repaired: ", most/3, most, why) // changes on remote hosts also repair some entries
	}

	all[0].Net(t, "ip", "link", "del", ends[0].Device)

	e, x := all[1], ends[1]
	e.Net(t, "bridge", "fdb", "del", far[0].Mac, "dev", x.Device, "dst", to, "self")
	e.Net(t, "bridge", "fdb", "del", far[1].Mac, "dev", x.Device, "master")
	e.Net(t, "bridge", "fdb", "del", "00:00:00:00:00:00", "dev", x.Device, "dst", to, "self")
	e.Net(t, "bridge", "fdb", "replace", near[0].Mac, "dev", x.Device, "dst", to, "self", "static")
	e.Net(t, "bridge", "fdb", "add", "02:00:00:00:77:77", "dev", x.Device, "dst", to, "self", "static")
	e.Net(t, "ip", "neigh", "del", far[0].Addrs[0], "dev", x.Bridge)
	e.Net(t, "ip", "neigh", "replace", far[1].Addrs[1], "lladdr", "02:00:00:00:77:77", "dev", x.Bridge, "nud", "permanent")
	e.Net(t, "ip", "neigh", "add", "10.44.77.77", "lladdr", "02:00:00:00:77:77", "dev", x.Bridge, "nud", "permanent")
	e.Net(t, "bridge", "link", "set", "dev", x.Device, "learning", "on", "neigh_suppress", "off")

	e, x = all[2], ends[2]
	e.Net(t, "ip", "link", "set", x.Device, "nomaster")
	e.Net(t, "nft", "delete", "table", "netdev", "weft")

	for i, e := range all {
		waittest.For(t, e.Name+": the tunnel is as it was", func() error { return checkTunnel(e, ends[i]) })
	}
	all.AwaitEntries(t, "blue")
	harness.Note("overlay: damage on three hosts mended after %v", time.Since(damaged).Round(time.Second))
	harness.ReachAll(t, list)
	for i, words := range [][]string{
		{"vxlan " + ends[0].Device + ": made in", "forwarding entries"},
		{"vxlan " + ends[1].Device + ": ", "forwarding entries", "neighbors", "learning off", "02:00:00:00:77:77", "10.44.77.77"},
		{ends[2].Device, "fast path entries past the bridge"},
	} {
		checkLog(t, all[i], damaged, words...)
	}
}

// checkTunnel returns an error if the tunnel's device has other settings than weft's.
func checkTunnel(e *harness.Engine, end harness.TunnelEnd) error {
	var links []struct {
		Master string
		Flags  []string
		Info   struct {
			Data  struct{ Learning bool } `json:"info_data"`
			Slave struct {
				Learning bool `json:"learning"`
				Suppress bool `json:"neigh_suppress"`
			} `json:"info_slave_data"`
		} `json:"linkinfo"`
	}
	out, err := harness.Output(e.InNet("ip", "-d", "-j", "link", "show", "dev", end.Device))
	if err == nil {
		err = json.Unmarshal([]byte(out), &links)
	}
	if err != nil {
		return err
	}
	l := links[0]
	if l.Master != end.Bridge {
		return fmt.Errorf("%s is in %q, not in %s", end.Device, l.Master, end.Bridge)
	}
	if l.Info.Data.Learning || l.Info.Slave.Learning || !l.Info.Slave.Suppress {
		return errors.New("it learns, or does not suppress: " + out)
	}
	return nil
}
