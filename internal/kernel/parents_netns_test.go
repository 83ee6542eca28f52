package kernel

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// lanWorld returns a host with an interface on a LAN, and another device on that LAN.
func lanWorld(t *testing.T) (k *Kernel, host, lanDevice *netnstest.NS) {
	t.Helper()
	k, host = newKernel(t)
	lanDevice = netnstest.New(t)
	host.Exec("sh", "-ec", `
		ip link set lo up
		ip link add lan0 type veth peer name far
		ip addr add 192.0.2.10/24 dev lan0
		ip addr add 2001:db8:1::10/64 dev lan0 nodad
		ip link set lan0 up`)
	lanDevice.Take("far", "eth0", prefix("192.0.2.50/24"), prefix("2001:db8:1::50/64"))
	awaitLinkUp(t, host, "lan0")
	awaitLinkUp(t, lanDevice, "eth0")
	return k, host, lanDevice
}

func lanAddr(s string) netip.Addr { return netip.MustParseAddr(s) }

// lanNetwork returns the State of a macvlan network with host access and one container.
func lanNetwork() datapath.State {
	return datapath.State{
		Parents: []datapath.Parent{{Name: "lan0", Existing: true}},
		Children: []datapath.Child{
			{Name: "wfsnet", Parent: "lan0", Kind: "macvlan", Mode: "bridge", MTU: 1500, MAC: datapath.MAC{2, 0, 0, 0, 9, 9}, Stays: true,
				Addrs: []netip.Prefix{prefix("169.254.7.7/32"), prefix("fd77::7/128")}},
			{Name: "wfa", Parent: "lan0", Kind: "macvlan", Mode: "bridge", MTU: 1500, MAC: mac(5)},
		},
		Routes: []datapath.Route{
			{Link: "wfsnet", To: lanAddr("192.0.2.5"), MAC: mac(5), From: "lan0"},
			{Link: "wfsnet", To: lanAddr("2001:db8:1::5"), MAC: mac(5), From: "lan0"},
		},
		Elements: []datapath.Element{{Set: datapath.SetOwn, Link: "wfsnet"}, {Set: datapath.SetAttached, Link: "wfsnet", Net: prefix("192.0.2.5/32")},
			{Set: datapath.SetNear, Net: prefix("192.0.2.10/32"), To: lanAddr("192.0.2.5")},
			{Set: datapath.SetNear, Net: prefix("2001:db8:1::10/128"), To: lanAddr("2001:db8:1::5")}},
	}
}

func TestMacvlanEnsureAndRemoveAreIdempotent(t *testing.T) {
	k, host, _ := lanWorld(t)
	s := lanNetwork()
	if lines := ensure(t, k, s); len(lines) == 0 {
		t.Error("making everything changed nothing")
	}
	want := s
	want.Parents = nil // Owned does not report the parent, which weft did not create
	wantState(t, k, want)
	if lines := ensure(t, k, s); len(lines) != 0 {
		t.Errorf("the second time changed %q", lines)
	}
	for addr, src := range map[string]string{"192.0.2.5": "192.0.2.10", "2001:db8:1::5": "2001:db8:1::10"} {
		if got := host.Exec("ip", "route", "get", addr); !strings.Contains(got, "dev wfsnet") || !strings.Contains(got, "src "+src) {
			t.Errorf("to %s: %s", addr, got)
		}
	}
	remove(t, k, s)
	wantState(t, k, datapath.State{})
	remove(t, k, s)
	if got := host.Exec("ip", "route", "get", "192.0.2.5"); !strings.Contains(got, "dev lan0") {
		t.Errorf("the route is left: %s", got)
	}
}

func TestEnsureRepairsHostSubInterface(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]string{
		"gone":          "ip link del wfsnet",
		"down":          "ip link set wfsnet down",
		"address":       "ip addr del 169.254.7.7/32 dev wfsnet",
		"surplus":       "ip addr add 192.0.2.99/32 dev wfsnet",
		"route":         "ip route del 192.0.2.5",
		"route, IPv6":   "ip route del 2001:db8:1::5",
		"neighbor":      "ip neigh del 192.0.2.5 dev wfsnet",
		"mode":          "ip link set wfsnet type macvlan mode private",
		"hardware":      "ip link set wfsnet address 02:00:00:00:00:77",
		"host's source": "ip addr del 192.0.2.10/24 dev lan0; ip addr add 192.0.2.11/24 dev lan0",
	} {
		if !inSweep(t, name, "gone", "host's source") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k, host, _ := lanWorld(t)
			s := lanNetwork()
			ensure(t, k, s)
			host.Exec("sh", "-ec", damage)
			want := s
			want.Parents = nil
			if want.Minus(owned(t, k)).Empty() && owned(t, k).Minus(want).Empty() {
				t.Error("Owned does not show the damage")
			}
			if lines := ensure(t, k, s); len(lines) == 0 {
				t.Error("nothing mended")
			}
			wantState(t, k, want)
			if lines := ensure(t, k, s); len(lines) != 0 {
				t.Errorf("mended again: %q", lines)
			}
		})
	}
}

// Host and container reach each other at their own addresses, and the LAN sees no second MAC address for the host.
func TestMacvlanHostAndContainerReachEachOther(t *testing.T) {
	t.Parallel()
	k, host, lan := lanWorld(t)
	ensure(t, k, lanNetwork())
	c := netnstest.New(t)
	c.Take("wfa", "eth0", prefix("192.0.2.5/24"), prefix("2001:db8:1::5/64"))
	c.Exec("sh", "-ec", `
		ip route add 169.254.7.7/32 dev eth0; ip route add fd77::7/128 dev eth0
		ip route add 192.0.2.10/32 via 169.254.7.7; ip route add 2001:db8:1::10/128 via fd77::7`)
	heard := capture(t, lan, "arp[6:2] = 2")
	for _, p := range []struct {
		from *netnstest.NS
		to   string
	}{
		{host, "192.0.2.5"}, {host, "2001:db8:1::5"}, {c, "192.0.2.10"}, {c, "2001:db8:1::10"},
		{lan, "192.0.2.5"}, {lan, "192.0.2.10"}, {c, "192.0.2.50"}, {lan, "2001:db8:1::10"}, {c, "2001:db8:1::50"},
	} {
		awaitPing(t, p.from, p.to)
	}
	own := strings.Fields(host.Exec("ip", "-br", "link", "show", "lan0"))[2]
	// ARP replies for the host must come from only one MAC address. The test's LAN device would ignore a second reply,
	// but not every switch would.
	const reply = "Reply 192.0.2.10 is-at "
	for line := range strings.Lines(heard(1, reply)) {
		if _, mac, ok := strings.Cut(line, reply); ok && !strings.HasPrefix(mac, own) {
			t.Errorf("the LAN hears %s", line)
		}
	}
	for _, a := range []string{"192.0.2.10", "2001:db8:1::10"} {
		if got := lan.Exec("ip", "neigh", "show", a); !strings.Contains(got, own) {
			t.Errorf("the LAN knows %s as %s, want %s", a, got, own)
		}
	}
}

// read returns a file's contents, or "" if it does not exist yet.
func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	return string(b)
}

func TestLinkReportsPropertiesOfHostLink(t *testing.T) {
	k, host, _ := lanWorld(t)
	host.Exec("sh", "-ec", "ip link add br0 type bridge; ip link add p0 type veth peer name p1; ip link set p0 master br0; "+
		"sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.lan0.rp_filter=0 net.ipv4.conf.p0.rp_filter=1")
	f, ok, err := k.Link(t.Context(), "lan0")
	if err != nil || !ok || !f.Up || f.Ours || f.Strict || f.MTU != 1500 || f.Master != "" || len(f.Addrs) != 2 {
		t.Errorf("lan0: %+v, %t, %v", f, ok, err)
	}
	f, ok, err = k.Link(t.Context(), "p0")
	if err != nil || !ok || f.Up || !f.Strict || f.Master != "br0" || f.Kind != "veth" {
		t.Errorf("p0: %+v, %t, %v", f, ok, err)
	}
	if f, ok, err := k.Link(t.Context(), "none"); ok || err != nil {
		t.Errorf("none: %+v, %t, %v", f, ok, err)
	}
}

// A new LAN network needs the host's routers on a link, and the host's subnets.
func TestRoutersAndAddressedDescribeHostLAN(t *testing.T) {
	k, host, _ := lanWorld(t)
	host.Exec("sh", "-ec", `
		ip link add other type veth peer name otherp; ip link set other up; ip link set otherp up
		ip addr add 198.51.100.1/24 dev other; ip addr add 203.0.113.7/32 dev other
		ip route add default via 192.0.2.50 metric 20; ip route add default via 192.0.2.51 metric 10
		ip route add default via 198.51.100.9 metric 5; ip route add 10.0.0.0/8 via 192.0.2.52
		ip -6 route add default via 2001:db8:1::50 dev lan0`)
	ensure(t, k, datapath.State{Bridges: []datapath.Bridge{{Name: "wfb1", MTU: 1500, MAC: datapath.MAC{2, 1}, Addrs: []netip.Prefix{prefix("10.9.0.1/24")}}}})
	for link, want := range map[string]string{
		"lan0": "[192.0.2.51 192.0.2.50 2001:db8:1::50]", "other": "[198.51.100.9]", "none": "[]", "lo": "[]",
	} {
		if got, err := k.Routers(t.Context(), link); err != nil || fmt.Sprint(got) != want {
			t.Errorf("routers by %s: %v, %v, want %s", link, got, err, want)
		}
	}
	got, err := k.Addressed(t.Context())
	if err != nil || fmt.Sprint(got["lan0"]) != "[192.0.2.10/24 2001:db8:1::10/64]" ||
		fmt.Sprint(got["other"]) != "[198.51.100.1/24 203.0.113.7/32]" || got["wfb1"] != nil {
		t.Errorf("addressed: %v, %v", got, err)
	}
	got, err = k.Addressed(t.Context(), prefix("198.51.0.0/16"), prefix("10.9.0.0/24"))
	if err != nil || fmt.Sprint(got) != "map[other:[198.51.100.1/24]]" {
		t.Errorf("addressed in two subnets: %v, %v", got, err)
	}
}

// A canceled Ensure leaves nothing, and the next call succeeds. If any object cannot be created, none of the others
// remain.
func TestMacvlanFailedEnsureLeavesNothing(t *testing.T) {
	t.Parallel()
	k, _, _ := lanWorld(t)
	s := lanNetwork()
	want := s
	want.Parents = nil
	for step := 0; ; step++ {
		_, err := k.Ensure(newCountdown(t, step), s)
		if err == nil {
			if step < 5 {
				t.Errorf("only %d steps look at the context", step)
			}
			break
		}
		wantState(t, k, datapath.State{})
	}
	wantState(t, k, want)
	remove(t, k, s)
	for name, spoil := range map[string]struct {
		how  string
		f    func(*datapath.State)
		word string
	}{
		"parent":       {how: "ip link del lan0", word: "lan0"},
		"parent taken": {how: "ip link add br0 type bridge; ip link set lan0 master br0", word: "use"},
		"own":          {how: "ip link add wfsnet type bridge", word: "wfsnet"},
		"own address":  {f: func(s *datapath.State) { s.Children[0].Addrs = append(s.Children[0].Addrs, prefix("ff02::1/64")) }, word: "ff02::1"},
		"child":        {how: "ip link add wfa type bridge", word: "wfa"},
		"child's MTU":  {f: func(s *datapath.State) { s.Children[1].MTU = 9000 }, word: "macvlan"},
		"route":        {f: func(s *datapath.State) { s.Routes[1].Link = "none" }, word: "none"},
		"element":      {f: func(s *datapath.State) { s.Elements = append(s.Elements, datapath.Element{Set: "nosuch"}) }, word: "nosuch"},
	} {
		if !inSweep(t, name, "route") {
			continue
		}
		t.Run(name, func(t *testing.T) {
			k, host, _ := lanWorld(t)
			s := lanNetwork()
			if spoil.f != nil {
				spoil.f(&s)
			} else {
				host.Exec("sh", "-ec", spoil.how)
			}
			_, err := k.Ensure(t.Context(), s)
			wantError(t, err, spoil.word)
			wantState(t, k, datapath.State{})
		})
	}
}

// Sub-interfaces that were created while their parent was down work once the parent is up.
func TestSubInterfacesWorkOnceParentComesUp(t *testing.T) {
	t.Parallel()
	k, host, lanDevice := lanWorld(t)
	host.Exec("ip", "link", "set", "lan0", "down")
	s := lanNetwork()
	ensure(t, k, s)
	box := netnstest.New(t)
	box.Take("wfa", "eth0", prefix("192.0.2.5/24"), prefix("2001:db8:1::5/64"))
	box.Exec("sh", "-ec", "ip route add 169.254.7.7 dev eth0; ip route add 192.0.2.10 via 169.254.7.7") // add the routes that Join returns
	host.Exec("ip", "link", "set", "lan0", "up")
	if lines := ensure(t, k, datapath.State{Parents: s.Parents, Children: s.Children[:1], Routes: s.Routes}); len(lines) != 0 {
		t.Errorf("to be mended when the card is up: %q", lines)
	}
	for _, from := range []*netnstest.NS{host, lanDevice} {
		from.Do(func() { reachable(t, "192.0.2.5") })
	}
}

// A device that has another MAC address for the announced IP address learns the new one at once, and so does the host.
func TestAnnounceUpdatesNeighborCaches(t *testing.T) {
	k, host, lan := lanWorld(t)
	own := strings.Fields(host.Exec("ip", "-br", "link", "show", "lan0"))[2]
	for _, a := range []string{"192.0.2.5", "2001:db8:1::5"} {
		for _, c := range []struct {
			mac  datapath.MAC
			want string
		}{{mac(5), mac(5).String()}, {datapath.MAC{}, own}} {
			lan.Exec("ip", "neigh", "replace", a, "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale")
			host.Exec("ip", "neigh", "replace", a, "lladdr", "02:00:00:00:00:99", "dev", "lan0", "nud", "reachable")
			if err := k.Announce("lan0", lanAddr(a), c.mac); err != nil {
				t.Fatal(err)
			}
			awaitNeighbor(t, lan, a, c.want)
			if got := host.Exec("ip", "neigh", "show", a); !strings.Contains(got, c.want) {
				t.Errorf("the host knows %s as %s, want %s", a, got, c.want)
			}
		}
		// Permanent entries stay, and the host adds no entry for an address that it had none for.
		host.Exec("ip", "neigh", "replace", a, "lladdr", "02:00:00:00:00:99", "dev", "lan0", "nud", "permanent")
		if err := k.Announce("lan0", lanAddr(a), mac(5)); err != nil {
			t.Fatal(err)
		}
		if got := host.Exec("ip", "neigh", "show", a); !strings.Contains(got, "02:00:00:00:00:99") {
			t.Errorf("the permanent entry of %s is now %s", a, got)
		}
		host.Exec("ip", "neigh", "del", a, "dev", "lan0")
		if err := k.Announce("lan0", lanAddr(a), mac(5)); err != nil {
			t.Fatal(err)
		}
		if got := host.Exec("ip", "neigh", "show", a); strings.Contains(got, "lladdr") {
			t.Errorf("the host has an entry for %s that it did not ask for: %s", a, got)
		}
	}
	wantError(t, k.Announce("none", lanAddr("192.0.2.5"), mac(5)), "none", "does not exist")
}

// The kernel returns the same error for a passthru macvlan that is not alone and for too large an MTU. weft's errors
// name the remedy for each.
func TestMacvlanErrorsExplainPassthruAndMTU(t *testing.T) {
	k, _, _ := lanWorld(t)
	one := datapath.State{Children: []datapath.Child{{Name: "wfa", Parent: "lan0", Kind: "macvlan", Mode: "passthru"}}}
	ensure(t, k, one)
	for _, mode := range []string{"passthru", "bridge"} {
		_, err := k.Ensure(t.Context(), datapath.State{Children: []datapath.Child{{Name: "wfb", Parent: "lan0", Kind: "macvlan", Mode: mode}}})
		wantError(t, err, "parent lan0: a sub-interface of mode passthru must be alone on it, and there is another; stop its container first")
	}
	remove(t, k, one)
	_, err := k.Ensure(t.Context(), datapath.State{Children: []datapath.Child{{Name: "wfb", Parent: "lan0", Kind: "macvlan", Mode: "bridge", MTU: 1501}}})
	wantError(t, err, "parent lan0 takes no macvlan with MTU 1501: ", "use a smaller MTU, or stop that container")
}
