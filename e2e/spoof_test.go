//go:build e2e

package e2e

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/frametest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestInternalNetworkRoutesOutThroughContainer routes the traffic of an internal network out through one of its
// containers, as the error message for a default route suggests.
func TestInternalNetworkRoutesOutThroughContainer(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.LAN.Client.Serve(t, "tcp:7000")
	e.WeftNetwork(t, "outer", "--subnet", net2)
	inner := []string{"network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--internal", "--subnet", net1, "-o"}
	_, err := e.Docker(append(inner, "routes=0.0.0.0/0 via 10.201.0.9", "inner")...)
	_, routes, ok := strings.Cut(fmt.Sprint(err), "write ")
	if !ok {
		t.Fatalf("a default route: %v", err)
	}
	e.Must(t, append(inner, "routes="+strings.TrimSpace(routes), "inner")...)
	e.Run(t, "way", "--network", "outer", "--sysctl", "net.ipv4.ip_forward=1")
	// The error for a default route also suggests allowed_addresses.
	e.Must(t, "network", "connect", "--ip", "10.201.0.9", "--driver-opt", "allowed_addresses=0.0.0.0/0", "inner", "way")
	e.Run(t, "shut", "--network", "inner")
	pid := e.ContainerPID(t, "way")
	if out, err := harness.Output(e.Inside("nsenter", "-t", pid, "-n", "iptables", "-t", "nat", "-A", "POSTROUTING", "-s", net1, "-j", "MASQUERADE")); err != nil {
		t.Fatal(out, err)
	}
	if got := (harness.Container{Engine: e, Name: "shut"}).SourceSeenBy(harness.Client4 + ":7000"); got != harness.Host4 {
		t.Errorf("by the container, the LAN's client is reached as %q, want %s", got, harness.Host4)
	}
}

// TestAntispoofingDropsOnlyForgedSources has containers that forge their source address, or that legitimately send from
// other addresses.
func TestAntispoofingDropsOnlyForgedSources(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "UNDERLAY="+harness.Host4)
	t.Run("as another", func(t *testing.T) { sendAsAnother(t, e) })
	t.Run("for others", func(t *testing.T) { sendForOthers(t, e) })
	t.Run("forged frames", func(t *testing.T) { forgedFrames(t, e) }) // This case comes last, because it changes the host's settings.
}

// sendAsAnother checks that a container cannot use another's source address unless its option allows it, and that the
// status reports the attempt.
func sendAsAnother(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.WeftNetwork(t, "ours", "--subnet", net1)
	e.Run(t, "victim", "--network", "ours")
	e.Run(t, "thief", "--network", "ours", "--cap-add", "NET_ADMIN")
	const stolen = "10.201.0.77"
	to := e.PlaceOf(t, "victim", "ours").IPAddress
	e.Must(t, "exec", "thief", "busybox", "ping", "-c1", "-W100", to)
	e.Must(t, "exec", "thief", "busybox", "ip", "addr", "add", stolen+"/32", "dev", "eth0")
	steal := []string{"exec", "thief", "busybox", "ping", "-c2", "-W2", "-I", stolen, to}
	if out, err := e.Docker(steal...); err == nil {
		t.Errorf("a container speaks as %s: %s", stolen, out)
	}
	if out, err := e.Weft(t, "status", "endpoints"); err != nil || !strings.Contains(out, "uses a forged source address") {
		t.Errorf("the status does not tell: %v\n%s", err, out)
	}
	e.Must(t, "network", "disconnect", "ours", "thief")
	e.Must(t, "network", "connect", "--driver-opt", "allowed_addresses="+stolen, "ours", "thief")
	e.Must(t, "exec", "thief", "busybox", "sh", "-c", "ip addr add "+stolen+"/32 dev $(ls /sys/class/net | grep eth)")
	waittest.For(t, "an answer to the allowed address", func() error {
		_, err := e.Docker(steal...)
		return err
	})
	e.RemoveAll(t)
}

// sendForOthers checks containers that send on behalf of others, such as DHCP servers and VRRP routers. Their
// traffic must pass with the right options, and only then.
func sendForOthers(t *testing.T, e *harness.Engine) {
	t.Helper()
	e.WeftNetwork(t, "net1", "--subnet", net1)
	e.WeftNetwork(t, "net2", "--subnet", net2, "-o", modeOption+"nat-unprotected")
	e.WeftNetwork(t, "green", "-o", "mode=overlay", "--subnet", "10.45.0.0/24")

	dialFrom := func(from string, args ...string) string {
		t.Helper()
		c, err := e.In(from, append([]string{"/probe", "dial"}, args...)...)
		if err != nil {
			t.Fatal(err)
		}
		out, err := harness.Output(c)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	// Clients of DHCP listen on port 68, whatever the port of the server.
	for _, network := range []string{"net1", "green"} {
		client, server, allowed := network+"-client", network+"-server", network+"-allowed"
		e.Run(t, client, "--network", network, harness.Image, "/probe", "serve", "tcp:80", "udp:53", "udp:68")
		e.Run(t, server, "--network", network)
		e.Run(t, allowed, "--network", "name="+network+",driver-opt=antispoof=false")
		at := e.Addresses(t, client, network)[0]
		e.Dials(t, server, at, client)
		if out := dialFrom(server, "udp", at+":68"); !strings.Contains(out, "timeout") {
			t.Errorf("%s: any container may answer for DHCP: %s", network, out)
		}
		if out := dialFrom(allowed, "-wait", harness.Patience(), "udp", at+":68"); !strings.Contains(out, client) {
			t.Errorf("%s: a DHCP server with antispoof=false does not reach its client: %s", network, out)
		}
	}

	// keepalived with use_vmac has a macvlan with the shared MAC address.
	e.Run(t, "vrrp")
	e.Must(t, "network", "connect", "--driver-opt", `"allowed_addresses=10.201.0.50,00:00:5e:00:01:33"`,
		"--driver-opt", "mac=02:00:00:00:00:42", "net1", "vrrp")
	if got := e.PlaceOf(t, "vrrp", "net1").MacAddress; got != "02:00:00:00:00:42" {
		t.Errorf("MAC address %s", got)
	}
	pid := e.ContainerPID(t, "vrrp")
	if _, err := harness.Output(e.Inside("nsenter", "-t", pid, "-n", "sh", "-ec", `
		ip link add vrrp.51 link eth1 address 00:00:5e:00:01:33 type macvlan mode bridge
		ip link set vrrp.51 up
		ip addr add 10.201.0.50/24 dev vrrp.51`)); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, "the shared address", func() error {
		if out := dialFrom("net1-server", "tcp", "10.201.0.50:80"); !strings.Contains(out, "vrrp") {
			return errors.New(out)
		}
		return nil
	})

	// A client connects to the container's address in net2, and the reply leaves by the default route, through net1.
	e.Run(t, "both", "--network", "net1")
	e.Must(t, "network", "connect", "net2", "both")
	e.LAN.Client.Net(t, "ip", "route", "add", net2, "via", harness.Host4)
	e.Sees(t, e.LAN.Client, e.Addresses(t, "both", "net2")[0]+":80", "both")

	for option, words := range map[string]string{
		"allowed_addresses=10.0.0": "write four numbers, or a subnet as 10.0.0.0/24",
		"antispoof=maybe":          "antispoof=maybe",
		"mac=01:00:5e:00:00:01":    "not the MAC address of one interface",
		"addresses=10.201.0.60":    "allowed_addresses=10.201.0.60",
	} {
		e.Refuses(t, []string{words}, "run", "--rm", "--network", "name=net1,driver-opt="+option, harness.Image, "/probe", "facts")
	}
	e.RemoveAll(t)
}

// forgedFrames has a container with raw sockets send each kind of forged frame. On the built-in bridge, all arrive.
// On weft's, none does, and legitimate frames still arrive.
func forgedFrames(t *testing.T, e *harness.Engine) {
	t.Helper()
	me, you := datapath.MAC{2, 0x42, 10, 1, 0, 2}, datapath.MAC{2, 0x42, 10, 1, 0, 3}
	forgeries := frametest.Forgeries(me, you)
	for _, network := range []string{"ours", "theirs"} {
		subnets := []string{"--ipv6", "--subnet", "10.1.0.0/24", "--subnet", "fd00:1::/64"}
		if network == "ours" {
			e.WeftNetwork(t, network, subnets...)
		} else {
			e.Must(t, slices.Concat([]string{"network", "create"}, subnets, []string{network})...)
		}
		// With br_netfilter, the host would hold fragments back until it has a whole packet.
		const noBridgeFilter = "echo 0 >/proc/sys/net/bridge/bridge-nf-call-iptables; echo 0 >/proc/sys/net/bridge/bridge-nf-call-ip6tables"
		if _, err := harness.Output(e.Inside("sh", "-ec", noBridgeFilter)); err != nil {
			t.Fatal(err)
		}
		e.Run(t, "forger", "--network", network, "--ip", "10.1.0.2", "--ip6", "fd00:1::2", "--mac-address", me.String(),
			"--cap-add", "NET_RAW", "--cap-add", "NET_ADMIN")
		e.Run(t, "receiver", "--network", network, "--ip", "10.1.0.3", "--ip6", "fd00:1::3", "--mac-address", you.String())
		ear := harness.Container{Engine: e, Name: "receiver", Addrs: nil}.Start(t, "sniff", "10.1.0.3")
		awaitFrame := func(text string) {
			t.Helper()
			waittest.For(t, text, func() error {
				if !strings.Contains(ear.Out.String(), text) {
					return fmt.Errorf("heard %q %q", ear.Out.String(), ear.Err.String())
				}
				return nil
			})
		}
		awaitFrame("ready")

		command, last := []string{"exec", "forger", "/probe", "forge", "10.1.0.2"}, []string{}
		for i, f := range forgeries {
			frame := hex.EncodeToString(f.Frame(fmt.Sprintf("text%02d", i)))
			if f.Reason == "mac" { // Send these last, because the bridge then learns the receiver's MAC address on the forger's port.
				last = append(last, frame)
			} else {
				command = append(command, frame)
			}
		}
		end := frametest.Ether(frametest.Broadcast, me, 0x0800, frametest.IPv4("10.1.0.2", "10.1.0.255", 17, 0, frametest.UDP(1, 2, "theend")))
		e.Must(t, slices.Concat(command, last, []string{hex.EncodeToString(end)})...)
		awaitFrame("theend")
		// Newer kernels parse a packet behind two VLAN tags, so it is dropped for its source address instead.
		refused, newer := map[string]int{}, map[string]int{}
		for i, f := range forgeries {
			if f.Reason != "" && network == "ours" {
				refused[f.Reason]++
				if strings.Contains(f.Name, "behind two") {
					newer["address"]++
				} else {
					newer[f.Reason]++
				}
			}
			if got, want := strings.Contains(ear.Out.String(), fmt.Sprintf("text%02d", i)), f.Reason == "" || network == "theirs"; got != want {
				t.Errorf("%s: %s arrives: %t", network, f.Name, got)
			}
		}
		if network == "ours" {
			// The engine announces a new container's address for two seconds, the kernel for less. None of these frames
			// may be dropped.
			time.Sleep(3 * time.Second)
		}
		out, err := e.Weft(t, "status", "endpoints")
		if err != nil {
			t.Fatal(err)
		}
		counted := strings.Contains(out, dropped(refused)) || strings.Contains(out, dropped(newer))
		if network == "ours" && (!counted || strings.Count(out, "frames dropped") != 1) {
			t.Errorf("want %s in the status, and of no other container:\n%s", dropped(refused), out)
		}
		e.Must(t, "rm", "-f", "forger", "receiver")
		e.Must(t, "network", "rm", network)
	}
}

// dropped returns the status text for these counts of dropped frames, by reason.
func dropped(frames map[string]int) string {
	total, reasons := 0, []string{}
	for _, r := range slices.Sorted(maps.Keys(frames)) {
		total += frames[r]
		reasons = append(reasons, fmt.Sprintf("%s %d", r, frames[r]))
	}
	return fmt.Sprintf("%d frames dropped (%s)", total, strings.Join(reasons, ", "))
}
