//go:build e2e

package adminrules

import (
	_ "embed"
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

// functions are the shell functions that the commands of a set can call.
//
//go:embed functions.sh
var functions string

// script returns commands with the variables for an IP family. $NETWORKS, $SERVERS and $SIBLINGS cover Docker's network
// and its twin, and $BRIDGE only Docker's.
func (s *Site) script(family int, commands string) string {
	onBoth := func(position int) string {
		return s.dockers.address(family, position) + "," + s.twin.address(family, position)
	}
	variables := map[string]string{
		"IPTABLES":       [2]string{"iptables", "ip6tables"}[family],
		"IPROUTE":        [2]string{"ip -4", "ip -6"}[family],
		"IP":             [2]string{"ip", "ip6"}[family],
		"INET":           [2]string{"inet", "inet6"}[family],
		"ADDRESS_TYPE":   [2]string{"ipv4_addr", "ipv6_addr"}[family],
		"ICMP":           [2]string{"icmp", "ipv6-icmp"}[family],
		"LAN":            [2]string{"198.51.100.0/24", "2001:db8:1::/64"}[family],
		"NETWORKS":       [2]string{"10.201.0.0/23", "fd00:201::/63"}[family],
		"IN_TUNNEL":      [2]string{"100.64.0.2", "2001:db8:64::2"}[family],
		"HOST":           hostAddrs[family],
		"SECOND":         secondAddrs[family],
		"CLIENT":         clientAddrs[family],
		"DISTANT":        distantAddrs[family],
		"OTHER":          otherSubnets[family],
		"DECOY":          netip.AddrPortFrom(netip.MustParseAddr(hostAddrs[family]), decoyPort).String(),
		"DOCKERS_SERVER": s.dockers.address(family, serverPosition),
		"WEFTS_SERVER":   s.twin.address(family, serverPosition),
		"SERVERS":        onBoth(serverPosition),
		"SIBLINGS":       onBoth(siblingPosition),
	}
	if s.networkID != "" {
		variables["BRIDGE"] = s.bridge()
	}
	var script strings.Builder
	for name, value := range variables {
		fmt.Fprintf(&script, "%s='%s'\n", name, value)
	}
	return script.String() + functions + commands
}

func (s *Site) shell(t *testing.T, family int, commands string) string {
	t.Helper()
	return s.Net(t, "sh", "-fec", s.script(family, commands))
}
