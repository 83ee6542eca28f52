// Package dhcptest runs real DHCP servers for a test: dnsmasq, ISC's dhcpd and Kea, for IPv4 or
// IPv6, and busybox's udhcpd.
//
// It owns their processes, configuration and lease files for the duration of one test. If the test
// binary is killed, so are the servers. A server acts as the router in a network namespace whose
// links and addresses belong to the test. It is never imported outside tests.
//
// If a server is not installed, the test fails; hack/deps.sh installs them (Debian: dnsmasq-base,
// isc-dhcp-server, busybox-static), and has hack/kea.sh unpack the Kea of Debian 13.
//
// Start with [Start]; [Server.Leases] returns the leases as the server itself has them.
package dhcptest
