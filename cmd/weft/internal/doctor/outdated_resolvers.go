package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// checkOutdatedResolvers reports the plugins that forward DNS queries to other servers than the host's. Docker mounts
// the file /etc/resolv.conf into a plugin, which therefore does not see a file that takes its place.
//
// Upstream: Docker 29.6.0: daemon/pkg/plugin/v2/plugin_linux.go, InitSpec.
func checkOutdatedResolvers(f Facts) (list []health.Finding) {
	if f.Engine == nil || f.EngineConfig.Rootless { // Rootless Docker has a resolv.conf of its own.
		return nil
	}
	if len(f.wantedDNS) == 0 { // A restart would leave the plugin without any server.
		return nil
	}
	for _, p := range f.Plugins {
		if p.DNSServers == nil || slices.Equal(p.DNSServers, f.wantedDNS) || !slices.ContainsFunc(p.Networks, forwardsDNS) {
			continue
		}
		old := cmp.Or(strings.Join(p.DNSServers, ", "), "no server")
		finding := health.ResolversOutdated.Of("", "weft asks %s, but /etc/resolv.conf now names %s", old, strings.Join(f.wantedDNS, ", "))
		list = append(list, finding)
	}
	return list
}

// forwardsDNS reports whether the plugin looks up outside names for a network's containers.
func forwardsDNS(n status.Network) bool {
	hasEgress := n.Egress == record.EgressDriver || n.Egress == record.EgressEngine
	return n.Options["egress_allow"] != "" || n.Options["dns"] == "true" && hasEgress
}
