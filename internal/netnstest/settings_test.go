package netnstest

import (
	"os"
	"strings"
	"testing"
)

// TestMachinesSettings: tests must not see the machine's own settings. New namespaces inherit their
// IPv4 half.
func TestMachinesSettings(t *testing.T) {
	machine := map[string]string{"route_localnet": "1", "rp_filter": "2", "arp_ignore": "1", "arp_announce": "2", "accept_local": "1", "forwarding": "1"}
	// The machine's namespace must not change. So this test checks the settings after New in a
	// namespace where all of them are set.
	ns := New(t)
	ns.Do(func() {
		for _, of := range []string{"all", "default"} {
			for name, v := range machine {
				if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+of+"/"+name, []byte(v), 0); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := resetSysctls(); err != nil {
			t.Fatal(err)
		}
		for _, of := range []string{"all", "default"} {
			for name := range machine {
				b, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + of + "/" + name)
				if err != nil || strings.TrimSpace(string(b)) != "0" {
					t.Errorf("%s of %s is %q, %v", name, of, b, err)
				}
			}
		}
	})
}
