//go:build e2e

package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Reboot shuts the host down cleanly and boots it again: dockerd gets SIGTERM, and stops its containers and plugins.
func (e *Engine) Reboot(tb testing.TB) {
	tb.Helper()
	e.allowBoot(tb)
	e.Stop(tb)
	e.Boot(tb)
}

// CutPower kills every process of the host at once and boots it again with the same files. The boot functions stand in
// for the host's own network configuration.
func (e *Engine) CutPower(tb testing.TB, boot ...func()) {
	tb.Helper()
	e.allowBoot(tb)
	e.Boot(tb, boot...)
}

// Boot is CutPower for a host whose plugin has nothing to restore, so it allows no repairs in the log. Every boot has
// another boot ID.
func (e *Engine) Boot(tb testing.TB, boot ...func()) {
	tb.Helper()
	e.LAN.PowerCycle(tb, e.Machine)
	_ = e.Daemon.Wait() // dockerd was killed with the machine.
	_ = os.Remove(filepath.Join(e.Dir, "pid"))
	e.Connect(tb)
	for _, f := range boot {
		f()
	}
	e.Start(tb)
}

// PowerCycle cuts a machine's power and switches it on again. It has no network card until it is plugged in.
func (l *LAN) PowerCycle(tb testing.TB, m *Machine) {
	tb.Helper()
	if err := m.PowerOff(); err != nil {
		tb.Fatal(err)
	}
	l.Wire.DeletePort(tb, "p-"+m.Name)
	m.powerOn(tb)
}

// DeletePort deletes one end of a veth pair, if it exists. It also disappears with the other end's namespace, which may
// happen before or while ip looks it up.
func (m *Machine) DeletePort(tb testing.TB, name string) {
	tb.Helper()
	_, err := Output(m.InNet("ip", "link", "del", name))
	if err != nil && !strings.Contains(err.Error(), "Cannot find") && !strings.Contains(err.Error(), "No such device") {
		tb.Fatalf("unplug: %v", err)
	}
}

// Lose cuts the power of a host that does not return.
func (e *Engine) Lose(tb testing.TB, why string) {
	tb.Helper()
	e.Gone = why
	if err := e.PowerOff(); err != nil {
		tb.Fatal(err)
	}
	_ = e.Daemon.Wait() // dockerd was killed with the machine.
}

// runcWrapper is a script that runs runc, and gives each plugin the boot ID of its machine. %s is the probe.
const runcWrapper = `#!/bin/sh
PATH=${PATH#*:}
case "$*" in
*/plugins.moby*" create "*) runc "$@" || exit ;;
*) exec runc "$@" ;;
esac
while [ "$1" != --pid-file ]; do shift; done
exec '%s' boot-id "$(cat "$2")"
`

func wrapperDir() string { return filepath.Join(Suite.Dir, "wrapper") }

func writeRuncWrapper() error {
	if err := os.Mkdir(wrapperDir(), 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(wrapperDir(), "runc"), fmt.Appendf(nil, runcWrapper, Suite.Probe), 0o755)
}
