//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// refusal is a network that must be rejected, with words that the error must contain.
type refusal struct {
	args  string
	words []string
}

// refusals lists invalid networks. The cases rely on the parent links that refuse creates.
var refusals = []refusal{
	{"-o mode=macvlan -o parent=nope0", []string{"nope0", "does not exist", "ip link"}},
	{"-o mode=macvlan -o parent=lan0.5000", []string{"lan0.5000", "VLAN ID", "4094"}},
	{"-o mode=macvlan -o parent=lan0.10.20.30", []string{"lan0.10.20.30", "two VLAN tags"}},
	{"-o mode=macvlan -o parent=port0", []string{"port0", "br9", "parent=br9", "bridge=br9"}},
	{"-o mode=ipvlan -o parent=port0", []string{"port0", "br9", "parent=br9", "bridge=br9"}},
	{"-o mode=macvlan -o parent=down0.5", []string{"down0", "is down", "ip link set down0 up"}},
	{"-o mode=macvlan -o parent=lo", []string{"lo", "loopback"}},
	{"-o mode=macvlan -o parent=wfbours", []string{"wfbours", "another network of weft"}},
	{"-o mode=macvlan -o parent=a-name-that-is-too-long", []string{"parent", "15"}},
	{"-o mode=macvlan -o parent=lan0 -o macvlan_mode=brigde", []string{"macvlan_mode", "brigde", "bridge", "private", "vepa", "passthru"}},
	{"-o mode=macvlan -o parent=lan0 -o ipvlan_mode=l2", []string{"ipvlan_mode", "macvlan", "macvlan_mode"}},
	{"-o mode=ipvlan -o parent=lan0 -o macvlan_mode=bridge", []string{"macvlan_mode", "ipvlan", "ipvlan_mode"}},
	{"-o mode=ipvlan -o parent=lan0 -o ipvlan_mode=l4", []string{"ipvlan_mode", "l4", "l2", "l3", "l3s"}},
	{"-o mode=ipvlan -o parent=lan0 -o ipvlan_flag=hairpin", []string{"ipvlan_flag", "hairpin", "bridge", "private", "vepa"}},
	{"-o parent=lan0", []string{"option parent belongs to mode macvlan, ipvlan; add -o mode=macvlan"}},
	{"-o mode=macvlan -o parnet=lan0", []string{"parnet", `"parent"`}},
	{"-o mode=macvlan -o parent=lan0 -o macvlan_mode=private -o host_access=true --subnet 198.51.100.0/24",
		[]string{"host_access", "macvlan_mode=private", "macvlan_mode=bridge"}},
	{"-o mode=macvlan -o parent=lan0 -o host_access=perhaps", []string{"host_access", "perhaps", "true or false"}},
	{"-o mode=macvlan -o parent=lan0 -o probe=perhaps", []string{"probe", "perhaps", "true or false"}},
	{"-o mode=macvlan -o parent=lan0 -o host_address=10.214.0.7 --subnet 10.214.0.0/24", []string{"host_address", "host_access=true"}},
	{"-o mode=macvlan -o parent=lan0 -o host_access=true -o host_address=10.9.9.9 --subnet 10.214.0.0/24",
		[]string{"host_address", "10.9.9.9", "10.214.0.0/24"}},
	{"-o mode=macvlan -o parent=lan0 -o host_access=true -o host_address=10.214.0.1 --subnet 10.214.0.0/24 --gateway 10.214.0.1",
		[]string{"host_address", "gateway"}},
	{"-o mode=macvlan -o parent=lan0 -o mtu=9000 --subnet 198.51.100.0/24", []string{"mtu", "9000", "1500", "lan0"}},
	{"-o mode=macvlan -o parent=lan0 -o mtu=1000 --subnet 198.51.100.0/24 --ipv6 --subnet fd00:214::/64", []string{"mtu", "1000", "1280"}},
	{"-o mode=macvlan -o parent=lan0 --internal -o egress=driver", []string{"egress", "--internal"}},
	{"-o mode=macvlan -o egress=driver", []string{"egress", "parent"}},
	{"-o mode=macvlan -o parent=lan0 -o routes=10.5.0.0/16", []string{"routes", "via"}},
	{"-o mode=macvlan -o parent=lan0 --subnet 10.214.0.0/24 -o routes=10.5.0.0/16,via,10.6.0.1", []string{"routes"}},
	{"-o mode=macvlan -o parent=lan0 --subnet 198.51.100.0/25", []string{"198.51.100.0/25", "lan0", "--subnet 198.51.100.0/24", "--ip-range"}},
	{"-o mode=macvlan -o parent=lan0 --subnet 198.51.0.0/16", []string{"198.51.0.0/16", "lan0", "--subnet 198.51.100.0/24"}},
	{"-o mode=macvlan -o parent=lan0",
		[]string{"chosen automatically", "parent lan0 is in 198.51.100.0/24", "--subnet 198.51.100.0/24 --gateway ADDRESS", "dhcp=lan0"}},
	{"-o mode=macvlan -o parent=lan0 --subnet 198.51.100.0/24 --gateway " + harness.Host4, []string{harness.Host4, "this host's own", "lan0"}},
	{"--subnet 198.51.100.0/24", []string{"198.51.100.0/24", "by lan0", "choose another --subnet", "parent=lan0"}},
	// The following cases conflict with an existing network.
	{"-o mode=macvlan -o parent=used0 -o macvlan_mode=passthru", []string{"used0", "passthru", "alone"}},
	{"-o mode=ipvlan -o parent=used0", []string{"used0", "mode=macvlan", "another parent"}},
	{"-o mode=macvlan -o parent=used0 --subnet 10.215.0.0/24", []string{"10.215.0.0/24", "with --ip-range 10.215.0.128/25", "such as 10.215.0.0/25"}},
	{"-o mode=macvlan -o parent=used0 --subnet 10.215.0.0/24 --ip-range 10.215.0.192/26",
		[]string{"10.215.0.192/26", "overlaps 10.215.0.128/25", "such as 10.215.0.0/25"}},
	{"--subnet 10.215.0.0/24 --ip-range 10.215.0.0/25", []string{"subnet 10.215.0.0/24 overlaps with one of network", "choose another --subnet"}},
	{"-o mode=macvlan -o parent=lan0 --subnet 10.215.0.0/24 --ip-range 10.215.0.0/25",
		[]string{"subnet 10.215.0.0/24 overlaps with one of network", "choose another --subnet"}},
	{"-o mode=macvlan -o parent=alone0", []string{"alone0", "passthru", "alone"}},
}

// TestLANParentIsValidatedAndMayBeReplaced covers invalid parents, the choice of the gateway, a subnet that two
// networks share, and a parent that is replaced.
func TestLANParentIsValidatedAndMayBeReplaced(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	t.Run("refused", func(t *testing.T) { refuse(t, w.Engine) })
	t.Run("gateway", func(t *testing.T) { lanGateway(t, w.Engine) })
	t.Run("shared subnet", func(t *testing.T) { shareSubnet(t, w.Engine) })
	t.Run("replaced", func(t *testing.T) { replaceParent(t, w.Engine) })
}

// refuse creates networks that must be rejected, and checks the errors.
func refuse(t *testing.T, e *harness.Engine) {
	t.Helper()
	for _, l := range []string{"port0", "down0", "used0", "alone0"} {
		e.Net(t, "ip", "link", "add", l, "type", "veth", "peer", "name", l+"p")
		e.Net(t, "ip", "link", "set", l+"p", "up")
	}
	for _, l := range []string{"port0", "used0", "alone0"} {
		e.Net(t, "ip", "link", "set", l, "up")
	}
	e.Net(t, "ip", "link", "add", "br9", "type", "bridge")
	e.Net(t, "ip", "link", "set", "br9", "up")
	e.Net(t, "ip", "link", "set", "port0", "master", "br9")
	e.WeftNetwork(t, "ours", "-o", "com.docker.network.bridge.name=wfbours")
	e.WeftNetwork(t, "used", "-o", "mode=macvlan", "-o", "parent=used0", "--subnet", "10.215.0.0/24", "--ip-range", "10.215.0.128/25")
	e.WeftNetwork(t, "alone", "-o", "mode=macvlan", "-o", "parent=alone0", "-o", "macvlan_mode=passthru", "--subnet", "10.216.0.0/24")
	before := e.Links(t)
	for _, r := range refusals {
		all := append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver}, strings.Fields(r.args)...)
		_, err := e.Docker(append(all, "refused")...)
		if err == nil {
			t.Errorf("%s was accepted", r.args)
			e.Must(t, "network", "rm", "refused")
			continue
		}
		text := harness.LastLine(err)
		for _, w := range r.words {
			if !strings.Contains(text, w) {
				t.Errorf("%s: the error does not say %q: %s", r.args, w, text)
			}
		}
		if strings.Contains(strings.TrimSpace(text), "\n") {
			t.Errorf("%s: the error has more than one line: %s", r.args, text)
		}
	}
	if after := e.Links(t); len(after) != len(before) {
		t.Errorf("refused networks left links: %d before, %d after", len(before), len(after))
	}
	// If this kernel lacks a kind of link, the error must name that kind.
	for args, kind := range map[string]string{
		"-o mode=ipvlan -o parent=lan0 --subnet 198.51.100.0/24": "ipvlan",
		"-o mode=macvlan -o parent=lan0.77":                      "vlan",
		"-o mode=macvlan":                                        "dummy",
	} {
		all := append([]string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver}, strings.Fields(args)...)
		if _, err := e.Docker(append(all, "kind")...); err == nil {
			e.Must(t, "network", "rm", "kind")
		} else if text := harness.LastLine(err); !strings.Contains(text, "this kernel has no") || !strings.Contains(text, kind) {
			t.Errorf("%s: the error does not say that the kernel lacks %s: %s", args, kind, text)
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// lanGateway creates networks without --gateway, on a LAN whose router the host knows and on one
// whose router it does not.
func lanGateway(t *testing.T, e *harness.Engine) {
	t.Helper()
	args := []string{"network", "create", "-d", harness.Driver, "-o", "mode=macvlan", "-o", "parent=lan0", "--subnet", lan4, "--ip-range", lan4Range}
	gateway := func(name string) string {
		t.Helper()
		e.Run(t, "alpha", "--network", name)
		defer e.Must(t, "rm", "-f", "alpha")
		out := e.Must(t, "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.Gateway}}{{end}}", "alpha")
		e.Must(t, "rm", "-f", "alpha")
		e.Must(t, "network", "rm", name)
		return out
	}
	e.Must(t, append(args, "--ipam-driver", harness.Driver, "lan")...)
	if g := gateway("lan"); g != "" {
		t.Errorf("without a default route the gateway is %q, want none", g)
	}
	e.Net(t, "ip", "route", "add", "default", "via", harness.Client4, "dev", "lan0")
	defer e.Net(t, "ip", "route", "del", "default", "via", harness.Client4, "dev", "lan0")
	e.Must(t, append(args, "--ipam-driver", harness.Driver, "lan")...)
	if g := gateway("lan"); g != harness.Client4 {
		t.Errorf("the gateway is %q, want the host's own, %s", g, harness.Client4)
	}
	// The engine's IPAM does not report whether it chose the gateway.
	out, err := e.Docker(append(args, "lan")...)
	if err != nil {
		if text := harness.LastLine(err); !strings.Contains(text, "--gateway "+harness.Client4) {
			t.Errorf("refused with %s", text)
		}
	} else if g := gateway("lan"); g != harness.Client4 {
		t.Errorf("the engine's IPAM: the gateway is %q, want the host's own, %s; %s", g, harness.Client4, out)
	}
}

// replaceParent deletes the host's network card and adds it again while containers start and stop.
func replaceParent(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true", "-o", "probe=false")...)
	e.Run(t, "before", "--network", "lan", "--ip", "198.51.100.190")
	e.Sees(t, e.LAN.Client, "198.51.100.190:80", "before")
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var started, failed atomic.Int64
	var removalsBegun, removalsEnded atomic.Int64
	for n := range 2 {
		wg.Go(func() {
			name := fmt.Sprintf("w%d", n)
			for {
				select {
				case <-stop:
					return
				default:
				}
				removalsBefore := removalsEnded.Load()
				// Without the parent, a start must fail.
				if err := e.TryRun(name, "--network", "lan", "-p", "80"); err != nil {
					failed.Add(1)
					// Deleting the parent also deletes its sub-interfaces: the host's, and any that the engine has not
					// yet moved into a container.
					text := harness.LastLine(err)
					parentGone := strings.Contains(text, "parent lan0") || strings.Contains(text, " by wfs") ||
						strings.Contains(text, "to get link by name") || strings.Contains(text, "no such device")
					// If the container has its interface already, the engine fails at a later step, such as a route.
					removedMeanwhile := removalsBegun.Load() > removalsBefore
					if !parentGone && !removedMeanwhile {
						t.Errorf("a start failed for another reason than its parent: %s", text)
					}
				} else {
					started.Add(1)
				}
				if _, err := e.Docker("rm", "-f", name); err != nil {
					t.Errorf("remove: %v", err)
				}
			}
		})
	}
	halt := sync.OnceFunc(func() {
		close(stop)
		wg.Wait()
	})
	defer halt()
	const why = "the card is pulled out three times, and the host's own link on it goes with it"
	e.Allow("repaired: macvlan wfs", 8, 3*9, why)
	e.Allow(": route to ", 0, 3*3, why)
	e.Allow(" weft near ", 0, 3*8, "a container may start before the card has its addresses again")
	e.Allow(" weft lan_source ", 0, 3*8, "a container may start before the card has its addresses again")
	e.Allow("repair is not complete", 0, 3, "a pass may come while it is out")
	more := func(what string, n *atomic.Int64) {
		t.Helper()
		was := n.Load()
		waittest.For(t, what, func() error {
			if n.Load() == was {
				return errors.New("none")
			}
			return nil
		})
	}
	for range 3 {
		more("a start with the card in", &started)
		removalsBegun.Add(1)
		e.Net(t, "ip", "link", "del", "lan0")
		removalsEnded.Add(1)
		more("a start that failed with the card out", &failed)
		e.Connect(t)
	}
	more("a start with the card back", &started)
	halt()
	harness.Note("parent replaced 3 times under load: %d starts, %d failed", started.Load(), failed.Load())
	args := []string{"--network", "lan", "--ip", "198.51.100.191", "-p", "8080:80"}
	if err := e.TryRun("after", args...); err != nil {
		t.Errorf("the parent is back, but a container does not start: %s", harness.LastLine(err))
		// Wait until the next reconciliation lets the container start, so that the remaining checks can still run.
		waittest.For(t, "start", func() error {
			_, _ = e.Docker("rm", "-f", "after")
			return e.TryRun("after", args...)
		})
	}
	e.Sees(t, e.LAN.Client, "198.51.100.191:80", "after")
	// Objects on the host itself are repaired by the next reconciliation at the latest.
	waittest.For(t, "host to container", func() error {
		out, err := harness.Output(e.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", "198.51.100.191:80"))
		if err == nil && !strings.Contains(out, `"after"`) {
			err = fmt.Errorf("%s", out)
		}
		return err
	})
	checkWorks(t, e, harness.Host4+":8080")
	// A container that lost its interface gets a new one when it restarts.
	e.Must(t, "restart", "before")
	e.Sees(t, e.LAN.Client, "198.51.100.190:80", "before")
	e.RemoveAll(t)
	e.CheckClean(t)
}

// TestAddressesUsedOnLANAreNotAssigned has a device on the LAN with an address in the containers' range.
func TestAddressesUsedOnLANAreNotAssigned(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	const taken, next = "198.51.100.160", "198.51.100.161"
	w.Engine.LAN.Station(t, "squatter", taken+"/24", "2001:db8:1::a00/64")
	args := []string{"--subnet", lan4, "--ip-range", lan4Range, "--gateway", harness.Client4,
		"--ipv6", "--subnet", lan6, "--ip-range", lan6Range, "--gateway", harness.Client6}
	t.Run("macvlan", func(t *testing.T) {
		probeLAN(t, w.Engine, taken, next, "lan0", append(args, "-o", "mode=macvlan", "-o", "parent=lan0"))
	})
	t.Run("second network", func(t *testing.T) { probeBesideSecondNetwork(t, w.Engine) })
	t.Run("bridge", func(t *testing.T) {
		bridgeLAN(t, w.Engine)
		probeLAN(t, w.Engine, taken, next, "br0", append(args, "-o", "bridge=br0"))
	})
}

func probeLAN(t *testing.T, e *harness.Engine, taken, next, link string, args []string) {
	t.Helper()
	e.WeftNetwork(t, "lan", args...)
	e.Run(t, "alpha", "--network", "lan", "--ip6", "2001:db8:1::a05")
	if got := e.Address(t, "alpha", "lan"); got != next {
		t.Errorf("%s is a station's: the container was given %s, want %s", taken, got, next)
	}
	for flag, addr := range map[string]string{
		"--ip":  taken,
		"--ip6": "2001:db8:1::a00",
	} {
		refusedAddress(t, e, flag, addr, "used on the LAN by "+harness.CardMAC(taken)+" ("+link+"); choose another, or give that device another")
	}
	// The host's own address must be refused too.
	refusedAddress(t, e, "--ip", harness.Host4, "is this host's own, on "+link+"; choose another")
	e.RemoveAll(t)
	e.WeftNetwork(t, "lan", append(slices.Clone(args), "-o", "probe=false")...)
	e.Run(t, "alpha", "--network", "lan", "--ip", taken) // From Docker 29 on, the name is bound to the next address.
	if got := e.Address(t, "alpha", "lan"); got != taken {
		t.Errorf("probe=false: the container was given %s, want %s", got, taken)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}

// refusedAddress fails if a container starts with the address, or if the error does not contain the
// address and word.
func refusedAddress(tb testing.TB, e *harness.Engine, flag, addr, word string) {
	tb.Helper()
	err := e.TryRun("refused", "--network", "lan", flag, addr)
	_, _ = e.Docker("rm", "-f", "refused")
	switch {
	case err == nil:
		tb.Errorf("%s %s is on the LAN already, and was given to a container", flag, addr)
	case !strings.Contains(harness.LastLine(err), addr) || !strings.Contains(harness.LastLine(err), word):
		tb.Errorf("%s %s: the error does not say %q: %s", flag, addr, word, harness.LastLine(err))
	}
}

// shareSubnet has two networks on one LAN with its subnet, each with its own range: no address is
// assigned twice, all containers reach each other, and either network can be removed.
func shareSubnet(t *testing.T, e *harness.Engine) {
	t.Helper()
	const first4, second4, secondRange = "198.51.100.160", "198.51.100.192", "198.51.100.192/27"
	e.WeftNetwork(t, "first", lan4Args("-o", "mode=macvlan", "-o", "probe=false")...)
	e.WeftNetwork(t, "second", "--subnet", lan4, "--ip-range", secondRange, "--gateway", harness.Client4,
		"-o", "mode=macvlan", "-o", "parent=lan0", "-o", "probe=false")
	out, err := e.Weft(t, "status", "pools")
	want := "2 networks share pool " + lan4 + ", each with a range of its own: " + lan4Range + ", " + secondRange
	if err != nil || !strings.Contains(out, want) {
		t.Errorf("status does not say that they share it, %v:\n%s", err, out)
	}
	e.Run(t, "alpha", "--network", "first")
	e.Run(t, "beta", "--network", "second")
	e.Sees(t, e.LAN.Client, first4+":80", "alpha")
	e.Sees(t, e.LAN.Client, second4+":80", "beta")
	if got := (harness.Container{Engine: e, Name: "alpha"}).SourceSeenBy(second4 + ":80"); got != first4 {
		t.Errorf("from one network to the other: %s", got)
	}
	refused := func(network, addr string) {
		t.Helper()
		err := e.TryRun("refused", "--network", network, "--ip", addr)
		_, _ = e.Docker("rm", "-f", "refused")
		if err == nil || !strings.Contains(harness.LastLine(err), addr+" of pool "+lan4+" is in use") {
			t.Errorf("--ip %s on network %s: %v", addr, network, err)
		}
	}
	refused("first", second4)
	refused("second", harness.Client4)
	e.KillPlugin(t)
	e.WaitPlugin(t)
	refused("second", first4)
	e.Must(t, "rm", "-f", "alpha")
	e.Must(t, "network", "rm", "first")
	refused("second", harness.Client4)
	e.Must(t, "restart", "beta")
	e.Sees(t, e.LAN.Client, second4+":80", "beta")
	// The range is free again, even for a network with other options.
	e.WeftNetwork(t, "third", lan4Args("-o", "mode=macvlan", "-o", "host_access=true")...)
	e.Run(t, "alpha", "--network", "third") // From Docker 29 on, the first address is bound to this name.
	e.Sees(t, e.LAN.Client, first4+":80", "alpha")
	e.RemoveAll(t)
	e.CheckClean(t)
}
