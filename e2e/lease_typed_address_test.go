//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// refusedStart creates a container on the network lan, and returns the command in the error of its start.
func refusedStart(t *testing.T, e *harness.Engine, name string, flags ...string) (command string) {
	t.Helper()
	err := e.TryRun(name, append([]string{"--network", "lan"}, flags...)...)
	_, advice, found := strings.Cut(fmt.Sprint(err), "run `")
	if err == nil || !found {
		t.Fatalf("%s: %v; want an error with a command", name, err)
	}
	command, _, _ = strings.Cut(advice, "`")
	return command
}

func wantLeaseCount(t *testing.T, s *harness.Dnsmasq, want int) {
	t.Helper()
	waittest.For(t, "the server's leases", func() error {
		if has := s.Leases(t); len(has) != want {
			return fmt.Errorf("%v, want %d", has, want)
		}
		return nil
	})
}

// TestLANAddressesObeyTheUser types what the errors say.
func TestLANAddressesObeyTheUser(t *testing.T) {
	t.Parallel()
	const inRange, outside, reserved, mac = "198.51.100.170", "198.51.100.20", "198.51.100.33", "02:00:00:00:00:33"
	e, _ := newSwitchedHost(t)
	s := e.LAN.DHCPHost(t)
	s.Stop()
	s.Args = append(s.Args, "--dhcp-host="+mac+","+reserved)
	s.Start(t)
	weftSays(t, e, "network create lan --lan", "Created lan")

	e.Run(t, "pihole", "--network", "lan", "--ip", inRange)
	e.Must(t, "kill", "pihole")
	e.Run(t, "adguard", "--network", "lan", "--ip", inRange)

	command := refusedStart(t, e, "nas", "--ip", outside)
	weftSays(t, e, strings.TrimPrefix(command, "weft "), "is static")
	e.Must(t, "start", "nas")
	e.Sees(t, e.LAN.Client, outside+":80", "nas")
	e.Run(t, "job", "--network", "lan")
	e.Must(t, "rm", "-f", "job")
	wantLeaseCount(t, s, 1)

	if harness.Suite.Version.Major >= 29 { // the rest needs the names of containers
		weftSays(t, e, "doctor", inRange+" went to adguard")
		command = refusedStart(t, e, "cam", "--mac-address", mac)
		e.Must(t, strings.Fields(command)[1:]...)
		e.Must(t, "restart", "-t", "0", "cam")
		e.Sees(t, e.LAN.Client, reserved+":80", "cam")
		e.Must(t, "kill", "cam")
		e.Must(t, "rm", "-f", "adguard")
		weftSays(t, e, "address release --removed", "for adguard is released")
		wantLeaseCount(t, s, 1)
		s.Has(t, reserved)
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}
