//go:build e2e

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// hostAddrs returns the host's own addresses, IPv4 and IPv6.
func hostAddrs(e *harness.Engine) (v4, v6 string) {
	return netip.MustParsePrefix(e.Addrs[0]).Addr().String(), netip.MustParsePrefix(e.Addrs[1]).Addr().String()
}

// checkOverlayEgress checks how containers on an overlay network reach the LAN, and are reached from there.
func checkOverlayEgress(t *testing.T, all harness.Members) {
	t.Helper()
	client := all[0].LAN.Client
	client.Serve(t, "tcp:7000")

	for _, e := range all {
		v4, _ := hostAddrs(e)
		e.Run(t, "shown", "--network", "blue", "-p", "8080:80")
		if out := e.Must(t, "ps", "--filter", "name=shown", "--format", "{{.Ports}}"); !strings.Contains(out, ":8080->80/tcp") {
			t.Errorf("egress=engine on %s: docker ps shows %q", e.Name, out)
		}
		e.Sees(t, client, v4+":8080", "shown")
		if got := (harness.Container{Engine: e, Name: "shown"}).SourceSeenBy(harness.Client4 + ":7000"); got != v4 {
			t.Errorf("egress=engine: from %s the client is reached as %q, want %s", e.Name, got, v4)
		}
		e.Must(t, "rm", "-f", "shown")
	}

	for _, e := range all {
		e.Must(t, e.OverlayArgs("out", 46, "-o", "vni=4600", "-o", "egress=driver", "--gateway", "10.46.0.1", "--gateway", "fd46::1")...)
	}
	var list []harness.Container
	for _, e := range all {
		v4, v6 := hostAddrs(e)
		b := harness.Container{Engine: e, Name: "out-" + e.Name}
		e.Run(t, b.Name, "--network", "out", "-p", "8081:80")
		b.Addrs = e.Addresses(t, b.Name, "out")
		list = append(list, b)
		ifs := b.Facts(t)
		if len(ifs) != 1 || !slices.Contains(ifs[0].Routes, "default via 10.46.0.1") || !slices.Contains(ifs[0].Routes, "default via fd46::1") {
			t.Errorf("egress=driver on %s: %+v, want one interface with both default routes", e.Name, ifs)
		}
		for to, want := range map[string]string{harness.Client4: v4, "[" + harness.Client6 + "]": v6} {
			if got := b.SourceSeenBy(to + ":7000"); got != want {
				t.Errorf("egress=driver: from %s the client is reached as %q, want %s", e.Name, got, want)
			}
		}
		e.Sees(t, client, v4+":8081", b.Name)
		e.Sees(t, client, "["+v6+"]:8081", b.Name)
	}
	harness.ReachAll(t, list)
	all.AwaitEntries(t, "out")
	for i, e := range all {
		// All hosts have the gateway's address, so duplicate address detection must be off.
		if out := e.Net(t, "ip", "-6", "addr", "show", "dadfailed"); out != "" {
			t.Errorf("%s: addresses taken for duplicates:\n%s", e.Name, out)
		}
		for _, gw := range []string{"10.46.0.1", "fd46::1"} {
			if out, err := list[i].Probe("ping", "-wait", harness.Patience(), gw); err != nil || strings.Contains(out, `"err"`) {
				t.Errorf("%s pings the gateway %s: %s %v", list[i].Name, gw, out, err)
			}
		}
	}
	all.Drop(t, "out", list)

	for _, e := range all {
		e.Must(t, e.OverlayArgs("door", 48, "-o", "vni=4800", "-o", "egress=driver", "-o", "publish=all", "--gateway", "10.48.0.1", "--gateway", "fd48::1")...)
	}
	behind := harness.Container{Engine: all[len(all)-1], Name: "behind"}
	behind.Engine.Run(t, behind.Name, "--network", "door", "-p", "8083:80")
	for _, e := range all {
		v4, _ := hostAddrs(e)
		e.Sees(t, client, v4+":8083", behind.Name)
		e.Sees(t, client, v4+":8083", harness.Client4)
	}
	all.Drop(t, "door", []harness.Container{behind})

	for name, args := range map[string][]string{"inner": {"--internal"}, "shut": {"-o", "egress=none"}} {
		var list []harness.Container
		for _, e := range all[:2] {
			e.Must(t, e.OverlayArgs(name, 47, append(args, "-o", "vni=4700")...)...)
			b := harness.Container{Engine: e, Name: name + "-" + e.Name}
			e.Run(t, b.Name, "--network", name, "-p", "8082:80")
			b.Addrs = e.Addresses(t, b.Name, name)
			list = append(list, b)
			v4, v6 := hostAddrs(e)
			for _, to := range []string{harness.Client4, "[" + harness.Client6 + "]", v4, "[" + v6 + "]"} {
				if got := b.SourceSeenBy(to + ":7000"); got != "unreachable" {
					t.Errorf("%s: %s from %s: %q, want unreachable", strings.Join(args, " "), to, e.Name, got)
				}
			}
			for _, to := range []string{v4, "[" + v6 + "]"} {
				out, err := harness.Output(client.InNet(harness.Suite.Probe, "dial", "-timeout", "1s", "tcp", to+":8082"))
				if err != nil || !strings.Contains(out, `"err"`) {
					t.Errorf("%s: published on %s, from the LAN: %s %v, want no answer", strings.Join(args, " "), e.Name, out, err)
				}
			}
			if ifs := b.Facts(t); len(ifs) != 1 || strings.Contains(fmt.Sprint(ifs[0].Routes), "default") {
				t.Errorf("%s: %+v, want one interface without a default route", strings.Join(args, " "), ifs)
			}
		}
		harness.ReachAll(t, list)
		all[:2].AwaitEntries(t, name)
		all[:2].Drop(t, name, list)
	}
}

func TestOverlayContainersReachOutsideAndPublishPorts(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 3)
	all.Join(t)
	all.Network(t, "blue")
	checkOverlayEgress(t, all)
	all.End(t)
}
