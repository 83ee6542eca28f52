// Package dhcptest runs real DHCP servers for a test: dnsmasq, ISC's dhcpd and Kea, for IPv4 or
// IPv6, busybox's udhcpd and the server of systemd-networkd.
//
// It owns their processes, configuration and lease files for the duration of one test. If the test
// binary is killed, so are the servers. A server acts as the router in a network namespace whose
// links and addresses belong to the test. It is never imported outside tests.
//
// If a server is not installed, the test fails; hack/deps.sh installs them (Debian: dnsmasq-base,
// isc-dhcp-server, busybox-static), and has hack/kea.sh unpack the Kea of Debian 13.
// systemd-networkd is Debian 13's too, because that of Debian 12 has no lease file.
//
// Start with [Start]; [Server.Leases] returns the leases as the server itself has them.
package dhcptest
