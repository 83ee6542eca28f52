package enginedefaults

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/stubresolver"
	"github.com/weftnet/weft/internal/engine"
)

// LostDNS lists the servers of dockerd's setting dns that a container loses by using weft's DNS server, or returns "".
// --dns replaces the setting, and weft forwards queries to the servers in the host's resolv.conf.
func LostDNS(c engine.Config, hostServers []netip.Addr) string {
	var lost []string
	for _, server := range stubresolver.ParseServers(c.DNS) {
		if !slices.Contains(hostServers, server) {
			lost = append(lost, server.String())
		}
	}
	return strings.Join(lost, ", ")
}

// HostDNS returns the servers in the host's resolv.conf. A file that cannot be read has none.
func HostDNS(resolvConf string) []netip.Addr {
	config, _ := stubresolver.ReadResolvConf(resolvConf)
	return config.Servers
}
