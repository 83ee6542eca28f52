//go:build e2e

package released

import "testing"

// WriteLANChanges records a host whose user has typed addresses, renamed a container and adopted an identity, and one of
// whose LANs has a new router. It needs Docker 29.
func WriteLANChanges(t *testing.T, dir string) {
	t.Helper()
	site := newSite(t)
	h := newReleasedHost(t, site, "lan-changes", 1)
	leasedLAN(t, h.Machine)
	h.Net(t, "ip", "route", "replace", "default", "via", "10.99.0.254")
	const leased = "-o mode=macvlan -o parent=dh0 --ipam-opt dhcp=dh0 --subnet 192.168.50.0/24 --gateway 192.168.50.254"
	create(t, h.Engine, network{name: "leased", args: leased})
	runWeft(t, h.Engine, "", "identity", "adopt", "--yes", "000400112233445566778899aabbccddeeff")

	runWeft(t, h.Engine, "", "address", "static", "192.168.50.2-49")
	h.Run(t, "static", "--network", "leased", "--ip", "192.168.50.20")
	h.Run(t, "displaced", "--network", "leased", "--ip", "192.168.50.153")
	h.Must(t, "stop", "displaced")
	h.Run(t, "fixed", "--network", "leased", "--ip", "192.168.50.153", "--mac-address", "02:00:00:00:00:53")
	h.Run(t, "before", "--network", "leased")
	h.Must(t, "rename", "before", "after")
	runWeft(t, h.Engine, "", "address", "rename", "before", "after")
	h.Must(t, "stop", "after")

	runWeft(t, h.Engine, "", "network", "create", "home", "--lan", "--ipv6", "--range", "10.99.0.64/28")
	h.Run(t, "old-router", "--network", "home")
	site.Client.Net(t, "ip", "addr", "add", "10.99.0.253/24", "dev", "eth0")
	h.Net(t, "ip", "route", "replace", "default", "via", "10.99.0.253")
	h.Run(t, "new-router", "--network", "home")
	writeSets(t, dir, h)
}
