package kernel

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// watched runs Watch until the test ends. The returned function waits for a report of damage.
func watched(t *testing.T, k *Kernel) (heard func(patience time.Duration) bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- k.Watch(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return func(patience time.Duration) bool {
		select {
		case <-k.Damaged():
			return true
		case <-time.After(patience):
			return false
		}
	}
}

// TestDamaged: the removal of weft's rules is reported, other changes are not.
func TestDamaged(t *testing.T) {
	k, ns := newKernel(t)
	ensure(t, k, datapath.State{Elements: []datapath.Element{{Set: datapath.SetBridges, Link: "wfa"}}})
	heard := watched(t, k)
	for stop := time.Now().Add(5 * time.Second); ; { // until Watch listens
		ns.Exec("nft", "table ip filter { chain FORWARD { }; }; delete table ip filter")
		if heard(20 * time.Millisecond) {
			break
		}
		if time.Now().After(stop) {
			t.Fatal("nothing is heard of")
		}
	}
	for heard(100 * time.Millisecond) { // drain earlier reports
	}
	for _, x := range []struct {
		change string
		want   bool
	}{
		{"table inet theirs { chain c { drop; }; }; delete table inet theirs", false},
		{"add element inet weft bridges { \"wfb\" }; delete element inet weft bridges { \"wfb\" }", false},
		{"table ip filter { chain DOCKER { drop; }; }; flush chain ip filter DOCKER", false},
		{"table ip filter { chain FORWARD { drop; }; }; flush chain ip filter FORWARD", true},
		{"flush table inet weft", true},
		{"delete table inet weft", true},
		{"flush ruleset", true},
	} {
		if _, err := k.Owned(t.Context()); err != nil { // notices the last change
			t.Fatal(err)
		}
		ensure(t, k, datapath.State{Elements: []datapath.Element{{Set: datapath.SetBridges, Link: "wfa"}}})
		for heard(100 * time.Millisecond) {
		}
		ns.Exec("nft", x.change)
		patience := 5 * time.Second
		if !x.want {
			patience = 300 * time.Millisecond
		}
		if got := heard(patience); got != x.want {
			t.Errorf("nft %s: heard of %t, want %t", x.change, got, x.want)
		}
	}
}

// TestDamagedLinks: the removal of a network's link, or of a container from its bridge, is
// reported. Containers that come and go are not.
func TestDamagedLinks(t *testing.T) {
	k, ns := newKernel(t)
	s := network()
	s.Sockets, s.Elements = nil, nil
	ensure(t, k, s)
	heard := watched(t, k)
	for stop := time.Now().Add(5 * time.Second); ; { // until Watch listens
		ns.Exec("ip", "link", "set", "wfnet", "down")
		if heard(20 * time.Millisecond) {
			break
		}
		ns.Exec("ip", "link", "set", "wfnet", "up")
		if time.Now().After(stop) {
			t.Fatal("nothing is heard of")
		}
	}
	one := datapath.State{Veths: []datapath.Veth{{Name: "wfz", Peer: "wfzp", Master: "wfnet", MTU: 1500, PeerMAC: mac(77)}}}
	for _, x := range []struct {
		change string
		do     func()
		want   bool
	}{
		{"a container comes and goes", func() {
			for range 20 {
				ensure(t, k, one)
				remove(t, k, one)
			}
		}, false},
		{"links of others", func() {
			ns.Exec("sh", "-ec", "ip link add x0 type bridge; ip addr add 192.0.2.1/24 dev x0; ip link del x0")
		}, false},
		{"links of another instance", func() {
			ns.Exec("sh", "-ec", "ip link add x0 group 0x77010203 type bridge; ip link set x0 up; ip link set x0 down; ip link del x0")
		}, false},
		{"a container is taken off its bridge", func() { ns.Exec("ip", "link", "set", s.Veths[0].Name, "nomaster") }, true},
		{"the bridge loses an address", func() { ns.Exec("ip", "addr", "flush", "dev", "wfnet") }, true},
		{"the bridge is set down", func() { ns.Exec("ip", "link", "set", "wfnet", "down") }, true},
		{"the bridge is deleted", func() { ns.Exec("ip", "link", "del", "wfnet") }, true},
	} {
		ensure(t, k, s)
		for heard(100 * time.Millisecond) {
		}
		x.do()
		patience := 5 * time.Second
		if !x.want {
			patience = 300 * time.Millisecond
		}
		if got := heard(patience); got != x.want {
			t.Errorf("%s: heard of %t, want %t", x.change, got, x.want)
		}
	}
}

// TestDamagedRoutes: the host's address on a parent is deleted and added again, at once or later, as programs that
// configure networks do. The kernel deletes the routes to containers with it.
func TestDamagedRoutes(t *testing.T) {
	k, host, _ := lanWorld(t)
	s := lanNetwork()
	ensure(t, k, s)
	heard := watched(t, k)
	for stop := time.Now().Add(5 * time.Second); ; { // until Watch listens
		host.Exec("ip", "link", "set", "wfsnet", "down")
		if heard(20 * time.Millisecond) {
			break
		}
		host.Exec("ip", "link", "set", "wfsnet", "up")
		if time.Now().After(stop) {
			t.Fatal("nothing is heard of")
		}
	}
	ensure(t, k, s)
	for _, change := range []string{
		"ip addr del 192.0.2.10/24 dev lan0; ip addr add 192.0.2.10/24 dev lan0",
		"ip addr del 192.0.2.10/24 dev lan0", "ip addr add 192.0.2.10/24 dev lan0",
		"ip addr del 2001:db8:1::10/64 dev lan0", "ip addr add 2001:db8:1::10/64 dev lan0 nodad",
	} {
		for heard(100 * time.Millisecond) {
		}
		host.Exec("sh", "-ec", change)
		if !heard(5 * time.Second) {
			t.Errorf("%s: nothing is heard of", change)
		}
		ensure(t, k, s)
	}
	for addr, src := range map[string]string{"192.0.2.5": "192.0.2.10", "2001:db8:1::5": "2001:db8:1::10"} {
		if got := host.Exec("ip", "route", "get", addr); !strings.Contains(got, "dev wfsnet") || !strings.Contains(got, "src "+src) {
			t.Errorf("to %s: %s", addr, got)
		}
	}
}

// TestMoved: changes of the host's addresses and links are reported. Containers that come and go
// are not.
func TestMoved(t *testing.T) {
	k, ns := newKernel(t)
	s := network()
	s.Sockets, s.Elements = nil, nil
	ensure(t, k, s)
	ns.Exec("ip", "link", "add", "up0", "type", "bridge")
	watched(t, k)
	heard := func(patience time.Duration) bool {
		select {
		case <-k.Moved():
			return true
		case <-time.After(patience):
			return false
		}
	}
	for stop := time.Now().Add(5 * time.Second); !heard(20 * time.Millisecond); { // until Watch listens
		ns.Exec("sh", "-ec", "ip link set up0 up; ip link set up0 down")
		if time.Now().After(stop) {
			t.Fatal("nothing is heard of")
		}
	}
	one := datapath.State{Veths: []datapath.Veth{{Name: "wfz", Peer: "wfzp", Master: "wfnet", MTU: 1500, PeerMAC: mac(77)}}}
	for _, x := range []struct {
		change string
		do     func()
		want   bool
	}{
		{"a container comes and goes", func() { ensure(t, k, one); remove(t, k, one) }, false},
		{"a container of others", func() {
			ns.Exec("sh", "-ec", "ip link add c0 type veth peer name c1; ip link set c0 up; ip link set c1 up; ip link del c0")
		}, false},
		{"a link is set up", func() { ns.Exec("ip", "link", "set", "up0", "up") }, true},
		{"an address is added", func() { ns.Exec("ip", "addr", "add", "192.0.2.1/24", "dev", "up0") }, true},
		{"an address is deleted", func() { ns.Exec("ip", "addr", "del", "192.0.2.1/24", "dev", "up0") }, true},
	} {
		for heard(100 * time.Millisecond) {
		}
		x.do()
		patience := 5 * time.Second
		if !x.want {
			patience = 300 * time.Millisecond
		}
		if got := heard(patience); got != x.want {
			t.Errorf("%s: heard of %t, want %t", x.change, got, x.want)
		}
	}
}
