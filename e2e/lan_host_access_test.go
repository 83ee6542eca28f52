//go:build e2e

package e2e

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/e2e/internal/parity"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestHostAccessOnHardenedHost has a host with arp_ignore=2, a client on docker0, and a LAN container that uses SLAAC.
func TestHostAccessOnHardenedHost(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	e.Net(t, "sh", "-ec", "cd /proc/sys/net/ipv4/conf/all; echo 2 >arp_ignore; echo 2 >arp_announce; echo 1 >rp_filter")
	onLAN(w, "lan", "macvlan", lan4Args("-o", "host_access=true", "-o", "probe=false")...)
	w.All(
		func() { w.Run("alpha", "--network", "lan", "-p", "8092:80") },
		func() { w.Run("gamma") },
	)
	ready(w)
	w.Check("",
		parity.Probe{Name: "host to container", Run: parity.Dial("host", "tcp", "alpha:80"), Want: "alpha sees host"},
		parity.Probe{Name: "container to host", Run: parity.Dial("alpha", "tcp", "host:7000"), Want: "host sees alpha"},
		parity.Probe{Name: "docker0 is in the subnet", Run: parity.Dial("gamma", "udp", "alpha:53"), Want: "alpha sees host"},
		parity.Probe{Name: "a published port is not", Run: parity.Dial("client", "tcp", "host:8092"), Want: "alpha sees hop"},
		parity.Probe{Name: "one MAC for the host", Run: arping("client", harness.Host4), Want: harness.CardMAC(harness.Host4)})

	address := awaitSLAAC(t, w, "alpha")
	w.Learn("slaac6", address)
	explainSays(t, e, "host", "["+address+"]:80", "alpha has given itself "+address, "from Docker, "+w.Address["alpha"])
	explainSays(t, e, "alpha", "["+harness.Host6+"]:7000", "alpha has given itself "+address)
	w.Check("", parity.Probe{Name: "LAN to the SLAAC address", Run: parity.Ping("client", "slaac6"), Want: "answer"})
	e.CheckAgrees(t)
	w.Close()
	e.CheckClean(t)
}

// awaitSLAAC enables IPv6 in a container, and returns the address that it derives from the router's advertisements. It
// sets the sysctl itself, because older engines lack the endpoint option.
func awaitSLAAC(t *testing.T, w *parity.World, name string) (address string) {
	t.Helper()
	const script = "echo 0 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip -6 -o addr show dev eth0 scope global -tentative"
	waittest.For(t, "a SLAAC address", func() error {
		if err := advertise(w, advertisedNet); err != nil {
			return err
		}
		out, err := harness.Output(w.Engine.Inside("nsenter", "-t", w.PIDs[name], "-n", "sh", "-ec", script))
		if err != nil {
			return err
		}
		fields := strings.Fields(out)
		if len(fields) < 4 {
			return errors.New("it is missing or tentative")
		}
		address = netip.MustParsePrefix(fields[3]).Addr().String()
		return nil
	})
	return address
}
