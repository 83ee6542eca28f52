//go:build e2e

package harness

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Sees dials from the machine m, and fails unless the reply names the wanted container or client address.
func (e *Engine) Sees(tb testing.TB, m *Machine, to, want string) {
	tb.Helper()
	out, err := Output(m.InNet(Suite.Probe, "dial", "-timeout", "1500ms", "-wait", Patience(), "tcp", to))
	if err != nil {
		tb.Fatal(err)
	}
	if !strings.Contains(out, fmt.Sprintf("%q", want)) {
		tb.Errorf("%s from %s: %s, want %s", to, m.Name, strings.TrimSpace(out), want)
	}
}

// Dials waits until a container reaches an address, by TCP and UDP, at which the host called name
// answers.
func (e *Engine) Dials(tb testing.TB, container, addr, name string) {
	tb.Helper()
	if strings.Contains(addr, ":") {
		addr = "[" + addr + "]"
	}
	for proto, port := range map[string]string{"tcp": ":80", "udp": ":53"} {
		timeout := time.Second
		waittest.For(tb, fmt.Sprintf("%s on %s reaches %s by %s", container, e.Name, addr, proto), func() error {
			c, err := e.In(container, "/probe", "dial", "-timeout", timeout.String(), proto, addr+port)
			if err != nil {
				return err
			}
			out, err := Output(c)
			if strings.Contains(out, `"timeout"`) {
				timeout = min(2*timeout, waittest.Timeout/4) // double the timeout, because the machine may be slow
			}
			if err == nil && !strings.Contains(out, fmt.Sprintf("%q", name)) {
				err = errors.New(strings.TrimSpace(out))
			}
			return err
		})
	}
}
