package overlay

import (
	"strings"
	"testing"
)

// Tunnels do not use a port that a program or weft itself uses.
func TestAdmitRejectsTunnelPortInUse(t *testing.T) {
	b := newFakeHost(t)
	b.busy, b.c.c.WireGuardPort = 5000, 7957
	for port, want := range map[uint16]string{
		5000: "option port=5000: a program of this host uses UDP [::1]:5000, and would no longer receive packets; choose another port",
		7957: "weft itself uses UDP 7957 and 21504 to 22015 for encrypted networks", 21504: "choose another port", 22015: "choose another port",
		22016: "", 5001: "",
	} {
		n := testNetwork(4242)
		n.Options.Port = port
		err := b.c.Admit(t.Context(), &n)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%d: %v, want %q", port, err, want)
		}
	}
}
