//go:build e2e

package harness

import (
	"os"
	"path/filepath"
	"testing"
)

// Radvd makes a machine a router that sends advertisements on lan0, until the test ends or stop is called. options are
// those of an interface in radvd.conf.
func (m *Machine) Radvd(tb testing.TB, options string) (stop func()) {
	tb.Helper()
	dir := tb.TempDir()
	file := filepath.Join(dir, "radvd.conf")
	config := "interface lan0 { AdvSendAdvert on; MinRtrAdvInterval 3; MaxRtrAdvInterval 4; " + options + " };\n"
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		tb.Fatal(err)
	}
	m.Net(tb, "sysctl", "-w", "net.ipv6.conf.lan0.accept_ra=2", "net.ipv6.conf.all.forwarding=1")
	m.Net(tb, "radvd", "--configtest", "--logmethod=stderr", "--config="+file)
	c := m.InNet("radvd", "--nodaemon", "--logmethod=none", "--config="+file, "--pidfile="+filepath.Join(dir, "pid"))
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	stop = func() { KillProcess(c) }
	tb.Cleanup(stop)
	return stop
}
