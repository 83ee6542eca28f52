package kernel

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// watch runs Watch until the test ends, and returns when it listens. Each case has a Watch of its own, started after
// the case is set up, so that no late report of an earlier change counts for it.
func watch(t *testing.T, k *Kernel) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- k.Watch(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	wantReport(t, k.Moved(), true) // the first report shows that Watch receives link notifications
	const protocol, groups = 1, 3  // the indexes of two columns in /proc/net/netlink
	waittest.Until(t, "a netlink socket listens to nftables", func() bool {
		return slices.ContainsFunc(procNet(t, "netlink"), func(row []string) bool {
			return row[protocol] == strconv.Itoa(unix.NETLINK_NETFILTER) && row[groups] != "00000000"
		})
	})
}

// wantReport waits for a notification on the channel, or checks that none comes.
func wantReport(t *testing.T, reports <-chan struct{}, want bool) {
	t.Helper()
	limit := silence
	if want {
		limit = waittest.Timeout
	}
	select {
	case <-reports:
		if !want {
			t.Error("the change is reported")
		}
	case <-time.After(limit):
		if want {
			t.Error("nothing is reported")
		}
	}
}

// watchedNetwork returns a watched host with a network. before is a shell script that runs before Watch starts.
func watchedNetwork(t *testing.T, before string) (*Kernel, *netnstest.NS) {
	t.Helper()
	k, host := newKernel(t)
	s := network()
	s.Sockets, s.Elements = nil, nil
	ensure(t, k, s)
	host.Exec("sh", "-ec", before)
	watch(t, k)
	return k, host
}

// A change of weft's rules is reported as damage; other nftables changes are not.
func TestWatchReportsDeletedFirewallRules(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, change string
		want         bool
	}{
		{"another table", "table inet theirs { chain c { drop; }; }; delete table inet theirs", false},
		{"elements", `add element inet weft bridges { "wfb" }; delete element inet weft bridges { "wfb" }`, false},
		{"chain DOCKER flushed", "table ip filter { chain DOCKER { drop; }; }; flush chain ip filter DOCKER", false},
		{"chain FORWARD flushed", "flush chain ip filter FORWARD", true},
		{"table filter deleted", "delete table ip filter", true},
		{"rule added", "add rule inet weft forward accept", true},
		{"table flushed", "flush table inet weft", true},
		{"table deleted", "delete table inet weft", true},
		{"ruleset flushed", "flush ruleset", true},
	} {
		if !inSweep(t, x.name, "another table", "chain FORWARD flushed", "rule added", "ruleset flushed") {
			continue
		}
		t.Run(x.name, func(t *testing.T) {
			k, host := newKernel(t)
			ensure(t, k, datapath.State{Elements: []datapath.Element{{Set: datapath.SetBridges, Link: "wfa"}}})
			host.Exec("nft", "table ip filter { chain FORWARD { drop; }; }")
			watch(t, k)
			host.Exec("nft", x.change)
			wantReport(t, k.Damaged(), x.want)
		})
	}
}

func TestWatchReportsFirewallThatStartsInForwardChain(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, before, change string
		want                 bool
	}{
		{"a policy", "iptables-nft -A FORWARD -j ACCEPT", "iptables-nft -P FORWARD DROP", true},
		{"a rule in the other family", "iptables-nft -P FORWARD DROP", "ip6tables-nft -A FORWARD -j DROP", true},
		{"a chain that has weft's rule", "iptables-nft -P FORWARD DROP", "iptables-nft -A FORWARD -j DROP", false},
	} {
		t.Run(x.name, func(t *testing.T) {
			k, host := newKernel(t)
			host.Exec("sh", "-ec", x.before)
			ensure(t, k, datapath.State{Hook: true})
			watch(t, k)
			host.Exec("sh", "-ec", x.change)
			wantReport(t, k.HookDue(), x.want)
		})
	}
}

// The removal of a network's link, or of a container from its bridge, is reported as damage. Changes to other programs'
// links are not.
func TestWatchReportsDamagedLinks(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, change string
		want         bool
	}{
		{"links of others", "ip link add x0 type bridge; ip addr add 192.0.2.1/24 dev x0; ip link del x0", false},
		{"links of another instance", "ip link add x0 group 0x77010203 type bridge; ip link set x0 up; ip link set x0 down; ip link del x0", false},
		{"a container is taken off its bridge", "ip link set wfa nomaster", true},
		{"the bridge loses an address", "ip addr flush dev wfnet", true},
		{"the bridge is set down", "ip link set wfnet down", true},
		{"the bridge is deleted", "ip link del wfnet", true},
		{"a public IPv6 prefix becomes on-link", "ip -6 route add 2a00:1::/64 dev wfnet", true},
		{"a private IPv6 prefix becomes on-link", "ip -6 route add fd00:77::/64 dev wfnet", false},
	} {
		t.Run(x.name, func(t *testing.T) {
			k, host := watchedNetwork(t, "")
			host.Exec("sh", "-ec", x.change)
			wantReport(t, k.Damaged(), x.want)
		})
	}
}

// Containers that come and go are reported neither as damage nor as a change of the host's addresses.
func TestWatchIgnoresContainers(t *testing.T) {
	t.Parallel()
	k, _ := watchedNetwork(t, "")
	one := datapath.State{Veths: []datapath.Veth{{Name: "wfz", Peer: "wfzp", Master: "wfnet", MTU: 1500, PeerMAC: mac(77)}}}
	for range 20 {
		ensure(t, k, one)
		remove(t, k, one)
	}
	wantReport(t, k.Damaged(), false)
	wantReport(t, k.Moved(), false)
}

// The host's address on a parent is deleted and added again, at once or later, as programs that configure networks do.
// The kernel deletes the routes to containers together with that address.
func TestWatchReportsLossOfRouteSourceAddress(t *testing.T) {
	t.Parallel()
	const (
		del4, add4 = "ip addr del 192.0.2.10/24 dev lan0", "ip addr add 192.0.2.10/24 dev lan0"
		del6, add6 = "ip addr del 2001:db8:1::10/64 dev lan0", "ip addr add 2001:db8:1::10/64 dev lan0 nodad"
	)
	for _, x := range []struct{ name, before, change, after string }{
		{"at once", "", del4 + "; " + add4, ""},
		{"deleted", "", del4, add4},
		{"added", del4, add4, ""},
		{"deleted, IPv6", "", del6, add6},
		{"added, IPv6", del6, add6, ""},
	} {
		if !inSweep(t, x.name, "at once") {
			continue
		}
		t.Run(x.name, func(t *testing.T) {
			k, host, _ := lanWorld(t)
			// Remove the link-local address: the end of its duplicate address detection would be reported too.
			host.Exec("ip", "-6", "addr", "flush", "dev", "lan0", "scope", "link")
			s := lanNetwork()
			ensure(t, k, s)
			host.Exec("sh", "-ec", x.before)
			ensure(t, k, s)
			watch(t, k)
			host.Exec("sh", "-ec", x.change)
			wantReport(t, k.Damaged(), true)
			host.Exec("sh", "-ec", x.after)
			ensure(t, k, s)
			for addr, src := range map[string]string{"192.0.2.5": "192.0.2.10", "2001:db8:1::5": "2001:db8:1::10"} {
				if got := host.Exec("ip", "route", "get", addr); !strings.Contains(got, "dev wfsnet") || !strings.Contains(got, "src "+src) {
					t.Errorf("to %s: %s", addr, got)
				}
			}
		})
	}
}

// Changes of the host's addresses and links are reported. Other programs' containers are not.
func TestWatchReportsHostAddressChanges(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, change string
		want         bool
	}{
		{"a container of others", "ip link add c0 type veth peer name c1; ip link set c0 up; ip link set c1 up; ip link del c0", false},
		{"a link is set up", "ip link set up0 up", true},
		{"an address is added", "ip addr add 198.51.100.1/24 dev up0", true},
		{"an address is deleted", "ip addr del 192.0.2.1/24 dev up0", true},
	} {
		t.Run(x.name, func(t *testing.T) {
			k, host := watchedNetwork(t, "ip link add up0 type bridge; ip addr add 192.0.2.1/24 dev up0")
			host.Exec("sh", "-ec", x.change)
			wantReport(t, k.Moved(), x.want)
		})
	}
}

func TestWatchReportsRecreatedBridgeOnceItIsUp(t *testing.T) {
	t.Parallel()
	for name, state := range map[string]datapath.State{
		"bridge": {Bridges: []datapath.Bridge{{Name: "br0", Existing: true}}},
		"parent": {Parents: []datapath.Parent{{Name: "br0", Existing: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			k, host := newKernel(t)
			host.Exec("ip", "link", "add", "br0", "up", "type", "bridge")
			ensure(t, k, state)
			watch(t, k)
			host.Exec("sh", "-ec", "ip link set br0 alias lan; ip link add other up type bridge; ip link del br0; ip link add br0 type bridge")
			wantReport(t, k.Damaged(), false)
			host.Exec("ip", "link", "set", "br0", "up")
			wantReport(t, k.Damaged(), true)
		})
	}
}
