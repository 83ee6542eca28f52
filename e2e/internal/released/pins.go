//go:build e2e

package released

import "testing"

// WritePins records pinned addresses from a range and by DHCP, of running and of stopped containers. It needs an engine
// before Docker 29.
func WritePins(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "pins", 1)
	leasedLAN(t, h.Machine)
	const (
		leased = "-o mode=macvlan -o parent=dh0 --ipam-opt dhcp=dh0 --subnet 192.168.50.0/24 --gateway 192.168.50.254"
		ranged = "-o mode=macvlan -o parent=eth0 --subnet 10.99.0.0/24 --gateway 10.99.0.254 --ip-range 10.99.0.64/28"
	)
	create(t, h.Engine,
		network{name: "leased", args: leased, run: []container{{name: "web"}, {name: "stopped"}}},
		network{name: "ranged", args: ranged, run: []container{{name: "db"}}},
	)
	h.Run(t, "manual", "--network", "ranged", "--ip", "10.99.0.70")
	runWeft(t, h.Engine, "", "address", "pin", "--yes", "web", "stopped", "db", "manual")
	h.Must(t, "stop", "stopped")
	writeSets(t, dir, h)
}
