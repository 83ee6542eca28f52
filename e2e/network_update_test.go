//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// weft runs the command, whose output or error must have each wanted text. Without any, it must succeed.
func (h sharedHost) weft(t *testing.T, args string, want ...string) string {
	t.Helper()
	out, err := h.try(append([]string{harness.Suite.Weft}, strings.Fields(args)...)...)
	t.Logf("weft %s\n%s", args, out)
	if len(want) == 0 && err != nil {
		t.Fatal(err)
	}
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(out, err), text) {
			t.Fatalf("no %q in that output; %v", text, err)
		}
	}
	return out
}

func TestNetworkUpdateKeepsStateOfBridge(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "several updates")
	h := sharedHost{newComposeProject(t)}
	e := h.e
	hasNames := harness.Suite.Version.Major >= 29
	h.guardedNetwork(t)
	e.Run(t, "idle", "--network", "shop")
	idle := e.Address(t, "idle", "shop")
	h.weft(t, "publish idle 8082:80")
	h.docker(t, "stop idle")
	reserved := idle + "0"
	h.weft(t, "address reserve later "+reserved+" 02:00:00:00:00:77")
	id := e.NetworkID(t, "shop")

	h.weft(t, "network update shop -o mtu=1400 --dry-run", "+ docker network rm", "<nil>")
	h.weft(t, "network update shop -o mtu=1400", "add --yes")
	h.weft(t, "network update shop -y", "no change is given")
	h.weft(t, "network update shop -y -o fastpath=true", "fastpath", "exit status 1")
	h.weft(t, "network update shop -y --subnet 10.9.0.0/24", "cannot change", "exit status 2")
	h.weft(t, "network update shop -y -o egress=engine", "egress=engine", "exit status 1")
	if e.NetworkID(t, "shop") != id {
		t.Fatal("a refused update has replaced the network")
	}

	h.weft(t, "network update shop -y "+refusedByKernel, "is as it was", "exit status 1")
	bridge := "wfb" + e.NetworkID(t, "shop")[:12]
	e.Net(t, "nft", "add table inet owner; add chain inet owner in { type filter hook input priority 0; }; add rule inet owner in iifname "+bridge+" tcp dport 22 drop")
	h.weft(t, "network update shop -y -o mtu=1400 --ipv6", "is updated")
	h.weft(t, "network update shop -y -o mtu=1400 --ipv6", "Nothing to do")
	if link := e.Net(t, "ip", "link", "show", bridge); !strings.Contains(link, "mtu 1400") {
		t.Errorf("the bridge: %s", link)
	}
	if e.Inspect(t, "db").NetworkSettings.Networks["shop"].GlobalIPv6Address == "" {
		t.Error("db has no IPv6 address")
	}
	h.weft(t, "network update shop -y -o mtu= --ipv6=false", "Removes: mtu", "is updated")
	h.checkGuardedAndUp(t)
	h.weft(t, "status --json", "02:00:00:00:00:77", "policyByCommand")
	if strings.Contains(h.weft(t, "doctor --json", "{"), "policy-temporary") {
		t.Error("doctor misses the policy in the options")
	}
	if hasNames {
		e.Run(t, "later", "--network", "shop")
		h.docker(t, "start idle")
		e.Sees(t, e.LAN.Client, harness.Host4+":8082", "idle")
		if got := e.Address(t, "idle", "shop") + " " + e.Address(t, "later", "shop"); got != idle+" "+reserved {
			t.Errorf("got the addresses %s, want %s %s", got, idle, reserved)
		}
	}

	h.docker(t, "network create proxy")
	e.Run(t, "web", "--network", "proxy", "-p", "8090:80")
	h.weft(t, "migrate --network proxy -y -o mtu=1400", "now uses weft")
	for _, option := range []string{"reply=same", "reply=", "egress=engine", "egress=", "host_firewall=true", "egress=none -o host_firewall="} {
		h.weft(t, "network update "+e.NetworkID(t, "proxy")[:12]+" -y -o "+option, "is updated")
	}
	e.CheckAgrees(t)
}

// refusingCreation returns a host on which the next update fails after it has removed the network.
func (h sharedHost) refusingCreation(t *testing.T) sharedHost {
	t.Helper()
	const creation = 3
	return h.atCalls(t, map[int]string{creation: "echo refused >&2; exit 1"})
}

func TestNetworkUpdateKeepsLeasesAndPins(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a move and several updates")
	h := sharedHost{newComposeProject(t)}
	e := h.e
	h.docker(t, "network create -d macvlan "+sharedLANFlags+" old")
	e.Run(t, "pihole", "--network", "old", "--ip", sharedLANFixed)
	h.weft(t, "network update old -y -o host_access=true", "weft migrate --network old -o host_access=true", "exit status 1")
	h.weft(t, "migrate --network old -y -o host_access=true", "now uses weft")
	e.Sees(t, e.Machine, sharedLANFixed+":80", "pihole")
	const generated = "happy_turing" // The plugin keeps no address for such a name.
	e.Run(t, "gone", "--network", "old")
	e.Run(t, generated, "--network", "old")
	h.docker(t, "rm -f gone")
	dynamic := e.Address(t, generated, "old")
	h.weft(t, "network update old -y -o mtu=9000", "mtu 9000 is more than", "nothing was changed")
	h.refusingCreation(t).weft(t, "network update old -y -o mtu=1400", "as if it had --ip", "is as it was")
	e.Sees(t, e.Machine, dynamic+":80", generated)
	h.docker(t, "rm -f pihole "+generated)
	h.docker(t, "network rm old")

	e.LAN.DHCP(t, "lan0", harness.Client4, "198.51.100.110", "198.51.100.150")
	hasNames := harness.Suite.Version.Major >= 29
	dnsFlags := []string{"--network", "lan"}
	if hasNames {
		e.LeaseNetwork(t, "lan", "lan0", "-o", "mode=macvlan", "-o", "parent=lan0") // Docker shows no subnet.
	} else {
		h.weft(t, "network create lan --lan --parent lan0 -o host_access=false")
		dnsFlags = append(dnsFlags, "--ip", "198.51.100.61")
	}
	h.weft(t, "address static 198.51.100.60-198.51.100.69")
	h.weft(t, "address reserve dns 198.51.100.61")
	e.Run(t, "dns", dnsFlags...)
	e.Run(t, "app", "--network", "lan")
	if !hasNames {
		h.weft(t, "address pin app --yes")
	}
	places := func() string { return fmt.Sprint(e.PlaceOf(t, "dns", "lan"), e.PlaceOf(t, "app", "lan")) }
	before := places()
	for _, step := range []struct {
		host       sharedHost
		flags, end string
	}{{h.refusingCreation(t), "-o mtu=1400", "is as it was"}, {h, "-o host_access=true", "is updated"}, {h, "--ipv6", "is updated"}} {
		step.host.weft(t, "network update lan -y "+step.flags, step.end)
		if got := places(); got != before {
			t.Errorf("after %s: got %s, want %s", step.flags, got, before)
		}
	}
	e.Sees(t, e.Machine, e.Address(t, "app", "lan")+":80", "app")
	h.weft(t, "address reserve other 198.51.100.61", "reserved for dns")
	e.CheckAgrees(t)
}

func TestNetworkUpdateChangesOverlayHostByHost(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two engines")
	all := harness.NewMembers(t, 2)
	var hosts []sharedHost
	for i, e := range all {
		e.InstallPlugin(t, "PEERS="+harness.UnderlayAddr(2-i), "SECRET="+harness.Secret, "UNDERLAY=lan0", "engine.source="+e.Socket())
		hosts = append(hosts, sharedHost{composeProjectOn(t, e, "shop")})
	}
	for i, h := range hosts {
		h.e.WaitPlugin(t)
		h.e.AwaitPeerState(t, all[1-i].Name, "reachable")
		h.weft(t, "network create blue --overlay --subnet 10.44.0.0/24 -o dns=false")
		h.e.Run(t, fmt.Sprint("app", i), "--network", "blue", "--dns", "10.44.0.1")
	}
	first := hosts[0]
	const betweenContainers = "policy=closed\nallow * -> * tcp 80\nallow lan,internet -> *\n" // weft expose needs egress=engine.
	first.e.SetPolicy(t, "blue", betweenContainers)
	first.weft(t, "address reserve later 10.44.0.77 --space blue")
	first.weft(t, "network update blue -y -o mtu=1300", "all hosts", "exit status 1")
	first.weft(t, "expose blue 10.44.0.250")
	first.weft(t, "network update blue -y -o dns=true", "weft expose blue --remove", "exit status 1")
	first.weft(t, "network update blue -y -o rate_in=20mbit", "is updated")
	first.weft(t, "status --json", "10.44.0.250")
	first.weft(t, "expose blue --remove")
	for i, h := range hosts {
		before := h.e.Address(t, fmt.Sprint("app", i), "blue")
		h.weft(t, "network update blue -y -o dns=true", "is updated")
		if got := h.e.Address(t, fmt.Sprint("app", i), "blue"); got != before && harness.Suite.Version.Major >= 29 {
			t.Errorf("app%d has %s instead of %s", i, got, before)
		}
	}
	first.e.Finds(t, "app0", "app1")

	const afterRemoval = 2
	first.killedAfter(t, afterRemoval).weft(t, "network update blue -y -o rate_in=30mbit", "killed")
	hosts[1].e.SetPolicy(t, "blue", betweenContainers+"deny guest -> *\n")
	first.weft(t, "network update blue -y", "now is replaced", "is updated")
	if options := first.docker(t, "network inspect -f {{.Options}} blue"); !strings.Contains(options, "guest") {
		t.Errorf("the network was created without the other host's policy: %s", options)
	}

	hosts[1].e.Stop(t)
	first.weft(t, "network update blue -y -o rate_in=10mbit", "is updated")
	first.weft(t, "status --json", "policyByCommand", `"closed"`, "10.44.0.77")
	hosts[1].e.Start(t)
	hosts[1].e.WaitPlugin(t)
}

func TestNetworkUpdateAdviceChangesComposeNetwork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a project is created twice")
	h := sharedHost{newComposeProject(t)}
	services := fmt.Sprintf(`services:
  db: {image: %s, container_name: db, hostname: db, entrypoint: [/probe, serve, "tcp:80", "tcp:81"], ports: ["8080:80", "8081:81"]}
`, harness.Image)
	const drivers = "    name: shop\n    driver: weft:latest\n    ipam: {driver: \"weft:latest\"}\n"
	h.write(t, "compose.yaml", services+"networks:\n  default:\n"+drivers)
	h.compose(t, "up", "-d")
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8081", "db")
	h.e.SetPolicy(t, "shop", guardPolicy)
	reserve := "address reserve later " + h.e.Address(t, "db", "shop") + "0 02:00:00:00:00:77"
	h.weft(t, reserve)
	h.weft(t, "publish db 8082:80")

	out := h.weft(t, "network update shop -y -o mtu=1400", reserve, "repeat `weft publish`", "exit status 1")
	lines, _, _ := strings.Cut(out, "# Afterwards")
	if strings.Contains(lines, "# Replace shop below") { // Compose 1
		lines = strings.Replace(lines, "  shop:\n", "  default:\n", 1)
	}
	h.write(t, "compose.yaml", services+lines+drivers)
	if strings.Contains(out, " down && ") {
		h.compose(t, "down")
		h.compose(t, "up", "-d")
	} else {
		h.compose(t, "up", "-d", "--force-recreate")
	}
	h.weft(t, "network update shop -y -o mtu=1400", "Nothing to do")
	h.weft(t, reserve)
	h.checkGuardedAndUp(t)
}
