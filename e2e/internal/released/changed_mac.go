//go:build e2e

package released

import "testing"

// WriteChangedMAC records a host on which a container has got another MAC address while the router was off. It needs
// Docker 29.
func WriteChangedMAC(t *testing.T, dir string) {
	t.Helper()
	h := newReleasedHost(t, newSite(t), "changed-mac", 1)
	router := leasedLAN(t, h.Machine)
	const leased = "-o mode=macvlan -o parent=dh0 --ipam-opt dhcp=dh0 --subnet 192.168.50.0/24 --gateway 192.168.50.254"
	create(t, h.Engine, network{name: "leased", args: leased})
	h.Run(t, "door", "--network", "name=leased,driver-opt=client_id=door")
	h.Run(t, "nas", "--network", "leased", "--ip", "192.168.50.153")
	h.Must(t, "rm", "-f", "nas")
	router.Stop()
	h.Run(t, "nas", "--network", "leased", "--ip", "192.168.50.153", "--mac-address", "02:00:00:00:00:53")
	writeSets(t, dir, h)
}
