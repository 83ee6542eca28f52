//go:build e2e

package released

import "testing"

// WriteIdentities records what identifies ports, parents and DHCP clients, for networks that exist and for removed ones.
// It needs Docker 29.
func WriteIdentities(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "identities", 1)
	leasedLAN(t, h.Machine)
	const (
		leased = "-o mode=macvlan -o parent=dh0 --ipam-opt dhcp=dh0 --subnet 192.168.50.0/24 --gateway 192.168.50.254"
		ranged = "-o mode=macvlan -o parent=eth0 --subnet 10.99.0.0/24 --gateway 10.99.0.254 --ip-range "
	)
	create(t, h.Engine,
		network{name: "fixed", args: "--subnet 10.201.0.0/24", run: []container{{name: "web"}}},
		network{name: "automatic"},
		network{name: "closed", args: "--subnet 10.202.0.0/24 -o policy=closed -o host_firewall=true", run: []container{{name: "db"}}},
		network{name: "first", args: leased, run: []container{{name: "moved"}, {name: "down"}}},
		network{name: "second", args: leased},
		network{name: "low", args: ranged + "10.99.0.64/28", run: []container{{name: "twice"}}},
		network{name: "high", args: ranged + "10.99.0.96/28"},
	)
	runWeft(t, h.Engine, "", "publish", "web", "8080:80")
	runWeft(t, h.Engine, "", "publish", "db", "8081:80")
	h.Must(t, "rm", "-f", "db", "moved", "down", "twice")
	h.Must(t, "network", "rm", "closed", "first")
	h.Run(t, "moved", "--network", "second")
	h.Run(t, "twice", "--network", "high")
	writeSets(t, dir, h)
}
