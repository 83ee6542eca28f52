package hoststatus

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/terminal"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/overlay"
)

var at = time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC)

func example() Host {
	id := strings.Repeat("ab", 32)
	return Host{
		Version: "1.0", Commit: "c", Phase: "serving", Now: at.Add(3 * time.Minute),
		Networks: []status.Network{{
			ID: id, Mode: "bridge", Link: "wfababababab", Egress: "driver", MTU: 1500, Endpoints: 1, Created: at,
			Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24"), Gateway: "10.1.0.1"}, {Pool: netip.MustParsePrefix("fd00::/64")}},
			Options: map[string]string{"host_access": "true", "gateway_mode_ipv4": "routed"},
		}},
		Endpoints: []status.Endpoint{{
			ID: "cd" + id, Network: id, Link: "wfv1", State: "up", Created: at,
			Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("fd00::2/64")},
			MAC:   [6]byte{2, 0, 0, 0, 0, 1},
			Ports: []status.Port{
				{Proto: "tcp", Host: "0.0.0.0:8080", Container: netip.MustParseAddrPort("10.1.0.2:80")},
				{Proto: "udp", Container: netip.MustParseAddrPort("[fd00::2]:53")},
			},
		}},
		Drift: status.Drift{Checked: at, Error: "bridge wfx: busy", Repaired: []string{"made bridge wfababababab"}, RepairedAt: at},
		Pools: []poolstatus.Pool{
			{
				ID: "x", Space: "weft-local", Pool: "10.1.0.0/24", SubPool: "10.1.0.128/25", MoreSubPools: []string{"10.1.0.0/26", "10.1.0.64/26"},
				Gateway: "10.1.0.1", Used: 2, Size: "254",
			},
			{ID: "y", Space: "weft-local", Pool: "fd00::/64", Used: 1, Size: "18446744073709551615"},
			{ID: "z", Space: "blue", Pool: "10.44.0.0/16", Gateway: "10.44.0.1", Used: 1, UsedByAll: 4, Size: "65534"},
			{
				ID: "w", Space: "green", Pool: "10.45.0.0/16", Used: 3, Size: "65534",
				Blocks: []string{"10.45.0.2-10.45.3.255", "10.45.9.9-10.45.9.9"}, Free: "1020",
			},
			{
				ID: "x", Space: "white", Pool: "10.46.0.0/16", Used: 3, Size: "65534",
				Blocks: []string{"10.46.0.2-10.46.0.9"}, Free: "5", PreviousOnly: true,
			},
		},
	}
}

const wantNetworks = `NETWORK       MODE    SUBNETS      GATEWAYS  ENDPOINTS  OPTIONS
abababababab  bridge  10.1.0.0/24  10.1.0.1  1          gateway_mode_ipv4=routed
                      fd00::/64    -                    host_access=true
`

const wantEndpoints = `ENDPOINT      CONTAINER  NETWORK       ADDRESSES  STATE  PORTS
cdababababab  -          abababababab  10.1.0.2   up     0.0.0.0:8080->80/tcp
                                       fd00::2           [fd00::2]:53/udp
`

// wantWide is the expected output in the wide format: all columns, each item on one line, and names from the engine.
const wantWide = `NETWORK  ID            MODE    VNI  LINK          SUBNETS                GATEWAYS    MTU   EGRESS  INTERNAL  ENDPOINTS  OPTIONS
blue     abababababab  bridge  -    wfababababab  10.1.0.0/24,fd00::/64  10.1.0.1,-  1500  driver  no        1          gateway_mode_ipv4=routed,host_access=true
ENDPOINT      CONTAINER  NETWORK  ADDRESSES         MAC                LINK  STATE  PORTS
cdababababab  web        blue     10.1.0.2,fd00::2  02:00:00:00:00:01  wfv1  up     0.0.0.0:8080->80/tcp,[fd00::2]:53/udp
`

const wantPools = `POOL          SPACE       RANGE          GATEWAY    USED  ALL HOSTS  SIZE
10.1.0.0/24   weft-local  10.1.0.128/25  10.1.0.1   2     -          254
fd00::/64     weft-local  -              -          1     -          18446744073709551615
10.44.0.0/16  blue        -              10.44.0.1  1     4          65534
10.45.0.0/16  green       -              -          3     -          65534
10.46.0.0/16  white       -              -          3     -          65534
3 networks share pool 10.1.0.0/24, each with a range of its own: 10.1.0.128/25, 10.1.0.0/26, 10.1.0.64/26
this host assigns addresses of pool 10.45.0.0/16 from 10.45.0.2-10.45.3.255, 10.45.9.9: 1020 free
this host assigns addresses of pool 10.46.0.0/16 from 10.46.0.2-10.46.0.9: 5 free, but no new ones until another host with this network answers
`

const wantDrift = `interfaces and firewall rules were checked 3m ago
not everything could be repaired: bridge wfx: busy
repaired 3m ago (` + "`weft logs`" + ` has the details):
  made bridge wfababababab
`

func TestPrintShowsOnlyRequestedSections(t *testing.T) {
	for words, want := range map[string]string{
		"networks": wantNetworks, "endpoints": wantEndpoints, "pools": wantPools, "endpoints networks": wantNetworks + wantEndpoints,
		"": "weft 1.0: serving\n\n" + wantNetworks + "\n" + wantEndpoints + "\n" + wantPools + "\n" + wantDrift,
	} {
		var out strings.Builder
		if err := example().Print(&out, Form{Sections: strings.Fields(words)}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, out.String()); diff != "" {
			t.Errorf("%q (-want +got):\n%s", words, diff)
		}
	}
}

// The endpoint table has a column for groups and rate limits if some endpoint has them.
func TestStatusShowsEndpointGroupsAndRates(t *testing.T) {
	h := example()
	h.Endpoints[0].Groups, h.Endpoints[0].Rates, h.Endpoints[0].Ports = []string{"metrics", "web"}, "rate_out=20mbit dscp=8", nil
	var out strings.Builder
	if err := h.Print(&out, Form{Sections: []string{"endpoints"}}); err != nil {
		t.Fatal(err)
	}
	const want = `ENDPOINT      CONTAINER  NETWORK       ADDRESSES  STATE  PORTS  OPTIONS
cdababababab  -          abababababab  10.1.0.2   up     -      group=metrics,web
                                       fd00::2                  rate_out=20mbit
                                                                dscp=8
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// The status shows the VNI, which other hosts need to create the same network.
func TestStatusShowsVNIOnce(t *testing.T) {
	h := example()
	h.Networks[0].VNI = 4242
	for wide, want := range map[bool]string{false: "vni=4242", true: "bridge  4242"} {
		var out strings.Builder
		if err := h.Print(&out, Form{Sections: []string{"networks"}, Wide: wide}); err != nil {
			t.Fatal(err)
		}
		if strings.Count(out.String(), "4242") != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

// The full status warns that this host knows no other host, even though the peer table is empty.
func TestStatusWarnsWhenHostHasNoPeers(t *testing.T) {
	h := example()
	h.Cluster.Alone = at
	var out strings.Builder
	if err := h.Print(&out, Form{}); err != nil {
		t.Fatal(err)
	}
	if want := "! for 3m: this host has overlay networks, and knows no other host; connect the hosts"; !strings.Contains(out.String(), want) {
		t.Errorf("no %q in\n%s", want, out.String())
	}
}

// Without an address space in etcd, the status has no count of addresses across all hosts.
func TestPoolTableOmitsClusterCountWithoutEtcd(t *testing.T) {
	h := example()
	h.Pools = h.Pools[1:2]
	h.Pools[0].Blocks = []string{} // the pool is divided into per-host blocks, and this host has none
	var out strings.Builder
	if err := h.Print(&out, Form{Sections: []string{"pools"}}); err != nil {
		t.Fatal(err)
	}
	want := "POOL       SPACE       RANGE  GATEWAY  USED  SIZE\nfd00::/64  weft-local  -      -        1     18446744073709551615\n" +
		"this host has no addresses of pool fd00::/64 yet: the next container asks other hosts for some\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestOverviewBeginsWithProblemsThatHaveNoCode(t *testing.T) {
	h := example()
	h.Networks[0].EmptyGroups = []string{"wbe"}
	h.Endpoints[0].LeftOut = []string{"a route"}
	problems, tables, _ := strings.Cut(h.text(Form{Width: 80}), "weft 1.0: serving")
	for _, want := range []string{"wbe", "are ignored", "pool 10.46.0.0/16: no new addresses"} {
		if !strings.Contains(problems, want) {
			t.Errorf("no %q in\n%s", want, problems)
		}
	}
	if !strings.Contains(tables, "\ncdababababab  abababababab  10.1.0.2") {
		t.Errorf("IDs do not stand for the unknown names:\n%s", tables)
	}
}

func TestWideFormatHasAllColumnsOnOneLine(t *testing.T) {
	h := example()
	h.SetNames(map[string]string{h.Networks[0].ID: "blue"}, map[string]string{h.Endpoints[0].ID: "web"})
	var out strings.Builder
	if err := h.Print(&out, Form{Sections: []string{"networks", "endpoints"}, Wide: true}); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(wantWide, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Filters keep the matching endpoints, with their networks and pools.
func TestFiltersKeepMatchingEndpointsAndNetworks(t *testing.T) {
	h := example()
	red := h.Networks[0]
	red.ID, red.Subnets = strings.Repeat("ef", 32), []status.Subnet{{Pool: netip.MustParsePrefix("10.44.0.0/16")}}
	h.Networks = append(h.Networks, red)
	h.SetNames(map[string]string{h.Networks[0].ID: "blue", red.ID: "red"}, map[string]string{h.Endpoints[0].ID: "web"})
	for filters, want := range map[string]string{
		"": "2 1 5", "network=blue": "1 1 2", "network=abab": "1 1 2", "network=red": "1 0 1", "network=re": "0 0 0", "mode=overlay": "0 0 0",
		"container=web": "1 1 2", "container=we": "0 0 0", "container=cdab": "1 1 2", "state=lost": "0 0 0", "state=up network=red": "0 0 0",
		"network=blue network=red": "2 1 3", "network=red network=blue mode=bridge state=up": "1 1 2", "network=blue network=none": "1 1 2",
		"network": "unknown", "colour=red": "unknown", "network=": "unknown",
	} {
		only, err := h.Only(strings.Fields(filters))
		got := fmt.Sprintln(len(only.Networks), len(only.Endpoints), len(only.Pools))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", filters, got, want)
		}
	}
}

func TestPeerTableShowsReachabilityAndEncryption(t *testing.T) {
	doc := example()
	doc.Cluster = overlay.Status{
		Peers: []cluster.Peer{
			{Name: "one", VTEP: netip.MustParseAddr("192.0.2.1"), Networks: []uint32{7, 42}, Tunnel: &cluster.Tunnel{Sent: 12, Received: 11, Answered: 10}},
			{Name: "far", Indirect: at},
			{Name: "two", Unreachable: at},
			{ID: "9", Name: "nine", Unreachable: at},
			{Name: "home", NAT: &cluster.NAT{There: netip.MustParseAddr("203.0.113.11")}},
			{Name: "public", NAT: &cluster.NAT{Here: netip.MustParseAddr("203.0.113.12")}},
			{Name: "friend", NAT: &cluster.NAT{Here: netip.MustParseAddr("203.0.113.12"), There: netip.MustParseAddr("203.0.113.11")}},
			{Name: "th\x1b[2J\u009bree\u00a0x", Unreachable: at, Unheard: true},
		},
		Warnings:  []cluster.Warning{{Peer: "host9", ID: "9", Reason: "it has another password", Since: at.Add(-26 * time.Hour)}},
		Conflicts: []string{"10.1.0.2 is claimed twice"},
	}
	var out strings.Builder
	if err := doc.Print(&out, Form{Sections: []string{"peers"}}); err != nil {
		t.Fatal(err)
	}
	const want = `PEER          ADDRESS    STATE                                                                            TUNNEL                             NETWORKS
one           192.0.2.1  reachable                                                                        sent 12, received 11, answered 10  7,42
far           -          reachable only through others or TCP for 3m                                      -                                  -
two           -          unreachable for 3m                                                               -                                  -
nine          -          unreachable for 3m                                                               -                                  -
home          -          reachable, behind NAT at 203.0.113.11                                            -                                  -
public        -          reachable from behind NAT at 203.0.113.12                                        -                                  -
friend        -          reachable through others: behind NAT at 203.0.113.11, this host at 203.0.113.12  -                                  -
th?[2J?ree?x  -          unreachable, reported by peers 3m ago                                            -                                  -
! two, for 3m: it is unreachable; start that host, its plugin, and any VPN between the hosts; or open the port for messages between hosts, 7947 by default and 7948 in a swarm, TCP and UDP, on both hosts
! th?[2J?ree?x, for 3m: it is unreachable; start that host, its plugin, and any VPN between the hosts; or open the port for messages between hosts, 7947 by default and 7948 in a swarm, TCP and UDP, on both hosts
! host9, for 26h: it has another password
! 10.1.0.2 is claimed twice
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
	doc.Cluster.Peers[0].WireGuard = &datapath.PeerState{Handshake: at}
	doc.Cluster.Peers[1].WireGuard = &datapath.PeerState{Handshake: at}
	doc.Cluster.Peers[1].Relay = &cluster.Detour{By: "one", Since: at, Reason: "nothing comes from 192.0.2.2:7957"}
	doc.Cluster.Peers[0].Tunnel.MTU = 1428
	lost := doc.Cluster.Peers[0]
	lost.Name, lost.Relay = "lost", &cluster.Detour{Reason: "nothing comes from 192.0.2.9:7957"}
	doc.Cluster.Peers = append(doc.Cluster.Peers, lost)
	doc.Cluster.Deaf = cluster.Deafness{Since: at, Error: "etcd does not answer"}
	out.Reset()
	if err := doc.Print(&out, Form{Sections: []string{"peers"}}); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"192.0.2.1  unknown for 3m", "etcd does not answer", "check that etcd is running",
		"answered 10, MTU 1428", "direct; handshake 3m ago", "no path, as nothing comes from 192.0.2.9:7957; handshake 3m ago",
		"relayed by one for 3m, as nothing comes from 192.0.2.2:7957; handshake 3m ago",
	} {
		if !strings.Contains(out.String(), line) {
			t.Errorf("got\n%swant a line %s", &out, line)
		}
	}
}

// A container's name is shown with its endpoint if an engine has sent it.
func TestContainerNameIsDerivedFromIPAMBindings(t *testing.T) {
	a4, a6 := netip.MustParseAddr("10.1.0.2"), netip.MustParseAddr("fd00::2")
	for want, names := range map[string][]poolstatus.Name{
		"web":  {{Name: "web", Address: a4, Held: true}, {Name: "db", Address: netip.MustParseAddr("10.1.0.3"), Held: true}},
		"shop": {{Name: "shop", Address: a4, Held: true}, {Name: "shop", Address: a6, Held: true}},
		"a,b":  {{Name: "a", Address: a4, Held: true}, {Name: "b", Address: a6, Held: true}},
		"- ":   {{Name: "gone", Address: a4}, {Name: "--ip", Address: a6, Held: true}},
		"-  ":  {{Name: "far", Address: a4, Held: true, Host: "beta"}},
		"-   ": {{Name: "one", Address: a4, Held: true}, {Name: "two", Address: a4, Held: true}},
	} {
		doc := example()
		doc.Pools[0].Names = names
		if got := terminal.OrDash(container(doc.Endpoints[0], doc.Holders())); got != strings.TrimSpace(want) {
			t.Errorf("%+v: %s, want %s", names, got, want)
		}
	}
}

// The default format, like the wide one, shows that a network is internal.
func TestStatusMarksInternalNetworks(t *testing.T) {
	doc := example()
	doc.Networks[0].Internal, doc.Networks[0].Options = true, map[string]string{"parent": "eth0"}
	for _, wide := range []bool{false, true} {
		var out strings.Builder
		if err := doc.Print(&out, Form{Sections: []string{"networks"}, Wide: wide}); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), "parent=eth0\n") || strings.Contains(out.String(), " internal\n") == wide {
			t.Errorf("wide %t:\n%s", wide, &out)
		}
	}
}

// If a container without a known name requested an address, the status shows that the address is kept for the next
// container that requests it with --ip.
func TestStatusShowsToWhomAnAddressIsBound(t *testing.T) {
	doc := Host{Phase: "serving", Now: at.Add(time.Minute), Pools: []poolstatus.Pool{{Space: "weft-local", Pool: "10.1.0.0/24", Size: "254", Names: []poolstatus.Name{
		{Name: poolstatus.NoName, Address: netip.MustParseAddr("10.1.0.2"), Released: at}, {Name: "web", Address: netip.MustParseAddr("10.1.0.3"), Released: at},
	}}}}
	var out strings.Builder
	if err := doc.Print(&out, Form{Sections: []string{"pools"}}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"  kept for the next --ip 10.1.0.2, released 60s ago\n", "  kept, released 60s ago\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got\n%swant %s", &out, want)
		}
	}
}

func TestStatusListsDHCPLeasesAndTheirErrors(t *testing.T) {
	dhcp := leases.Status{Link: "eth0", Leases: []leases.LeaseStatus{
		{Address: netip.MustParseAddr("192.168.1.9"), Name: "nas", MAC: "02:00:00:00:00:01", Expires: at.Add(time.Hour), LastError: "it says no\x1b[2J"},
		{Address: netip.MustParseAddr("192.168.1.8"), MAC: "02:00:00:00:00:02", Expires: at},
		{Address: netip.MustParseAddr("192.168.1.7"), MAC: "02:00:00:00:00:03", Expires: at.Add(infiniteLease)},
	}}
	dhcp.Leases[2].Lease.Valid = infiniteLease
	dhcp.Counts.Extended, dhcp.Counts.Silent = 3, 2
	doc := Host{Phase: "serving", Now: at.Add(time.Minute), Pools: []poolstatus.Pool{{Space: "dhcp=eth0:2", Pool: "192.168.1.0/24", Size: "254", DHCP: &dhcp}}}
	var out strings.Builder
	if err := doc.Print(&out, Form{Sections: []string{"pools"}}); err != nil {
		t.Fatal(err)
	}
	const want = `
LEASE        NAME  MAC                SPACE        ENDS     ERROR
192.168.1.9  nas   02:00:00:00:00:01  dhcp=eth0:2  in 59m   it says no?[2J
192.168.1.8  -     02:00:00:00:00:02  dhcp=eth0:2  60s ago  -
192.168.1.7  -     02:00:00:00:00:03  dhcp=eth0:2  never    -
! the DHCP server on eth0, since the plugin started: 3 renewals, 2 unanswered, 0 refused; 0 leases expired while in use
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got\n%swant at the end\n%s", &out, want)
	}
}

// If no name is bound to an address, the pool's warnings appear without an empty table.
func TestPoolWarningIsShownWithoutEmptyNameTable(t *testing.T) {
	doc := Host{Phase: "serving", Now: at, Pools: []poolstatus.Pool{{Space: "dhcp=eth0", Pool: "192.168.1.0/24", Size: "254", Warning: "look", Remedy: "mend"}}}
	var out strings.Builder
	if err := doc.Print(&out, Form{Sections: []string{"pools"}}); err != nil {
		t.Fatal(err)
	}
	if want := "\n\n! pool 192.168.1.0/24: look; mend\n"; !strings.HasSuffix(out.String(), want) || strings.Contains(out.String(), "NAME") {
		t.Errorf("got\n%s", &out)
	}
}

// Each container may have left many kernel objects, so the status summarizes them in one line unless the format is
// wide.
func TestUnclaimedObjectsTakeOneLineUnlessWide(t *testing.T) {
	d := example()
	for i := range 30 {
		d.Unclaimed = append(d.Unclaimed, fmt.Sprintf("element %d", i))
	}
	for form, want := range map[*Form]int{{}: 1, {Wide: true}: 31} {
		text := d.drift(*form)
		without := d
		without.Unclaimed = nil
		n := strings.Count(text, "\n") - strings.Count(without.drift(*form), "\n")
		if n != want || !strings.Contains(text, "lists 30; weft network restore, ") {
			t.Errorf("%+v: %d lines, want %d:\n%s", *form, n, want, text)
		}
	}
}

func TestStatusNamesContainersAndNetworksInRepairs(t *testing.T) {
	h := example()
	h.Drift.Checked = h.Now
	h.Drift.Repaired = []string{"endpoint cdababababab of network abababababab: set up"}
	h.SetNames(map[string]string{h.Networks[0].ID: "blue"}, map[string]string{h.Endpoints[0].ID: "web"})
	var out strings.Builder
	if err := h.Print(&out, Form{}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"checked just now\n", "  container web of network blue: set up\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}
